package blocking

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func newRunner(t testing.TB) *Runner {
	r := new(Runner)
	t.Cleanup(r.Close)
	return r
}

// This fails with a new release of Go, until the build constraints of mayBeLockedToThread cover it.
func TestCallsReturnToTheirCaller(t *testing.T) {
	r, calls := newRunner(t), 0
	for want := 1; want <= 3; want++ {
		if !r.Run(t.Context(), func() { calls++ }, func() {}) || calls != want {
			t.Fatal("the call was left to the background")
		}
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	r.Close()
}

func TestContextEndsTheWait(t *testing.T) {
	callers := map[string]func(func()){
		"plain": func(run func()) { run() },
		"locked": func(run func()) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			run()
		},
	}
	for name, caller := range callers {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			resume, finished, called := make(chan struct{}), make(chan bool), false
			call := func() {
				cancel()
				<-resume
				called = true
			}
			caller(func() {
				if newRunner(t).Run(ctx, call, func() { finished <- called }) {
					t.Error("a call that still runs has returned")
				}
			})
			close(resume)
			if !<-finished {
				t.Error("finish ran before the call had returned")
			}
		})
	}
}

// synctest also fails if a goroutine is left behind.
func TestDeadlineEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began, finished := time.Now(), make(chan struct{})
		r := newRunner(t)
		if r.Run(ctx, func() { <-time.After(time.Hour) }, func() { close(finished) }) || time.Since(began) != time.Second {
			t.Errorf("the wait ended after %v", time.Since(began))
		}
		<-finished
		r.Run(t.Context(), func() {}, func() {}) // leaves an idle coroutine for Close
	})
}

func TestRaceWithTheContextHasOneOutcome(t *testing.T) {
	r := newRunner(t)
	for round := range 3000 {
		ctx, cancel := context.WithCancel(t.Context())
		var calls atomic.Int32
		finished := make(chan struct{})
		call := func() {
			calls.Add(1)
			for range round % 3 {
				runtime.Gosched()
			}
		}
		if round%5 == 0 {
			cancel()
		}
		go cancel()
		if r.Run(ctx, call, func() { close(finished) }) {
			close(finished) // panics if finish runs too
		}
		<-finished
		if calls.Load() != 1 {
			t.Fatalf("the call ran %d times", calls.Load())
		}
	}
}
