package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

// Errors of transactions, to test for with errors.Is.
var (
	// ErrProducerFenced: the transaction timed out or another producer took over the transactional ID.
	// If AbortTransaction returns it, close the producer.
	ErrProducerFenced error = wire.CodeProducerFenced
	// ErrTransactionState: the call does not fit the state of the transaction.
	ErrTransactionState error = wire.CodeInvalidTxnState
	// ErrAlreadyCommitted: AbortTransaction found that the preceding CommitTransaction took effect after all.
	ErrAlreadyCommitted = errors.New("transaction was already committed")

	errEnding = fmt.Errorf("%w: CommitTransaction or AbortTransaction has to succeed first", ErrTransactionState)

	errPollWhileEnding = fmt.Errorf("%w: cannot poll after a failed commit or abort: repeat AbortTransaction, or create a new consumer", ErrTransactionState)

	errPolledPastAbort = fmt.Errorf("%w: cannot commit a consumer that polled past an aborted transaction: pass it to AbortTransaction", ErrTransactionState)
)

// pollSpan is the time from the first Poll that returned records to the start of the last Poll. An abort within it has
// discarded the output of records that the application has moved past, so their offsets must not be committed.
type pollSpan struct {
	first, last time.Time
	hasAbort    bool // remembered, because the producer knows only its last abort
}

// noteAbort reports whether this abort or an earlier one lies within the span.
func (p *pollSpan) noteAbort(at time.Time) bool {
	if !p.first.IsZero() && p.first.Before(at) && !p.last.Before(at) {
		p.hasAbort = true
	}
	return p.hasAbort
}

// outcome tells consumers how a transaction has ended, also if the call that ended it did not name them.
type outcome struct{ committed, aborted atomic.Bool }

// transaction is the transactional state of a Producer.
type transaction struct {
	coordinator *coordinator // nil if the producer is not transactional

	endMu      sync.Mutex // serializes commit and abort, and guards the next four fields
	commitSent bool
	abortSent  bool
	outcome    *outcome // set from the first attempt to end the transaction
	lastAbort  time.Time

	// Guarded by Producer.mu.
	used   bool  // it has records
	ending bool  // it takes no more records
	failed error // first failure of a record
}

// initID obtains the producer's ID. With a transactional ID, that fences earlier producers.
func (p *Producer) initID(ctx context.Context) (err error) {
	c, id := p.client, p.config.TransactionalID
	if id == "" {
		p.id, err = c.newProducerID(ctx)
		return err
	}
	timeout := cmp.Or(p.config.TransactionTimeout, time.Minute).Milliseconds()
	if len(id) > math.MaxInt16 || timeout <= 0 || timeout > math.MaxInt32 {
		return fmt.Errorf("%w: TransactionalID is too long or TransactionTimeout is out of range", ErrInvalidRequest)
	}
	p.txn.coordinator = &coordinator{client: c, conns: c.conns, group: id, keyType: wire.TransactionCoordinator}
	return p.nextTransaction(ctx, wire.KindInitProducer, &wire.InitProducer{TransactionalID: id, TimeoutMillis: int32(timeout)})
}

// nextTransaction sends a request that returns a new epoch, and starts over under it. REQUIRES: nothing is buffered.
func (p *Producer) nextTransaction(ctx context.Context, kind wire.Kind, request wire.Message) error {
	t := &p.txn
	var next wire.Producer
	if err := p.client.retry(ctx, func(ctx context.Context) error { return t.coordinator.call(ctx, kind, request, &next) }); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.id, p.epoch, t.failed, p.unreported = next.ID, next.Epoch, nil, nil
	t.used, t.ending, t.commitSent, t.abortSent = false, false, false, false
	for _, topic := range p.topics {
		for _, part := range topic.partitions {
			part.producerID, part.epoch, part.sequence, part.pipelined = next.ID, next.Epoch, 0, false
		}
	}
	return nil
}

// seal stops new records and waits for the buffered ones. After it, the state of the transaction no longer changes.
func (p *Producer) seal(ctx context.Context, consumers []*Consumer) (wire.Transaction, error) {
	if p.txn.coordinator == nil || slices.ContainsFunc(consumers, func(s *Consumer) bool { return s.member == nil || !s.config.ManualCommit }) {
		return wire.Transaction{}, fmt.Errorf("%w: a transaction needs a TransactionalID, and consumers with Group and ManualCommit", ErrInvalidRequest)
	}
	if p.txn.outcome == nil {
		p.txn.outcome = new(outcome)
	}
	for _, s := range consumers {
		s.ending = p.txn.outcome
	}
	p.mu.Lock()
	p.txn.ending = true
	id := wire.Transaction{TransactionalID: p.config.TransactionalID, Producer: wire.Producer{ID: p.id, Epoch: p.epoch}}
	p.mu.Unlock()
	_ = p.Flush(ctx) // a failure of a record is in txn.failed
	return id, cmp.Or(context.Cause(ctx), context.Cause(p.ctx))
}

