package objstore

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"
)

// stallTime is how long a call waits for the store before Requests.Stalled counts it.
const stallTime = 10 * time.Second

// errTimeout does not wrap context.Canceled, which callers take for their own doing and do not count.
var errTimeout = fmt.Errorf("the store did not respond within %s: %w", RequestTimeout, os.ErrDeadlineExceeded)

// watchdog counts a call as stalled after stallTime, and cancels it after RequestTimeout.
type watchdog struct {
	ctx      context.Context
	cancel   context.CancelCauseFunc
	requests *Requests

	mu              sync.Mutex
	stall, deadline *time.Timer
	waiting         bool
	stalled         bool
}

// watch starts a watchdog. The caller uses its ctx and calls stop.
func watch(ctx context.Context, requests *Requests) *watchdog {
	w := &watchdog{requests: requests, waiting: true}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	w.deadline = time.AfterFunc(RequestTimeout, func() { w.cancel(errTimeout) })
	w.stall = time.AfterFunc(stallTime, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.waiting && !w.stalled {
			w.stalled = true
			requests.Stalled.Add(1)
		}
	})
	return w
}

// pause stops both clocks while the call is not waiting for the store.
func (w *watchdog) pause() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stall.Stop()
	w.deadline.Stop()
	if w.stalled {
		w.requests.Stalled.Add(-1)
	}
	w.waiting, w.stalled = false, false
}

// restart starts both clocks from zero, unless the call has ended.
func (w *watchdog) restart() {
	w.pause()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting = w.ctx.Err() == nil; w.waiting {
		w.stall.Reset(stallTime)
		w.deadline.Reset(RequestTimeout)
	}
}

func (w *watchdog) stop() {
	w.cancel(nil)
	w.pause()
}

// explain replaces the error of a call that was cancelled for taking too long.
func (w *watchdog) explain(err error) error {
	if err != nil && context.Cause(w.ctx) == errTimeout {
		return errTimeout
	}
	return err
}
