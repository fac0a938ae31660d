// Package blocking lets a context end the wait for a call that nothing can interrupt, such as an fsync on a hung disk.
//
// The call needs a goroutine of its own for that. But each time that a goroutine starts or wakes another, Go's scheduler
// also wakes an idle thread, and in a virtual machine that can take a fifth of the time of a fast fsync. So the call runs
// in a coroutine of iter.Pull, which takes over the caller's thread and returns it without the scheduler. If the context
// ends first, a third goroutine yields on the coroutine's behalf, which resumes the caller on another thread:
//
//	caller      next ─┐                        ┌─▶ returns false
//	coroutine         └─▶ call ────────────────│──────────────────▶ finish, and ends
//	context                      ends ─▶ yield ┘
//
// A caller that is locked to its thread cannot resume on another, and the runtime would end the program. Its call runs on
// an ordinary goroutine.
//
// This package is implementation, and can change in any release.
package blocking

import (
	"context"
	"iter"
	"sync"
)

// A Runner keeps a coroutine between calls, because growing a new one's stack would cost as much as the scheduler.
// The zero value is ready. It runs one call at a time: the next may begin when Run has returned true, or finish has begun.
type Runner struct {
	next func() (returned, ok bool) // nil without a coroutine
	stop func()

	pending task // for the coroutine
}

type task struct {
	ctx          context.Context
	call, finish func()
}

// Run runs call, and returns true if that has returned before ctx has ended. Otherwise call continues in the background,
// and finish runs after it. Run never waits beyond the end of ctx, and may leave call to the background from the start.
func (r *Runner) Run(ctx context.Context, call, finish func()) (returned bool) {
	if mayBeLockedToThread() {
		go func() {
			call()
			finish()
		}()
		return false
	}
	if r.next == nil {
		r.next, r.stop = iter.Pull(r.serve)
	}
	r.pending = task{ctx, call, finish}
	if returned, _ = r.next(); !returned {
		r.Close()
	}
	return returned
}

// Close ends the coroutine in the background. It counts as a call.
func (r *Runner) Close() {
	stop := r.stop
	*r = Runner{}
	if stop != nil {
		go stop() // it waits for an interrupted call, and this goroutine may be locked to its thread
	}
}

// serve is the coroutine. It yields once for each task.
func (r *Runner) serve(yield func(returned bool) bool) {
	var interrupted sync.WaitGroup
	interrupted.Add(1)
	interrupt := func() {
		defer interrupted.Done()
		yield(false) // returns after Close
	}
	for more := true; more; more = yield(true) {
		t := r.pending
		r.pending = task{}
		disarm := context.AfterFunc(t.ctx, interrupt)
		t.call()
		if !disarm() {
			interrupted.Wait() // an iterator must not return during a yield, and Run must be done with the Runner
			t.finish()
			return
		}
	}
}