// CommitTransaction atomically commits the records produced since the last commit or abort and the positions of the
// given consumers. The next record begins a new transaction. After an error, call AbortTransaction.
func (p *Producer) CommitTransaction(ctx context.Context, consumers ...*Consumer) error {
	if p.runner.isCaller() {
		return errWaitInCallback
	}
	t := &p.txn
	t.endMu.Lock()
	defer t.endMu.Unlock()
	id, err := p.seal(ctx, consumers)
	switch {
	case err != nil:
		return err
	case t.abortSent:
		return fmt.Errorf("%w: it is being aborted", ErrTransactionState)
	case t.failed != nil:
		return t.failed
	case slices.ContainsFunc(consumers, func(s *Consumer) bool { return s.polled.noteAbort(t.lastAbort) }):
		return errPolledPastAbort
	}
	used := t.used || t.commitSent
	for i := 0; i < len(consumers) && !t.commitSent; i++ {
		sent, err := consumers[i].sendOffsets(ctx, id)
		if err != nil {
			return err
		}
		used = used || sent
	}
	request := &wire.EndTxn{Transaction: id} // the coordinator can only abort an empty transaction
	if t.commitSent = used; used {
		request.Commit = 1
	}
	if err := p.nextTransaction(ctx, wire.KindEndTxn, request); err != nil {
		return err
	}
	t.finish(true, consumers)
	return nil
}

// AbortTransaction discards the transaction and rewinds the given consumers to where it began. It may be repeated
// after an error. The producer can be used again after nil or ErrAlreadyCommitted.
func (p *Producer) AbortTransaction(ctx context.Context, consumers ...*Consumer) error {
	if p.runner.isCaller() {
		return errWaitInCallback
	}
	t := &p.txn
	t.endMu.Lock()
	defer t.endMu.Unlock()
	id, err := p.seal(ctx, consumers)
	if err != nil {
		return err
	}
	t.abortSent = true
	err = p.nextTransaction(ctx, wire.KindEndTxn, &wire.EndTxn{Transaction: id})
	if t.commitSent && errors.Is(err, ErrTransactionState) {
		err = cmp.Or(p.nextTransaction(ctx, wire.KindEndTxn, &wire.EndTxn{Transaction: id, Commit: 1}), ErrAlreadyCommitted)
	}
	if err == nil || err == ErrAlreadyCommitted {
		t.finish(err == ErrAlreadyCommitted, consumers)
	}
	return err
}

// finish publishes the outcome. REQUIRES: endMu.
func (t *transaction) finish(committed bool, consumers []*Consumer) {
	t.outcome.committed.Store(committed)
	t.outcome.aborted.Store(!committed)
	t.outcome = nil
	if !committed {
		t.lastAbort = time.Now()
	}
	for _, s := range consumers {
		s.endTransaction(!committed)
	}
}

// followTransaction keeps Poll from passing records whose transaction may still be aborted.
func (s *Consumer) followTransaction() error {
	switch {
	case s.ending == nil:
	case s.ending.committed.Load():
		s.endTransaction(false)
	case s.ending.aborted.Load():
		s.endTransaction(true)
	default:
		return errPollWhileEnding
	}
	return nil
}

// sendOffsets adds the consumer's progress to a transaction and reports whether there was any.
func (s *Consumer) sendOffsets(ctx context.Context, id wire.Transaction) (sent bool, err error) {
	cursors := s.cursorsWhere(func(c *cursor) bool { return c.polled && c.resolved() })
	if len(cursors) == 0 && !s.lostPolled {
		return false, nil
	}
	return true, s.client.retry(ctx, func(ctx context.Context) error {
		identity, lost := s.member.identity()
		if lost || s.lostPolled { // the new owner processes those records again
			return ErrFenced
		}
		var response wire.Positions
		request := &wire.TxnCommit{Transaction: id, Offsets: wire.GroupOffsets{Member: identity, Positions: positionsOf(cursors)}}
		if err := s.member.coordinator.call(ctx, wire.KindTxnCommit, request, &response); err != nil {
			return err
		}
		return applyPositions(cursors, &response, func(c *cursor, _ int64) { c.committed = -1 })
	})
}

func (s *Consumer) endTransaction(rewind bool) {
	s.lostPolled, s.ending, s.polled = false, nil, pollSpan{}
	for _, c := range s.cursors {
		if c.polled && rewind {
			c.moveTo(c.firstPolled)
			c.feed = nil
			s.inbox.invalidate()
		}
		c.polled = false
	}
}

func (c *Config) isolation() uint8 {
	if c.ReadUncommitted {
		return 0
	}
	return wire.ReadCommitted
}

// aborted reports whether a batch of the current section belongs to an aborted transaction. A marker ends that transaction.
func (d *decoder) aborted(batch record.Batch) bool {
	at := slices.IndexFunc(d.section.Aborted, func(a wire.Aborted) bool {
		return batch.Transactional() && a.ProducerID == batch.ProducerID() && a.FirstOffset <= batch.LastOffset()
	})
	if at >= 0 && batch.Control() {
		d.section.Aborted = slices.Delete(d.section.Aborted, at, at+1)
	}
	return at >= 0
}
