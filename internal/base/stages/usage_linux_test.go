package stages

import (
	"runtime"
	"testing"
)

const needsSchedstat = "needs a kernel with scheduler statistics (CONFIG_SCHED_INFO)"

// Left alone, the kernel adds to a running thread's CPU time only at a scheduler tick.
func TestCPUTimeAdvancesBetweenTicks(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	locked, release := OpenUsage()
	defer release()
	if _, known := locked(); !known {
		t.Skip(needsSchedstat)
	}
	var atEndOfRun Usage
	thread := NewRoamingThread("", 0, func() (Usage, bool) { atEndOfRun, _ = CurrentUsage(); return atEndOfRun, true })
	roaming := func() (Usage, bool) { thread.Sleep(ms, false); return atEndOfRun, true }
	for name, read := range map[string]func() (Usage, bool){"locked": locked, "roaming": roaming} {
		values := map[int64]bool{}
		for range 1000 {
			usage, _ := read()
			values[int64(usage.CPU)] = true
		}
		if len(values) < 100 {
			t.Errorf("%s: 1000 readings have %d different values", name, len(values))
		}
	}
}
