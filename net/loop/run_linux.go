package loop

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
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

	watched atomic.Bool // Watch was called and the host has not been refused since
	allowed atomic.Bool // hosting.allowed, so that a host is refused without waiting for mu
	resume  *time.Timer // ends the parking of run

	// mu is held during an iteration. Only run changes hosting.wanted and hosting.parked.
	mu         sync.Mutex
	hosting    hosting
	hostEvents [eventsMax]unix.EpollEvent
}

// run serves the loop until stop is closed and the bell has rung, and then closes it.
func (r *runner) run(stop <-chan struct{}) {
	defer r.close()
	var events [eventsMax]unix.EpollEvent
	r.resume = time.NewTimer(0)
	windowAt, yieldedAt, cpuBefore := time.Now(), time.Now(), processCPU()
	for {
		select {
		case <-stop:
			return
		default:
		}
		if r.hosting.parked && r.allowed.Load() {
			select {
			case <-r.resume.C:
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
	start := time.Now()
	if r.allowed.Load() {
		r.mu.Lock()
		defer r.mu.Unlock()
		again = r.allowed.Load()
	}
	if !again {
		r.watched.Store(false)
		return false
	}
	r.loop.handle(r.wait(r.hostEvents[:], 0))
	if r.hosting.noteHosted(time.Since(start)); !r.hosting.allowed() {
		r.allowed.Store(false)
		r.resume.Reset(0)
	}
	return true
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
	r.allowed.Store(r.hosting.allowed())
	r.resume.Reset(hostingWindow)
	if r.hosting.wanted && !r.watched.Swap(true) {
		r.host.Watch(r.loop.epoll, r.iterateOnHost)
	}
}

func (r *runner) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.allowed.Store(false)
	r.loop.bell.close()
	_ = unix.Close(r.loop.epoll)
}

func processCPU() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &now) // this clock always exists
	return time.Duration(now.Nano())
}
