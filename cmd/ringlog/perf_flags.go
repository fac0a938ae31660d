package main

// Package perf replaces a zero option with its default. These notes keep a flag from being replaced silently.

import (
	"cmp"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"ringlog/perf"
)

const stallTimeoutUsage = "timeout for each request; unless it is given, the measured requests may take 2m"

// noteZeros reports each of the named flags that is zero.
func (app *application) noteZeros(command *cobra.Command, names ...string) {
	for _, name := range names {
		flag := command.Flags().Lookup(name)
		if value := flag.Value.String(); value == "0" || value == "0s" {
			fmt.Fprintf(app.errorOutput, "note: --%s 0 selects the default, %s\n", name, flag.DefValue)
		}
	}
}

// keepZero returns the shortest wait that is not replaced with a default.
func keepZero(wait time.Duration) time.Duration { return cmp.Or(wait, time.Nanosecond) }

// noteLoadZeros is noteZeros for the flags of loadFlags.
func (app *application) noteLoadZeros(command *cobra.Command, load *perf.Load) {
	if load.Count == 0 {
		app.noteZeros(command, "duration")
	}
	app.noteZeros(command, "record-bytes", "batch-bytes", "connections", "partitions", "depth")
}

// noteMissingServer checks --server-pid, where 0 is none.
func (app *application) noteMissingServer(pid int) {
	if pid < 0 || pid > 0 && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
		fmt.Fprintf(app.errorOutput, "note: --server-pid %d is not a process on this machine, so the server's CPU is not measured\n", pid)
	}
}
