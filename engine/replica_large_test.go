package engine

import (
	"bytes"
	"context"
	"path/filepath"
	"slices"
	"testing"

	"ringlog/engine/segment"
)

// largeReplica has a constant snapshot that takes several writes.
type largeReplica struct {
	Replica
	expired int
}

type largeState []byte

var largeSnapshot = largeState(bytes.Repeat([]byte("state"), scratchBytesMax))

func (s largeState) AppendSnapshot(dst []byte) []byte { return append(dst, s...) }
func (largeState) Remembered(int64, []int64) []int64  { return nil }
func (*largeReplica) Freeze() FrozenState             { return largeSnapshot }

func (r *largeReplica) Sweep(int64) int {
	freed := min(r.expired, sweepEntries)
	r.expired -= freed
	return freed
}

func newLargeRig(t *testing.T) (*rig, *largeReplica) {
	r := newRig(t)
	r.config.SegmentBytes = 1 << 20
	r.start()
	r.open()
	large := &largeReplica{Replica: r.alone}
	r.log.replica = large
	return r, large
}

// duringSave calls f while the snapshot that start asks for is waiting to be written.
func (r *rig) duringSave(start, f func()) {
	r.log.side.snapshotLock.held = true
	start()
	r.settle()
	if len(r.log.side.snapshotLock.queue) != 1 || r.log.metaLock.held {
		r.Fatal("no save waits, or it holds metaLock")
	}
	f()
	r.log.side.snapshotLock.unlock(r.log.shard)
	r.settle()
}

func TestLogCommitsAndRollsDuringALargeSave(t *testing.T) {
	r, _ := newLargeRig(t)
	roll := func() {
		for active := r.log.active; r.log.active == active; {
			r.produce(batchOf(1, 1, 600<<10, r.millis))
		}
	}
	r.duringSave(roll, roll)
	if r.pass(metaRetry); r.log.sealable() != nil {
		t.Error("the segment that was completed during the save is not sealed")
	}
	r.expectLargeSnapshot(r.log.side.remembered)
}

func TestOutdatedLargeSnapshotIsDiscarded(t *testing.T) {
	for name, overtake := range map[string]func(*rig) error{
		"truncation": func(r *rig) error { return r.step.Truncate(context.Background(), r.id, 0) },
		"patch": func(r *rig) error {
			r.log.side.patches++
			return nil
		},
		"newer snapshot": func(r *rig) error {
			r.log.replica = r.alone
			r.produce(batchOf(2, 1, 100, r.millis))
			r.log.startSave()
			r.settle()
			return nil
		},
	} {
		r, _ := newLargeRig(t)
		r.produce(batchOf(1, 1, 100, r.millis))
		r.duringSave(r.log.startSave, func() {
			if err := overtake(r); err != nil {
				t.Fatal(err)
			}
		})
		files, _ := filepath.Glob(filepath.Join(r.root, r.log.directory, segment.FileName(1, segment.SnapshotSuffix)+"*"))
		if len(files) > 0 || slices.Contains(r.log.side.snapshots, 1) || r.log.usable() != nil {
			t.Errorf("%s: files %v, snapshots %v, error %v", name, files, r.log.side.snapshots, r.log.usable())
		}
	}
}

func TestIdleLogIsSweptWithPauses(t *testing.T) {
	r, large := newLargeRig(t)
	large.expired = sweepEntries + 1
	r.pass(defaultCheckpointInterval)
	left := large.expired
	if r.pass(sweepPause); left != 1 || large.expired != 0 {
		t.Errorf("%d entries left after one step, %d after two", left, large.expired)
	}
}
