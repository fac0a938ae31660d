package engine

import (
	"context"
	"testing"
	"time"
)

// loadingReplica accepts any snapshot.
type loadingReplica struct {
	largeReplica
	restored func(snapshot []byte)
}

func newLoadingReplica(expired int, restored func([]byte)) *loadingReplica {
	return &loadingReplica{largeReplica{Replica: new(aloneReplica), expired: expired}, restored}
}

func (r *loadingReplica) Restore(snapshot []byte) error {
	r.restored(snapshot)
	return nil
}

func (r *loadingReplica) Fork() Replica { return r }
func (*loadingReplica) Adopt(Replica)   {}

// newSavedLargeRig has a log with a large snapshot of offset 1.
func newSavedLargeRig(t *testing.T) (*rig, *largeReplica) {
	r, large := newLargeRig(t)
	r.produce(batchOf(1, 1, 100, r.millis))
	r.log.startSave()
	r.settle()
	r.expectLargeSnapshot(1)
	return r, large
}

func TestLargeSnapshotsTakeTurns(t *testing.T) {
	r, large := newSavedLargeRig(t)
	large.expired = 3 * sweepEntries
	held, restored := &r.log.shard.volume.snapshots.bytes, 0
	replica := newLoadingReplica(0, func([]byte) {
		restored++
		if bytes := held.Load(); bytes < int64(len(largeSnapshot)) || bytes > max(snapshotsHeldBytesMax, int64(len(largeSnapshot))+1024) {
			t.Errorf("%d bytes of snapshots are held", bytes)
		}
	})
	count := snapshotsHeldBytesMax/len(largeSnapshot) + 2
	for range count {
		r.log.shard.start("restore", func(j *job) { r.log.restoreTo(j, replica, 1) })
	}
	if r.settle(); large.expired != 0 {
		t.Errorf("an open log still has %d entries to free", large.expired)
	}
	if r.pass(time.Second); restored != count || held.Load() != 0 {
		t.Errorf("%d of %d snapshots were restored, and %d bytes stay held", restored, count, held.Load())
	}
}

func TestLogIsSweptWhileItOpens(t *testing.T) {
	r, _ := newSavedLargeRig(t)
	r.close()
	r.start()
	replica := newLoadingReplica(3*sweepEntries, func([]byte) {})
	l, err := r.step.Open(context.Background(), LogSpec{ID: r.id, Label: "orders-3", Config: r.config, Replica: replica})
	if err != nil {
		t.Fatal(err)
	}
	if replica.expired != 0 || l.shard.loads.logs.count != 0 {
		t.Errorf("%d entries are left to free, and %d logs count as opening", replica.expired, l.shard.loads.logs.count)
	}
}

func TestFailedOpenEmptiesTheReplica(t *testing.T) {
	r, emptied := newRig(t), false
	r.start()
	replica := newLoadingReplica(0, func(snapshot []byte) { emptied = snapshot == nil })
	if _, err := r.step.Open(context.Background(), LogSpec{ID: r.id, Label: "missing-0", Config: r.config, Replica: replica}); err == nil || !emptied {
		t.Errorf("error %v, emptied %t", err, emptied)
	}
}
