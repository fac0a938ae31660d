package main

// Package perf replaces a zero option with its default. These checks keep a flag from being replaced silently.

import (
	"cmp"
	"errors"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"ringlog/perf"
)

const stallTimeoutUsage = "timeout for each request; unless it is given, the measured requests may take 2m"

// rejectZero fails if one of the named flags is zero.
func rejectZero(command *cobra.Command, names ...string) error {
	for _, name := range names {
		if value := command.Flags().Lookup(name).Value.String(); value == "0" || value == "0s" {
			return usageErrorf("--%s must be above 0", name)
		}
	}
	return nil
}

// keepZero returns the shortest wait that is not replaced with a default.
func keepZero(wait time.Duration) time.Duration { return cmp.Or(wait, time.Nanosecond) }

// checkLoadFlags checks the flags of loadFlags.
func checkLoadFlags(command *cobra.Command, load *perf.Load) error {
	if load.Duration == 0 && load.Count == 0 {
		return usageErrorf("--duration must be above 0, unless --count ends the run")
	}
	return rejectZero(command, "record-bytes", "batch-bytes", "connections", "partitions", "depth")
}

// checkServerProcess checks --server-pid, where 0 is none.
func checkServerProcess(pid int) error {
	if pid < 0 || pid > 0 && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
		return usageErrorf("--server-pid %d is not a process on this machine", pid)
	}
	return nil
}
