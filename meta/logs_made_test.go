package meta

import (
	"errors"
	"fmt"
	"os"
	"testing"
)

func TestMarkLogsMade(t *testing.T) {
	c := newCluster(t)
	c.must(StartBroker{ID: 0})
	c.create(topic(t, "t", 2, 1))
	command := MarkLogsMade{Logs: []LogID{c.topic("t").Partitions[1].LogID, {}}}
	for range 2 {
		applyChecked(t, c, command)
		if p := c.topic("t").Partitions; p[0].PartitionEpoch != 0 || p[1].PartitionEpoch != 1 || c.image.Level() != LevelRecovery {
			t.Errorf("level %d, partitions %+v", c.image.Level(), p)
		}
	}
	c = newReplicated(t, "ab")
	c.must(RaiseLevel{Level: LevelRecovery})
	if _, err := c.apply(command); !errors.Is(err, ErrInvalidRequest) {
		t.Errorf("in a cluster: %v", err)
	}
}

func TestMarkLogsMadeFixture(t *testing.T) {
	got := fmt.Sprintf("%x\n", AppendCommand(nil, MarkLogsMade{Logs: []LogID{{5}, {4}}}))
	if want, err := os.ReadFile("testdata/logs-made-7.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
}
