package meta

import (
	"errors"
	"fmt"
	"reflect"
	"testing"
)

func TestOnlyTheCurrentLeaderRecordsADeletion(t *testing.T) {
	r := newRestarted(t, LevelMax, -1)
	r.reviewed()
	record := func(offset int64, epoch int32) error {
		return r.try(RecordDeletion{[]PartitionDeletion{{Topic: r.image.topics[0].ID, Deletion: Deletion{offset, epoch}}}})
	}
	if err := errors.Join(record(5, 100), record(3, 100)); err != nil {
		t.Fatal(err)
	}
	if err := record(9, 99); !errors.Is(err, ErrStalePartition) {
		t.Errorf("a former leader: %v", err)
	}
	got := r.image.topics[0].Partitions[0].Deleted
	if later := (Deletion{2, 101}); got != (Deletion{5, 100}) || got.With(later) != later {
		t.Errorf("%+v is recorded, and %+v after a later epoch", got, got.With(later))
	}
}

func TestRecordDeletionFormat(t *testing.T) {
	command := RecordDeletion{[]PartitionDeletion{{TopicID{1}, 2, Deletion{300, 4}}}}
	frame := AppendCommand(nil, command)
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) || fmt.Sprintf("%x", frame) != "524d087d847ffd51010100000000000000000000000000000004d80408" {
		t.Errorf("%x is read as %+v: %v", frame, decoded, err)
	}
}

func TestOnlyTheCurrentLeaderRecordsACompaction(t *testing.T) {
	r := newRestarted(t, LevelMax, -1)
	r.reviewed()
	command := RecordCompaction{[]PartitionDeletion{{Topic: r.image.topics[0].ID, Deletion: Deletion{5, 99}}}}
	if err := r.try(command); !errors.Is(err, ErrStalePartition) {
		t.Errorf("a former leader: %v", err)
	}
	command = RecordCompaction{[]PartitionDeletion{{TopicID{1}, 2, Deletion{300, 4}}}}
	frame := AppendCommand(nil, command)
	if decoded, err := DecodeCommand(frame); err != nil || !reflect.DeepEqual(decoded, command) || fmt.Sprintf("%x", frame) != "524d087e584cc3b5010100000000000000000000000000000004d80408" {
		t.Errorf("%x is read as %+v: %v", frame, decoded, err)
	}
}
