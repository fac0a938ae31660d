package main

import (
	"cmp"
	"context"
	"fmt"
	"syscall"
	"time"

	"ringlog/internal/base/pacing"
	"ringlog/perf"
	"ringlog/perf/lab"
)

// awaitCleanup waits until a server has deleted a run's files, which Kafka does in the background, so that the next
// system has the disk to itself. It returns when the free space is back at its earlier level or has stopped growing.
func awaitCleanup(ctx context.Context, dir string, freeBefore uint64) {
	const slack, idleMax = 32 << 20, 2 * time.Second
	var most uint64
	for grew := time.Now(); most+slack < freeBefore && time.Since(grew) < idleMax && pacing.Sleep(ctx, 100*time.Millisecond) == nil; {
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

// writeDevice writes the workload's batches to files, with as many in flight, but without a broker or a network.
// Single writes go to recycled blocks, as the journal's do, and all others to new ones.
func writeDevice(ctx context.Context, dir string, s system, w lab.Workload) (lab.Result, error) {
	const block = 4096
	options := perf.DeviceOptions{DataDir: dir, ChunkBytes: (w.BatchBytes + block - 1) / block * block, Depth: 1,
		FileBytes: 32 << 20, Flush: perf.FlushEach, Duration: w.Duration.Duration}
	if inFlight := w.Producers * w.Depth * w.BatchBytes; inFlight > w.BatchBytes { // merged, as a broker would
		options.ChunkBytes = min(inFlight/block*block+block, 1<<20)
		options.Depth, options.FileBytes, options.Flush, options.History = max(1, inFlight/options.ChunkBytes), 8<<30, perf.FlushGroup, perf.Prepared
	}
	report, err := perf.Device(ctx, options)
	flow := lab.Flow{MBPerSecond: report.MBPerSecond, Latency: report.AckLatency}
	return lab.Result{Label: s.name, Workload: w, Sample: lab.Sample{Seconds: w.Duration.Seconds(), Produce: flow}}, cmp.Or(err, context.Cause(ctx))
}

// checkSpace rejects a run without retention that could fill the disk.
func checkSpace(dir string, w lab.Workload) error {
	needed := spaceNeeded(w)
	if free := float64(freeBytes(dir)); free > 0 && free < needed {
		return fmt.Errorf("the run may write %.0f GB, and %s has %.0f GB free", needed/1e9, dir, free/1e9)
	}
	return nil
}

// awaitIdleDevice waits until the device under dir has been at least 95 % idle for 200 ms. Free space
// alone does not show discards or delayed deletions. It reports false if the device stayed busy.
func awaitIdleDevice(ctx context.Context, dir string) bool {
	const window = 200 * time.Millisecond
	for range 150 {
		before := lab.DeviceBusyTime(dir)
		if pacing.Sleep(ctx, window) != nil || lab.DeviceBusyTime(dir)-before < window/20 {
			return true
		}
	}
	return false
}
