package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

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

// awaitIdleDevice waits until the device under dir has been at least 95 % idle for a second. Free space
// alone does not show discards or delayed deletions. It reports false if the device stayed busy.
func awaitIdleDevice(ctx context.Context, dir string) bool {
	for range 30 {
		before := busyTime(dir)
		if pacer.Sleep(ctx, time.Second) != nil || busyTime(dir)-before < time.Second/20 {
			return true
		}
	}
	return false
}

// busyTime is how long the device under dir has had requests in flight, or 0 if that is unknown.
func busyTime(dir string) time.Duration {
	const ioTicksField = 9
	var stat unix.Stat_t
	_ = unix.Stat(dir, &stat)
	text, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(uint64(stat.Dev)), unix.Minor(uint64(stat.Dev))))
	fields := strings.Fields(string(text))
	if len(fields) <= ioTicksField {
		return 0
	}
	busy, _ := time.ParseDuration(fields[ioTicksField] + "ms")
	return busy
}
