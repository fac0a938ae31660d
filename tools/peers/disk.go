package main

import (
	"cmp"
	"context"
	"fmt"
	"syscall"
	"time"

	"ringlog/internal/bench/lab"
	"ringlog/internal/bench/pacer"
)

// awaitCleanup waits until a server has deleted a run's files, which Kafka does in the background, so that the next
// system has the disk to itself. It returns when the free space is back at its earlier level or has stopped growing.
func awaitCleanup(ctx context.Context, dir string, freeBefore uint64) {
	const slack, idleMax = 32 << 20, 2 * time.Second
	var most uint64
	for grew := time.Now(); most+slack < freeBefore && time.Since(grew) < idleMax && pacer.Sleep(ctx, 100*time.Millisecond) == nil; {
		if free := freeBytes(dir); free > most+1<<20 {
			most, grew = free, time.Now()
		}
	}
}

func freeBytes(dir string) uint64 {
	var stat syscall.Statfs_t
	_ = syscall.Statfs(dir, &stat) // zero skips the wait
	return uint64(stat.Bavail) * uint64(stat.Bsize)
}

// spaceNeeded is the most that a run without retention writes, and 0 with retention.
func spaceNeeded(w lab.Workload) float64 {
	if w.PartitionRetention() > 0 {
		return 0
	}
	const bytesPerSecondMax = 2e9 // of all replicas, which share the disk
	rate := cmp.Or(w.Rate*float64(w.RecordBytes*w.Replicas), bytesPerSecondMax*float64(min(w.Producers, 1)))
	return rate*(w.WarmUp.Seconds()+w.Duration.Seconds()) + float64(w.PrefillBytes+w.BacklogBytes)*float64(w.Replicas)
}

// inMemory runs a task with its brokers' data on tmpfs. If retention falls behind, the task fails before memory runs out.
func inMemory(run func(context.Context, *taskRun) error) *task {
	return &task{run: func(ctx context.Context, t *taskRun) error {
		defer func(dir string) { t.dataDir = dir }(t.dataDir)
		t.dataDir = memoryDirectory
		return limitGrowth(ctx, func() uint64 { return freeBytes(memoryDirectory) }, uint64(memoryFigure("MemTotal:")/2),
			func(ctx context.Context) error { return run(ctx, t) })
	}}
}

// limitGrowth cancels run when the free space has shrunk by more than limit.
func limitGrowth(ctx context.Context, free func() uint64, limit uint64, run func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	before := free()
	go func() {
		for pacer.Sleep(ctx, 100*time.Millisecond) == nil {
			if free()+limit < before {
				cancel(fmt.Errorf("the run stored more than %.0f GB", float64(limit)/1e9))
			}
		}
	}()
	err := run(ctx)
	return cmp.Or(context.Cause(ctx), err)
}

// checkSpace rejects a run without retention that could fill the disk.
func checkSpace(dir string, w lab.Workload) error {
	needed := spaceNeeded(w)
	if free := float64(freeBytes(dir)); free > 0 && free < needed {
		return fmt.Errorf("the run may write %.0f GB, and %s has %.0f GB free", needed/1e9, dir, free/1e9)
	}
	return nil
}

// awaitIdleDevice waits until the device under dir has been at least 95 % idle for half a second. Free space
// alone does not show discards or delayed deletions. It reports false if the device stayed busy.
func awaitIdleDevice(ctx context.Context, dir string) bool {
	const window = 500 * time.Millisecond
	for range 60 {
		before := lab.DeviceBusyTime(dir)
		if pacer.Sleep(ctx, window) != nil || lab.DeviceBusyTime(dir)-before < window/20 {
			return true
		}
	}
	return false
}
