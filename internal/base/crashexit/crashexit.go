// Package crashexit makes a crash distinguishable from an exit.
//
// After a panic or a fatal runtime error on any goroutine, Go exits with status 2. Ringlog uses that status for invalid
// configuration, which service managers are told not to restart.
package crashexit

import (
	"os"
	"runtime/debug"
)

// Abort makes the process end with SIGABRT when it crashes, after printing all goroutines. A core dump would hold the
// whole cache and delay the restart, so there is none unless GOTRACEBACK=crash asks for it.
func Abort() {
	if os.Getenv("GOTRACEBACK") != "crash" {
		disableCoreDumps()
	}
	debug.SetTraceback("crash")
}
