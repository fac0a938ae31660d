package client

// Closing a Producer. The first call stores the records and ends the transaction, and any call whose time is up stops
// the producer. None of that waits for callbacks, so one that hangs costs no record. All calls return the same result.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

var errAbortedByClient = fmt.Errorf("%w: Client.Close has aborted the open transaction", ErrClosed)

// closeState is guarded by Producer.mu.
type closeState struct {
	closed       bool          // no more records are admitted
	drained      chan struct{} // closed when, after that, all records have a result
	stopped      chan struct{} // closed when the connections have ended and the remaining records have failed
	ended        chan struct{} // closed when all callbacks have returned and the goroutines have ended
	closeErr     error
	concluded    bool  // the first Close has noted its result
	abandoned    int   // records that failed because the producer stopped
	abandonedErr error // why those were being retried

	admitting    context.Context // ends when closed is set
	endAdmission context.CancelFunc
}

// Close flushes the producer and releases it. An open transaction is aborted. The error says whether records were given
// up or failed without a callback. Further calls, also after Client.Close, return it again.
// A commit that timed out may have taken effect instead, which is no error. AbortTransaction tells whether it has.
//
// If ctx has already ended, or is canceled during the call, Close continues for up to 5 seconds. Records that are still
// unacknowledged then, or just before the deadline of ctx, fail with ErrClosed. Close does not wait longer for a
// callback either.
func (p *Producer) Close(ctx context.Context) error {
	if p.runner.isCaller() {
		return errWaitInCallback
	}
	ctx, cancel := closingContext(ctx)
	defer cancel()
	return p.close(ctx, true, nil)
}

// closeWithClient is the part of Client.Close, which has no result.
func (p *Producer) closeWithClient(ctx context.Context, awaitCallbacks bool) {
	if err := p.close(ctx, awaitCallbacks, errAbortedByClient); err != nil && !errors.Is(err, errAbortedByClient) { // that has its own warning
		p.client.log.warn("closing the client has left records unfinished",
			"producer", p.serial, "topics", p.topicNames(), "transactional_id", p.config.TransactionalID, "error", err)
	}
}

// close takes the error that later calls return if it aborts a transaction.
func (p *Producer) close(ctx context.Context, awaitCallbacks bool, ifAborted error) error {
	grace := callbackGrace
	if deadline, ok := ctx.Deadline(); ok {
		grace = min(grace, time.Until(deadline)/10)
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-grace))
		defer cancel()
	}
	p.mu.Lock()
	first := p.stopAdmitting()
	uncommitted := first && p.txn.coordinator != nil && p.txn.used && !p.txn.ending
	p.mu.Unlock()
	if uncommitted {
		p.client.log.warn("closing the producer aborts its open transaction", "transactional_id", p.config.TransactionalID)
	} else {
		ifAborted = nil
	}
	defer context.AfterFunc(ctx, func() { p.cancel(ErrClosed) })()
	if first {
		p.finishSending(ctx, ifAborted)
	}

	done := p.stopped
	if awaitCallbacks {
		done = p.ended
	}
	select {
	case <-done:
	case <-ctx.Done():
		p.cancel(ErrClosed)
		select {
		case <-done:
		case <-time.After(grace):
		}
	}
	return p.closeResult(ctx, awaitCallbacks)
}

// stopAdmitting reports whether this is the first call. REQUIRES: p.mu.
func (p *Producer) stopAdmitting() (first bool) {
	if p.closed {
		return false
	}
	p.closed = true
	p.discardOnClose()
	p.endAdmission()
	p.release()
	p.checkDrained()
	return true
}

// checkDrained REQUIRES p.mu, and is called when the producer closes or a batch gets its result.
func (p *Producer) checkDrained() {
	if p.closed && p.settled == p.created && !isClosed(p.drained) {
		close(p.drained)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// finishSending stores the buffered records, aborts the transaction and stops the producer.
func (p *Producer) finishSending(ctx context.Context, ifAborted error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(p.ctx, func() { cancel(ErrClosed) })()
	// The records have DeliveryTimeout, and the brokers' confirmation that they have read them has RetryTimeout more.
	due := time.Now().Add(p.config.DeliveryTimeout).Add(p.client.config.RetryTimeout)
	confirming, stop := context.WithDeadlineCause(ctx, due, ErrTimeout)
	defer stop()
	var err error
	select {
	case <-p.drained:
	case <-ctx.Done():
	}
	if p.config.Acks == AcksNone {
		if err = p.conns.awaitRead(confirming); err != nil {
			err = fmt.Errorf("records sent with AcksNone may not have arrived: %w", err)
		}
	}
	p.mu.Lock()
	p.closeErr, p.unreported = joinErrors(p.closeErr, p.unreported), nil // an abort would clear it
	p.mu.Unlock()
	if p.txn.coordinator != nil {
		err = cmp.Or(p.AbortTransaction(ctx), ifAborted)
		if errors.Is(err, ErrAlreadyCommitted) { // the transaction has ended as the application asked
			err = nil
		}
	}
	p.mu.Lock()
	p.closeErr, p.concluded = joinErrors(p.closeErr, err), true
	p.mu.Unlock()
	p.cancel(ErrClosed)
}

// flushTransaction is Flush for a commit or an abort. Once the producer has closed, callbacks cannot add to the transaction.
func (p *Producer) flushTransaction(ctx context.Context) {
	if !isClosed(p.drained) {
		_ = p.Flush(ctx) // a failure of a record is in txn.failed
	}
}

func (p *Producer) closeResult(ctx context.Context, awaitedCallbacks bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeErr, p.unreported = joinErrors(p.closeErr, p.unreported), nil
	err := p.closeErr
	switch {
	case p.abandoned > 0:
		err = joinErrors(withLastError(fmt.Errorf("%w: gave up %d unacknowledged records", ErrClosed, p.abandoned), p.abandonedErr), err)
	case p.settled < p.created:
		err = joinErrors(withLastError(fmt.Errorf("%w: gave up the unacknowledged records", ErrClosed), p.lastError()), err)
	case !p.concluded:
		err = joinErrors(fmt.Errorf("%w: gave up waiting for another call of Close", ErrClosed), err)
	}
	if awaitedCallbacks && p.runner.active.Load() {
		err = joinErrors(err, fmt.Errorf("a callback is still running and holds up the results of up to %d records, of which %d failed", p.undelivered, p.undeliveredFailed))
	}
	if err != nil && ctx.Err() != nil && !errors.Is(err, context.Cause(ctx)) {
		err = joinErrors(context.Cause(ctx), err)
	}
	return err
}

// joinErrors is errors.Join, but returns a single error unchanged.
func joinErrors(a, b error) error {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return errors.Join(a, b)
}

// abort fails the remaining records after the producer's context has ended.
func (p *Producer) abort() {
	p.conns.wait() // no response arrives after this
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopAdmitting()
	for _, t := range p.topics {
		for _, part := range t.partitions {
			part.failAll(ErrClosed)
		}
	}
	wakeWaiters(p.finished)
	close(p.deliverable)
	close(p.stopped)
}
