package client

// Each of Concurrency slots has a goroutine that runs handlers. Whoever takes a task out of its slot finishes it. That
// is normally the goroutine itself. If a handler ignores the end of StopTimeout, a watcher takes the task and starts
// another goroutine for the slot, so that the remaining jobs are given back and Work can return.

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/pacing"
)

// handlerGrace is how long a handler may take to return after StopTimeout.
const handlerGrace = time.Second

var errHandlerHangs = fmt.Errorf("%w: a handler has not returned after StopTimeout", ErrTimeout)

type handlerPool struct {
	worker  *worker
	handler Handler
	slots   []atomic.Pointer[task]
	running sync.WaitGroup // of the slots
	ended   context.Context
	end     context.CancelFunc
}

func (w *worker) startHandlers(handler Handler) *handlerPool {
	p := &handlerPool{worker: w, handler: handler, slots: make([]atomic.Pointer[task], w.config.Concurrency)}
	p.ended, p.end = context.WithCancel(context.Background())
	p.running.Add(len(p.slots))
	for i := range p.slots {
		go p.serve(&p.slots[i])
	}
	context.AfterFunc(w.handling, func() {
		for pacing.Sleep(p.ended, handlerGrace) == nil {
			p.abandonAll()
		}
	})
	return p
}

// wait returns when all tasks are finished. REQUIRES: worker.tasks is closed.
func (p *handlerPool) wait() {
	p.running.Wait()
	p.end()
}

func (p *handlerPool) abandonAll() {
	for i := range p.slots {
		if t := p.slots[i].Swap(nil); t != nil {
			p.worker.fail(errHandlerHangs)
			p.finish(t, errHandlerHangs)
			go p.serve(&p.slots[i])
		}
	}
}

// serve runs tasks until there are no more, or until it has lost its slot.
func (p *handlerPool) serve(slot *atomic.Pointer[task]) {
	for t := range p.worker.tasks {
		p.worker.noteTaken()
		if t.mustNotBegin() {
			p.finish(t, errNotBegun)
		} else if !p.run(slot, t) {
			return
		}
	}
	p.running.Done()
}

// run makes a panic fail only its own job. A crash would cost every locked job an attempt.
// It reports whether the goroutine still serves the slot.
func (p *handlerPool) run(slot *atomic.Pointer[task], t *task) (serves bool) {
	var result error
	ctx, returned := t.ctx, false
	defer func() {
		if cause := recover(); !returned {
			result = panicError(cause)
		}
		p.worker.client.handledHook(ctx, t.job, result)
		if !slot.CompareAndSwap(t, nil) {
			serves = false
			return
		}
		if !returned {
			t.report(fmt.Errorf("%w\n%s", result, debug.Stack()))
		} else if errors.Is(result, errDelayUnit) || errors.Is(result, errDelayTooLong) {
			t.report(result)
		}
		if counters := &p.worker.client.counters; result == nil {
			counters.jobsSucceeded.Add(1)
		} else if !isPostponed(result) {
			counters.jobsFailed.Add(1)
		}
		p.finish(t, result)
		if !returned { // after Goexit this goroutine cannot go on
			go p.serve(slot)
		}
	}()
	slot.Store(t)
	ctx = p.worker.client.consumeHook(ctx, t.job.Record, p.worker.config.Group)
	if result = p.handler(ctx, t.job); result != nil {
		_ = result.Error() // panics here, and not later, for a nil pointer in the interface
	}
	result = unlessInterrupted(t.ctx, result)
	returned = true
	return true
}

func (p *handlerPool) finish(t *task, result error) {
	t.finish(result)
	w := p.worker
	w.mu.Lock()
	defer w.mu.Unlock()
	w.budget.open--
	if !w.handlersAreBehind() && w.budget.wanted() > 0 {
		w.wakeFeeds()
	}
}

// noteTaken wakes the feeds when the handlers have caught up.
func (w *worker) noteTaken() {
	if w.queued.Add(-1) != int64(w.budget.refill) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leaders > 1 || w.budget.wanted() > 0 {
		w.wakeFeeds()
	}
}
