package loop

import (
	"os"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	eventsMax = 128 // per iteration
	// yieldInterval is how often a busy loop passes through the Go scheduler. Otherwise the runtime's monitor
	// thread takes its P away during system calls.
	yieldInterval = 5 * time.Millisecond
)

// runner iterates a loop, on its own goroutine or on the host's thread.
type runner struct {
	loop *loop
	host Host // may be nil

	// mu is held during an iteration. Only run changes hosting.wanted and hosting.parked.
	mu         sync.Mutex
	hosting    hosting
	watched    bool // the host has a pending Watch
	hostEvents [eventsMax]unix.EpollEvent
}

// run serves the loop until stop is closed and the bell has rung, and then closes it.
func (r *runner) run(stop <-chan struct{}) {
	defer r.close()
	var events [eventsMax]unix.EpollEvent
	timer := time.NewTimer(0)
	windowAt, yieldedAt, cpuBefore := time.Now(), time.Now(), processCPU()
	for {
		select {
		case <-stop:
			return
		default:
		}
		if r.hosting.parked {
			timer.Reset(hostingWindow)
			select {
			case <-timer.C:
			case <-stop:
			}
		} else {
			r.iterate(events[:])
		}
		now := time.Now()
		if now.Sub(yieldedAt) >= yieldInterval {
			runtime.Gosched()
			yieldedAt = now
		}
		if elapsed := now.Sub(windowAt); elapsed >= hostingWindow && r.host != nil {
			cpu := processCPU()
			r.endWindow(elapsed, cpu-cpuBefore)
			windowAt, cpuBefore = now, cpu
		}
	}
}

func (r *runner) iterate(events []unix.EpollEvent) {
	timeoutMillis := -1
	if r.hosting.wanted { // the host may take every event
		timeoutMillis = int(hostingWindow.Milliseconds())
	}
	events = r.wait(events, timeoutMillis)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hosting.own++
	r.loop.handle(events)
}

func (r *runner) iterateOnHost() (again bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.watched = r.hosting.allowed(); r.watched {
		start := time.Now()
		r.loop.handle(r.wait(r.hostEvents[:], 0))
		r.hosting.noteHosted(time.Since(start))
	}
	return r.watched
}

func (r *runner) wait(events []unix.EpollEvent, timeoutMillis int) []unix.EpollEvent {
	n, err := unix.EpollWait(r.loop.epoll, events, timeoutMillis)
	if err != nil && err != unix.EINTR {
		panic(os.NewSyscallError("epoll_wait", err)) // only invalid arguments cause it
	}
	return events[:max(n, 0)]
}

func (r *runner) endWindow(elapsed, cpu time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hosting.endWindow(elapsed, cpu)
	if r.hosting.wanted && !r.watched {
		r.watched = true
		r.host.Watch(r.loop.epoll, r.iterateOnHost)
	}
}

func (r *runner) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hosting.wanted = false
	r.loop.bell.close()
	_ = unix.Close(r.loop.epoll)
}

func processCPU() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &now) // this clock always exists
	return time.Duration(now.Nano())
}
