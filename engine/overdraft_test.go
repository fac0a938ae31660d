package engine

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
	"ringlog/record"
)

// leaveFree resizes another program's file so that the disk of a budgetRig has bytes free.
func (r *rig) leaveFree(d *crash.Disk, bytes int64) {
	err := d.WriteFile("other", nil)
	if err = errors.Join(err, d.WriteFile("other", make([]byte, budgetDiskBytes-d.BytesUsed()-bytes))); err != nil {
		r.Fatal(err)
	}
	r.pass(3 * time.Second)
}

func TestCoordinatorsShareABoundedOverdraft(t *testing.T) {
	r, d, logs, _ := budgetRig(t, 2, budgetFreeMin)
	for _, l := range logs {
		l.space.coordinator, l.config.SegmentBytes = true, 64<<10
	}
	for round := range 2 {
		r.leaveFree(d, budgetFreeMin*3/4)
		before := d.BytesUsed()
		r.appendUntilRejected(logs...)
		if used := d.BytesUsed() - before; used < budgetFreeMin/8 || used > budgetFreeMin/3 { // with indexes
			t.Fatalf("round %d: coordinators used %d bytes of a minimum of %d", round, used, budgetFreeMin)
		}
		r.leaveFree(d, budgetFreeMin)
	}
	r.close()
}

func TestMarkerOverdrawsButProducerDoesNot(t *testing.T) {
	r, d, logs, _ := budgetRig(t, 1, budgetFreeMin)
	r.leaveFree(d, budgetFreeMin)
	r.appendUntilRejected(logs...)
	var b record.Builder
	b.Reset(record.BuilderOptions{Idempotent: true, Transactional: true, Control: true})
	b.AppendEndTransaction(r.millis, record.ControlCommit, 0)
	marker, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	r.produce(marker)
	p := r.submit(batchOf(1, 1, 10, r.millis))
	if r.settle(); !errors.Is(p.Appends[0].Err, ErrNoSpace) {
		t.Fatalf("a record in the marker's block: %v", p.Appends[0].Err)
	}
	r.leaveFree(d, 4*budgetFreeMin)
	r.produce(batchOf(1, 1, 10, r.millis))
	r.close()
}

func TestOnlyFollowerOverdrawsBeforeAMarker(t *testing.T) {
	for _, c := range []struct {
		role Role
		open bool
		want plan.Claim
	}{
		{Role{Kind: RoleFollower}, true, plan.FollowerClaim},
		{Role{Kind: RoleFollower}, false, plan.NoClaim},
		{Role{Kind: RoleLeader}, true, plan.NoClaim},
	} {
		l := &Log{hasUnstable: c.open}
		l.replication.role = c.role
		if got := l.claim(batchOf(1, 1, 10, 1)); got != c.want {
			t.Errorf("%+v: claim %d", c, got)
		}
	}
}

func TestFailedOverdraftIsRefunded(t *testing.T) {
	r, d, logs, _ := budgetRig(t, 1, budgetFreeMin)
	r.log, logs[0].space.coordinator = logs[0], true
	r.leaveFree(d, budgetFreeMin)
	r.produce(batchOf(1, 1, 10, r.millis))
	r.leaveFree(d, budgetFreeMin/2) // measurements repay nothing now
	d.AddFault(crash.Fault{Kind: disk.Preallocate, Err: syscall.ENOSPC})
	for range 8 {
		r.appendUntilRejected(logs...)
		r.pass(2 * noSpaceRetry)
	}
	d.ClearFaults()
	r.produce(batchOf(1, 1, 60<<10, r.millis))
	r.close()
}

func TestOverdraftOfClosedLogSetsNoTimer(t *testing.T) {
	r, d, logs, _ := budgetRig(t, 1, budgetFreeMin)
	r.log, logs[0].space.coordinator = logs[0], true
	r.leaveFree(d, budgetFreeMin)
	r.log.space.full, r.log.space.resizing.held = errWatermark, true
	r.submit(batchOf(1, 1, 60<<10, r.millis))
	if r.pass(time.Millisecond); r.log.space.overdraft.claim == plan.NoClaim {
		t.Fatal("no overdraft is in progress")
	}
	r.log.shut(ErrClosed)
	cleared := r.log.space.retry
	r.log.space.resizing.unlock(r.log.shard)
	if r.pass(time.Millisecond); r.log.held(holdPrepare) || r.log.space.retry != cleared {
		t.Error("the overdraft has not ended, or has set the timer")
	}
}
