// Package pauses keeps watchdogs from blaming others for the time in which this process did not run, as after SIGSTOP, in a
// frozen cgroup or in a paused virtual machine. The monotonic clock goes on meanwhile.
package pauses

import (
	"sync"
	"time"
)

const (
	// tick is how often a running process shows that it runs.
	tick = time.Second
	// gapMax is the longest time between two ticks that is no pause.
	gapMax = 2 * tick
	// kept is how many pauses are remembered.
	kept = 16
)

type span struct{ from, to time.Duration }

// overlap returns how much of s is after from.
func (s span) overlap(from time.Duration) time.Duration { return max(s.to-max(s.from, from), 0) }

// Watcher finds pauses. A nil Watcher finds none. It is safe for concurrent use.
type Watcher struct {
	now func() time.Duration

	mu       sync.Mutex
	tickedAt time.Duration
	pauses   [kept]span
	count    int
}

// Watch returns a Watcher that works until done is closed. now is a monotonic clock.
func Watch(now func() time.Duration, done <-chan struct{}) *Watcher {
	w := &Watcher{now: now, tickedAt: now()}
	go func() {
		for !Await(done, tick) {
			w.tick()
		}
	}()
	return w
}

func (w *Watcher) tick() {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	if now-w.tickedAt > gapMax {
		w.pauses[w.count%kept] = span{w.tickedAt, now}
		w.count++
	}
	w.tickedAt = now
}

// Running returns for how much of the last age the process has run. That includes a pause which has just ended, so it does
// not matter which goroutine resumes first.
func (w *Watcher) Running(age time.Duration) time.Duration {
	if w == nil || age <= gapMax {
		return age
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	from := now - age
	if now-w.tickedAt > gapMax {
		age -= span{w.tickedAt, now}.overlap(from)
	}
	for _, pause := range w.pauses[:min(w.count, kept)] {
		age -= pause.overlap(from)
	}
	return age
}

// Await reports whether done is closed before the process has run for timeout. It waits in steps, of which a pause takes one.
func Await(done <-chan struct{}, timeout time.Duration) bool {
	step := tick
	if timeout > tick {
		step = min(tick, timeout/4)
	}
	for left := timeout; left > 0; left -= step {
		select {
		case <-done:
			return true
		case <-time.After(min(step, left)):
		}
	}
	select {
	case <-done:
		return true
	default:
		return false
	}
}
