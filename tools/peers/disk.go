package main

import (
	"context"
	"syscall"
	"time"

	"ringlog/internal/pacer"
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
	return stat.Bavail * uint64(stat.Bsize)
}
