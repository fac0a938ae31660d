package meta

import (
	"fmt"
	"os"
	"reflect"
	"testing"
)

func TestSalvageRecordsFixture(t *testing.T) {
	entry := SalvageRecord{SalvageKey{2, "a"}, TopicID{1}, 3, 10, 20, 9, 1000}
	logs, dropped := SalvageRecord{SalvageKey: SalvageKey{1, "b"}, Millis: 4}, SalvageKey{1, "a"}
	command := RecordSalvage{Remove: []SalvageKey{dropped}, Put: []SalvageRecord{entry, logs}}
	image := applyAll(t, revisedCluster(t), RecordSalvage{Put: []SalvageRecord{{SalvageKey: dropped}, {SalvageKey: logs.SalvageKey}}}, command)
	var section encoder
	encodeSalvageRecords(&section, image)
	frame := AppendCommand(nil, command)
	got := fmt.Sprintf("%x\n%x\n", section.dst, frame)
	if want, err := os.ReadFile("testdata/salvage-records-8.hex"); err != nil || got != string(want) {
		t.Errorf("the stored format changed (%v):\n%s", err, got)
	}
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) {
		t.Errorf("the command is read as %+v: %v", decoded, err)
	}
	if decoded, err := DecodeImage(AppendImage(nil, image)); err != nil || !reflect.DeepEqual(decoded.SalvageRecords(), []SalvageRecord{logs, entry}) {
		t.Errorf("the records are read differently: %v", err)
	}
}
