package engine

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ringlog/engine/segment"
)

func (r *rig) expectLargeSnapshot(offset int64) {
	r.Helper()
	content, err := os.ReadFile(filepath.Join(r.root, r.log.directory, segment.FileName(offset, segment.SnapshotSuffix)))
	if err != nil {
		r.Fatal(err)
	}
	if snapshot, err := segment.DecodeSnapshot(content); err != nil || !bytes.Equal(snapshot.State, largeSnapshot) {
		r.Errorf("the snapshot differs: %v", err)
	}
}

func TestSweepReplacesTheSnapshotOfAnIdleLog(t *testing.T) {
	r, large := newLargeRig(t)
	r.log.replica = r.alone
	r.produce(batchOf(1, 1, 100, r.millis))
	r.log.startSave()
	r.settle()
	r.log.replica, large.expired = large, sweptMin
	r.pass(defaultCheckpointInterval)
	r.expectLargeSnapshot(1)
}

func TestLargeSnapshotNeedsRoomButRetentionDoesNot(t *testing.T) {
	r, d, logs, _ := budgetRig(t, 1, budgetFreeMin)
	l := logs[0]
	r.log, l.replica, l.config.SegmentBytes = l, &largeReplica{Replica: l.replica}, 64<<10
	for range 5 {
		r.produce(batchOf(1, 1, 60<<10, r.millis))
	}
	r.leaveFree(d, int64(len(largeSnapshot))+budgetFreeMin/4)
	l.config.Delete, l.config.RetentionBytes = true, 1
	l.startRetention()
	if r.pass(time.Second); !l.side.unsaved || l.start < 4 || l.shard.space.taken != 0 {
		t.Errorf("snapshots %v, start %d, %d bytes still taken", l.side.snapshots, l.start, l.shard.space.taken)
	}
	r.leaveFree(d, 4*budgetFreeMin)
	l.config.SegmentBytes = 1 << 20
	r.produce(batchOf(1, 1, 2*sideBytesSmall, r.millis))
	r.leaveFree(d, budgetFreeMin)
	r.close()
}

func TestRollsSpaceLargeSnapshots(t *testing.T) {
	r, _ := newLargeRig(t)
	for range 22 {
		r.produce(batchOf(1, 1, 600<<10, r.millis))
		r.settle()
	}
	if saved := r.log.side.snapshots; len(saved) != 2 || saved[1]-saved[0] < 17 {
		t.Errorf("snapshots %v", saved)
	}
	r.close()
	r.expectLargeSnapshot(22)
}

// forkOnlyReplica can restore largeSnapshot only through a fork.
type forkOnlyReplica struct{ *largeReplica }

type acceptingFork struct{ Replica }

func (acceptingFork) Restore([]byte) error { return nil }
func (forkOnlyReplica) Fork() Replica      { return acceptingFork{} }
func (forkOnlyReplica) Adopt(Replica)      {}

func TestResetForksAndFreezesALargeState(t *testing.T) {
	r, large := newLargeRig(t)
	r.log.replica = forkOnlyReplica{large}
	if err := r.step.onLog(t.Context(), r.id, func(j *job, l *Log) error {
		return l.reset(j, Reset{Offset: 9, Snapshot: largeSnapshot})
	}); err != nil {
		t.Fatal(err)
	}
	r.expectLargeSnapshot(9)
}
