package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

// batch is a record batch from its first record until its callbacks have run.
type batch struct {
	builder   record.Builder
	callbacks []func(Result, error) // by record, up to the last one that has a callback
	waiters   []*waiter
	hookOnly  []int // indexes of the callbacks that only run OnProduced
	respond   responder
	batchState
}

type batchState struct {
	partition   *partition
	serial      uint64
	bytes       int // counted in the buffer
	created     time.Time
	sequenced   bool // it has sequence numbers and takes no more records
	aged        bool // it takes no more records, because they would expire with its first one
	unwatched   bool // it has records whose failure neither a callback nor a waiter gets
	maybeStored bool // an attempt has ended without saying whether the broker appended it
	filler      bool // it stands in for an expired batch, and has no recipients; see expire
	done        bool
	err         error
	loan        uint64 // of request.Batch to the connection, during an attempt; 0 if it was copied
	request     wire.Produce
	response    wire.Produced
}

var batches sync.Pool

// outbox accounts for a producer's batches. It is guarded by Producer.mu.
type outbox struct {
	buffered     int      // bytes
	blocked      []signal // of the calls that wait for space, oldest first
	blockedBytes int      // that those calls need
	overloaded   bool     // a partition's backlog expires while it is being uploaded
	created      uint64   // batches
	settled      uint64   // batches that have a result
	delivered    uint64   // batches whose callbacks have returned
	finished     []*batch // waiting for their callbacks
	deliverable  signal
	flushes      []*flush
	unreported   error // first failure of a record without a callback, or panic of a callback

	undelivered, undeliveredFailed int // records of the batches that are settled but not delivered
}

// flush waits for the batches up to a serial number.
type flush struct {
	serial, remaining uint64
	done              signal
	err               error // the first failure, which another Flush or Close may take from outbox.unreported
}

func (p *Producer) newBatch(part *partition) *batch {
	p.created++
	b := p.emptyBatch(batchState{partition: part, serial: p.created, created: time.Now()})
	p.txn.used = true
	part.queue = append(part.queue, b)
	return b
}

func (p *Producer) emptyBatch(state batchState) *batch {
	b, ok := batches.Get().(*batch)
	if !ok {
		b = new(batch)
		b.respond = b.onResponse
	}
	b.batchState = state
	b.builder.Reset(record.BuilderOptions{Codec: p.codec, Transactional: p.txn.coordinator != nil})
	return b
}

// addCallback REQUIRES: no later record has one.
func (b *batch) addCallback(index int, callback func(Result, error), hookOnly bool) {
	for len(b.callbacks) < index {
		b.callbacks = append(b.callbacks, nil)
	}
	b.callbacks = append(b.callbacks, callback)
	if hookOnly {
		b.hookOnly = append(b.hookOnly, index)
	}
}

// timestampMillis returns t, or the current time if t is zero. Counting from the batch's creation reads one
// clock, where time.Now reads two.
func (b *batch) timestampMillis(t time.Time) int64 {
	if !t.IsZero() {
		return t.UnixMilli()
	}
	return (time.Duration(b.created.UnixNano()) + time.Since(b.created)).Milliseconds()
}

func (b *batch) expired(now time.Time) bool {
	return now.Sub(b.created) > b.partition.producer.config.DeliveryTimeout
}

// hasSpace counts the buffer as full while the link is overloaded. If the backlog kept growing, each batch would be sent
// just before its deadline, and none would arrive in time.
func (p *Producer) hasSpace(bytes int) bool {
	return p.buffered+bytes <= p.config.BufferBytes && !p.overloaded
}

// hasSpareSpace reports whether a record fits beside those of all the calls that wait. If it had to queue behind them
// even then, busy goroutines would keep the queue from ever emptying, and take turns for each record.
func (p *Producer) hasSpareSpace(bytes int) bool { return p.hasSpace(p.blockedBytes + bytes) }

// awaitSpace admits the callers that have to wait in their order of arrival, so that small records cannot starve a large
// one. It releases the lock while it waits.
func (p *Producer) awaitSpace(ctx context.Context, bytes int) (err error) {
	if p.closed {
		return ErrClosed
	}
	if bytes == 0 || p.hasSpareSpace(bytes) {
		return nil
	}
	p.release()
	switch inCallback := p.runner.isCaller(); {
	case inCallback && p.buffered+bytes-p.config.BufferBytes <= p.config.BufferBytes:
		return nil
	case inCallback || p.config.MaxBlock < 0:
		return ErrBufferFull
	}
	turn, expired := newSignal(), time.After(p.config.MaxBlock)
	p.blocked = append(p.blocked, turn)
	p.blockedBytes += bytes
	for err == nil && (p.blocked[0] != turn || !p.hasSpace(bytes)) {
		p.release()
		p.mu.Unlock()
		select {
		case <-turn:
		case <-expired:
			err = ErrBufferFull
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-p.admitting.Done():
			err = ErrClosed
		}
		p.mu.Lock()
	}
	p.blockedBytes -= bytes
	p.unblock(turn)
	if p.closed {
		return ErrClosed
	}
	if err != nil {
		return withLastError(err, p.lastError())
	}
	return nil
}

