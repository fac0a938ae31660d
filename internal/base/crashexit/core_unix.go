//go:build unix

package crashexit

import (
	"os"
	"syscall"
)

// disableCoreDumps ignores errors: the broker runs the same either way.
func disableCoreDumps() {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_CORE, &limit) == nil {
		limit.Cur = 0
		_ = syscall.Setrlimit(syscall.RLIMIT_CORE, &limit)
	}
	// Linux ignores the limit when core_pattern is a pipe. An empty filter leaves the memory out of such a dump.
	if filter, err := os.OpenFile("/proc/self/coredump_filter", os.O_WRONLY, 0); err == nil {
		_, _ = filter.WriteString("0")
		_ = filter.Close()
	}
}
