package client

// Callbacks. One goroutine runs all callbacks, frees buffer space and completes flushes, so a callback that waited for
// any of these would wait for itself. Calls that are about to wait therefore check who is calling. If a callback ends
// that goroutine, by a panic or by runtime.Goexit, a new one continues with the next callback.

import (
	"bytes"
	"cmp"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"
)

var errWaitInCallback = fmt.Errorf("%w: a producer's callback cannot wait for that producer: use ProduceAsync, or another goroutine", ErrInvalidRequest)

// callbackRunner identifies the goroutine that runs callbacks.
type callbackRunner struct {
	goroutine atomic.Pointer[string] // set before active
	active    atomic.Bool            // the application's callbacks are running
}

// isCaller reports whether it is called from a callback. It is slow only while one is running.
func (r *callbackRunner) isCaller() bool {
	return r.active.Load() && *r.goroutine.Load() == goroutineID()
}

// goroutineID returns the start of the caller's stack trace, such as "goroutine 7 ". A callback has no context of its
// own that could identify it.
func goroutineID() string {
	var trace [32]byte
	id, _, _ := bytes.Cut(trace[:runtime.Stack(trace[:], false)], []byte("["))
	return string(id)
}

// delivery is how far the callbacks have come.
type delivery struct {
	batches       []*batch
	batch, record int // of the next callback
}

// deliver runs callbacks, away from the connections' readers, until the producer has stopped.
func (p *Producer) deliver(d *delivery) {
	p.runner.goroutine.Store(new(goroutineID()))
	defer func() {
		if !p.runner.active.Load() {
			return
		}
		p.failCallback(recover())
		p.runner.active.Store(false)
		go p.deliver(d)
	}()
	p.runCallbacks(d)
	for range p.deliverable {
		p.mu.Lock()
		d.batches, p.finished = p.finished, d.batches
		p.freeSpace(d.batches)
		p.mu.Unlock()
		wakeWaiters(d.batches)
		p.runCallbacks(d)
	}
	p.running.Wait()
	p.client.producers.remove(p)
	close(p.ended)
}

func (p *Producer) runCallbacks(d *delivery) {
	for ; d.batch < len(d.batches); d.batch++ {
		b := d.batches[d.batch]
		p.runner.active.Store(len(b.callbacks) > 0 || b.err != nil)                   // a log handler may produce too
		if d.record == 0 && b.err != nil && b.unwatched && p.txn.coordinator == nil { // a commit reports it
			p.client.log.warn("records without a callback have failed", "topic", b.err.(*PartitionError).Topic, "error", b.err)
		}
		for d.record < len(b.callbacks) {
			index := d.record
			d.record++
			if callback := b.callbacks[index]; callback != nil {
				callback(b.result(index), b.err)
			}
		}
		p.runner.active.Store(false)
		p.retire(b)
		d.record = 0
	}
	clear(d.batches)
	d.batches, d.batch = d.batches[:0], 0
}

// failCallback reports a callback that did not return. cause is nil after runtime.Goexit.
func (p *Producer) failCallback(cause any) {
	err := p.client.notePanic("the callback of ProduceAsync", cause)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.report(err)
	p.txn.failed = cmp.Or(p.txn.failed, err)
}

// callbackWatch notices callbacks that hang.
type callbackWatch struct {
	delivered uint64
	since     time.Time
}

// stuck reports whether the callbacks of one batch have been running for retryWarningAge.
func (w *callbackWatch) stuck(p *Producer, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.since.IsZero() || w.delivered != p.delivered || !p.runner.active.Load() {
		w.delivered, w.since = p.delivered, now
	}
	return now.Sub(w.since) >= retryWarningAge
}
