package salvage

import (
	"os"
	"path/filepath"
	"testing"

	"ringlog/engine"
	"ringlog/engine/segment"
)

func TestCheckComparable(t *testing.T) {
	r := newRig(t)
	epochs := engine.Epochs{{Epoch: 1, Start: 0}, {Epoch: 3, Start: 4}}
	whole, trimmed := History{Epochs: epochs, End: 9}, History{Epochs: epochs[1:], Start: 5, End: 9}
	check := func(name string, l *testLog, history History, want error) {
		if err := l.source().CheckComparable(t.Context(), history); err != want {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
	check("diverges in the leader's range", r.newLog(1, "22 22"), whole, nil)
	check("agrees above the leader's start", r.newLog(2, "11 11 33"), trimmed, nil)
	check("diverges below the leader's start", r.newLog(3, "11 22 22"), trimmed, errNoOverlap)
	check("ends below the leader's start", r.newLog(4, "11 11"), trimmed, errNoOverlap)

	corrupt := r.newLog(5, "1111")
	corrupt.corrupt(corrupt.directory, 0, 2, inRecords)
	check("corrupt", corrupt, whole, errIncomplete)
	short := r.newLog(6, "11 11 33")
	r.check(os.Truncate(segmentPath(short.directory, 2), 0))
	r.check(os.Truncate(segmentPath(short.directory, 4), 0))
	check("with empty last segments", short, whole, errIncomplete)
	last := r.newLog(7, "11 11 33")
	r.check(os.Remove(segmentPath(last.directory, 4)))
	check("without its active segment", last, whole, errIncomplete)

	for _, at := range []int{inBaseOffset, inLength, inRecords} {
		l := r.newLog(8, "11 11")
		l.corrupt(l.directory, 2, 3, at)
		check("with a corrupt last batch", l, whole, errIncomplete)
	}
	l, root := r.newLog(9, "11 11"), t.TempDir()
	r.check(os.Rename(l.directory, filepath.Join(root, l.id.String())))
	l.directory = filepath.Join(root, l.id.String())
	checkpointed := func(name string, entry segment.CheckpointLog, want error) {
		r.check(os.WriteFile(filepath.Join(root, segment.CheckpointName(1)), (&segment.Checkpoint{Logs: []segment.CheckpointLog{entry}}).Encode(), 0o644))
		check(name, l, whole, want)
	}
	checkpointed("ends at its checkpoint", segment.CheckpointLog{LogID: l.id, Durable: 4}, nil)
	checkpointed("beside a longer log", segment.CheckpointLog{Durable: 5}, nil)
	torn := r.newLog(10, "11 11 11")
	tail := engine.TornTail{Log: engine.LogID(torn.id), Directory: l.directory, Offset: 4, Batches: torn.batches[5:]}
	r.check(KeepTail(tail))
	check("beside the torn tail of another log", l, whole, nil)
	tail.Log = engine.LogID(l.id)
	r.check(KeepTail(tail))
	check("with a torn tail that recovery has moved", l, whole, errIncomplete)
	r.check(os.RemoveAll(filepath.Join(root, tailsName)))
	checkpointed("ends below its checkpoint", segment.CheckpointLog{LogID: l.id, Durable: 5}, errIncomplete)
	checkpointed("with an unproven end", segment.CheckpointLog{LogID: l.id, Durable: 4, Unproven: true}, errIncomplete)
}
