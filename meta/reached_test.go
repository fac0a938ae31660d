package meta

import (
	"fmt"
	"os"
	"reflect"
	"testing"
)

func TestReachedOffsetOnlyRises(t *testing.T) {
	c := newCluster(t, 1)
	c.create(topic(t, "t", 2, 1))
	id := c.topic("t").ID
	command := RecordReached{[]PartitionOffset{{id, 1, 70}, {id, 1, 60}, {id, 2, 1}, {TopicID{1}, 0, 1}}}
	frame := AppendCommand(nil, command)
	if want, err := os.ReadFile("testdata/reached-8.hex"); err != nil || fmt.Sprintf("%x\n", frame) != string(want) {
		t.Errorf("the stored format changed (%v):\n%x", err, frame)
	}
	decoded, err := DecodeCommand(frame)
	if err != nil || !reflect.DeepEqual(decoded, command) {
		t.Fatalf("the command is read as %+v: %v", decoded, err)
	}
	before := c.topic("t")
	c.must(decoded)
	if p := c.topic("t").Partitions; p[0].Reached != 0 || p[1].Reached != 70 || before.Partitions[1].Reached != 0 {
		t.Errorf("the partitions are %+v, and were %+v", p, before.Partitions)
	}
}
