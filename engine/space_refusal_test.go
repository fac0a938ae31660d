package engine

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/disk/crash"
	"ringlog/engine/plan"
)

func TestExceededQuotaIsReportedAsFull(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	d.AddFault(crash.Fault{Kind: disk.Preallocate, Err: syscall.EDQUOT})
	p := r.submit(batchOf(1, 1, 600<<10, 1))
	r.settle()
	if !errors.Is(p.Appends[0].Err, ErrNoSpace) {
		t.Fatalf("an append beyond the quota: %v", p.Appends[0].Err)
	}
	r.pass(5 * time.Second)
	if r.step.Metrics().DiskLow != 1 {
		t.Error("appends are rejected, and the disk is not reported as full")
	}
	d.ClearFaults()
	r.pass(5 * time.Second)
	if r.step.Metrics().DiskLow != 0 {
		t.Error("the quota was raised, and the disk is still reported as full")
	}
	r.close()
}

func TestFailedLogDoesNotKeepTheDiskFull(t *testing.T) {
	r, d := crashRig(t, LogConfig{}, nil)
	d.AddFault(crash.Fault{Kind: disk.Preallocate, Err: syscall.EDQUOT})
	r.submit(batchOf(1, 1, 600<<10, 1))
	r.settle()
	d.ClearFaults()
	d.AddFault(crash.Fault{Kind: disk.Preallocate, Err: syscall.EIO})
	r.pass(5 * time.Second)
	if m := r.step.Metrics(); m.PoisonedLogs != 1 || m.DiskLow != 0 {
		t.Errorf("%d poisoned logs and %d full shards, want 1 and 0", m.PoisonedLogs, m.DiskLow)
	}
}

func TestBatchThatDoesNotFitAboveTheWatermarkIsReportedAsFull(t *testing.T) {
	r, d, logs, _ := budgetRig(t, 1, budgetFreeMin)
	r.leaveFree(d, budgetFreeMin+plan.PrepareStepMin*3/2)
	p := groupOf(1, 900<<10, logs[0])
	r.step.Append(&p.AppendGroup)
	r.pass(5 * time.Second)
	if !errors.Is(p.Appends[0].Err, ErrNoSpace) || logs[0].shard.space.low {
		t.Fatalf("the append got %v, and the watermark is reached: %t", p.Appends[0].Err, logs[0].shard.space.low)
	}
	if r.step.Metrics().DiskLow != 1 {
		t.Error("appends are rejected, and the disk is not reported as full")
	}
	r.leaveFree(d, budgetDiskBytes/2)
	r.pass(5 * time.Second)
	if r.step.Metrics().DiskLow != 0 {
		t.Error("the disk has room, and is still reported as full")
	}
	r.close()
}
