package stages

import (
	"time"

	"golang.org/x/sys/unix"
)

// OpenUsage returns a function that reads the counters of the calling thread, and one that releases it. Where the kernel
// does not report the run queue, the first reports false. REQUIRES: the goroutine is locked to its thread.
func OpenUsage() (read func() (Usage, bool), release func()) {
	fd, err := unix.Open("/proc/thread-self/schedstat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return func() (Usage, bool) { return Usage{}, false }, func() {}
	}
	text, counters := make([]byte, 64), new(unix.Rusage)
	read = func() (Usage, bool) {
		if updateCPUTime(); unix.Getrusage(unix.RUSAGE_THREAD, counters) != nil {
			return Usage{}, false
		}
		n, err := unix.Pread(fd, text, 0)
		if err != nil {
			return Usage{}, false
		}
		cpu, runQueue := parseSchedstat(text[:n])
		return Usage{CPU: cpu, System: time.Duration(counters.Stime.Nano()), RunQueue: runQueue, Faults: int64(counters.Minflt) + int64(counters.Majflt)}, cpu > 0
	}
	return read, func() { _ = unix.Close(fd) } // it was only read
}

// updateCPUTime brings the calling thread's counters up to date. Otherwise they end at its last scheduler tick or switch.
func updateCPUTime() {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now) // a failure only costs precision
}

// CurrentUsage reads the counters of whichever thread calls it, except RunQueue, with one system call.
func CurrentUsage() (Usage, bool) {
	var c unix.Rusage
	err := unix.Getrusage(unix.RUSAGE_THREAD, &c)
	system := time.Duration(c.Stime.Nano())
	return Usage{CPU: system + time.Duration(c.Utime.Nano()), System: system, Faults: int64(c.Minflt) + int64(c.Majflt), Sleeps: int64(c.Nvcsw)}, err == nil
}

// parseSchedstat reads the first two numbers, without allocating.
func parseSchedstat(text []byte) (cpu, runQueue time.Duration) {
	var fields [2]time.Duration
	field := 0
	for _, c := range text {
		if '0' <= c && c <= '9' {
			fields[field] = 10*fields[field] + time.Duration(c-'0')
		} else if field++; field == len(fields) {
			break
		}
	}
	return fields[0], fields[1]
}