// unblock removes a call from those that wait for space.
func (o *outbox) unblock(turn signal) {
	if i := slices.Index(o.blocked, turn); i > 0 {
		o.blocked = slices.Delete(o.blocked, i, i+1)
		return
	}
	o.blocked = o.blocked[1:]
	o.wakeBlocked()
}

func (o *outbox) wakeBlocked() {
	if len(o.blocked) > 0 {
		o.blocked[0].notify()
	}
}

// Flush waits until all records buffered before the call have completed and their callbacks have returned.
// It returns the first failure since the last Flush among records that had no callback, or the panic of a callback.
// With AcksNone, it also returns a rejection that a broker has reported meanwhile. Concurrent calls each return the
// failure, and so does a call during or after Close.
func (p *Producer) Flush(ctx context.Context) error {
	if p.runner.isCaller() {
		return errWaitInCallback
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.release()
	var failure error
	if remaining := p.created - p.delivered; remaining > 0 {
		f := &flush{p.created, remaining, newSignal(), p.unreported}
		p.flushes = append(p.flushes, f)
		p.mu.Unlock()
		select {
		case <-f.done:
		case <-ctx.Done():
		}
		p.mu.Lock()
		p.flushes = slices.DeleteFunc(p.flushes, func(other *flush) bool { return other == f })
		if f.remaining > 0 {
			return withLastError(context.Cause(ctx), p.lastError())
		}
		failure = f.err
	}
	failure = cmp.Or(failure, p.unreported, p.closeErr)
	if !p.closed { // otherwise Close has to return it too
		p.unreported = nil
	}
	return failure
}

// report keeps a failure for the calls of Flush that are waiting, or else for the next Flush or Close.
func (o *outbox) report(err error) {
	o.unreported = cmp.Or(o.unreported, err)
	for _, f := range o.flushes {
		f.err = cmp.Or(f.err, err)
	}
}

// finish takes the batches that have got their result, in the order of their callbacks. REQUIRES: p.mu.
func (p *Producer) finish(done []*batch) {
	counters := &p.client.counters
	for _, b := range done {
		records := b.builder.Count()
		p.undelivered += records
		if b.err == nil {
			counters.recordsProduced.Add(int64(records))
			counters.bytesProduced.Add(int64(len(b.request.Batch)))
			counters.produceLatency.add(time.Since(b.created))
			continue
		}
		counters.recordsFailed.Add(int64(records))
		p.undeliveredFailed += records
		if errors.Is(b.err, ErrClosed) {
			p.abandoned += records
			p.abandonedErr = cmp.Or(p.abandonedErr, b.partition.lastError())
		}
		if b.unwatched {
			p.report(b.err)
		}
	}
	p.finished = append(p.finished, done...)
	p.settled += uint64(len(done))
	p.deliverable.notify()
	p.checkDrained()
}

func (o *outbox) freeSpace(finished []*batch) {
	for _, b := range finished {
		o.buffered -= b.bytes
	}
	o.wakeBlocked()
}

func (b *batch) result(index int) Result {
	result := Result{Partition: b.partition.id.Number, Offset: -1}
	if b.err == nil && b.response.BaseOffset >= 0 {
		result.Offset = b.response.BaseOffset + int64(index)
	}
	return result
}

// wakeWaiters completes the calls of Produce, which do not wait for callbacks. It may be repeated.
func wakeWaiters(finished []*batch) {
	for _, b := range finished {
		for _, w := range b.waiters {
			w.result = b.result(w.index)
			w.done <- b.err
		}
		clear(b.waiters)
		b.waiters = b.waiters[:0]
	}
}

func (p *Producer) retire(b *batch) {
	p.mu.Lock()
	p.delivered++
	p.undelivered -= b.builder.Count()
	if b.err != nil {
		p.undeliveredFailed -= b.builder.Count()
	}
	for _, f := range p.flushes {
		if b.serial <= f.serial {
			if f.remaining--; f.remaining == 0 {
				f.done.notify()
			}
		}
	}
	p.mu.Unlock()
	clear(b.callbacks)
	b.callbacks, b.hookOnly, b.batchState = b.callbacks[:0], b.hookOnly[:0], batchState{}
	batches.Put(b)
}
