package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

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

	errNotTransactional = fmt.Errorf("%w: a transaction needs a TransactionalID, and consumers with Group and ManualCommit", ErrInvalidRequest)

	errEnding = fmt.Errorf("%w: CommitTransaction or AbortTransaction has to succeed first", ErrTransactionState)

	errDiscarded = fmt.Errorf("%w: the record's transaction is being aborted", ErrTransactionState)
)

type outcomeState uint32

const (
	outcomeOpen outcomeState = iota
	outcomeCommitted
	outcomeAborted
	outcomeUnknown // the producer was closed before it found out
)

// outcome tells consumers how a transaction has ended, also if the call that ended it did not name them.
type outcome struct {
	sealed   tick // when the first call began to end the transaction
	producer context.Context
	known    atomic.Uint32
}

func (o *outcome) state() outcomeState {
	closed := o.producer.Err() != nil
	if state := outcomeState(o.known.Load()); state != outcomeOpen || !closed {
		return state
	}
	return outcomeUnknown
}

// transaction is the transactional state of a Producer.
type transaction struct {
	coordinator *coordinator // nil if the producer is not transactional
	ledger      *ledger      // likewise
	init        wire.InitProducer

	endLock    waitLock // serializes commit and abort, and guards the next four fields
	hasOffsets bool
	commitSent bool
	abortSent  bool
	outcome    *outcome // set from the first attempt to end the transaction

	// Guarded by Producer.mu.
	used       bool  // it has records
	ending     bool  // it takes no more records
	discarding bool  // it sends no more records
	failed     error // first failure of a record
}

// initID obtains the producer's ID. With a transactional ID, that fences earlier producers.
func (p *Producer) initID(ctx context.Context) (err error) {
	c, id := p.client, p.config.TransactionalID
	if id == "" {
		p.id, err = c.newProducerID(ctx)
		return err
	}
	p.txn.coordinator = &coordinator{client: c, conns: c.conns, group: id, keyType: wire.TransactionCoordinator}
	p.txn.endLock = newWaitLock()
	p.txn.init = wire.InitProducer{TransactionalID: id, TimeoutMillis: int32(p.config.TransactionTimeout.Milliseconds())}
	return p.nextTransaction(ctx, wire.KindInitProducer, &p.txn.init, outcomeOpen)
}

// awakenCoordinator is for records that keep failing. A cluster that came back empty has no coordinator until a client
// asks for one, and only a coordinator can reject the records for good.
func (p *Producer) awakenCoordinator() {
	ctx, cancel := context.WithTimeout(p.ctx, p.client.config.BrokerTimeout)
	defer cancel()
	request := &wire.FindCoordinator{Type: wire.TransactionCoordinator, Key: p.config.TransactionalID}
	_ = p.client.metadata.callAny(ctx, p.client.conns, wire.KindFindCoordinator, request, new(wire.Broker)) // it is repeated while they fail
}

// openLedger starts the ledger of a transactional producer. REQUIRES: p.ctx is set.
func (p *Producer) openLedger() {
	if p.txn.coordinator != nil {
		p.txn.ledger = ledgers.add(p.client, p.config.TransactionalID)
		context.AfterFunc(p.ctx, func() { ledgers.close(p.txn.ledger) })
	}
}

// nextTransaction sends a request that returns a new epoch, and starts over under it. Its success means that the
// transaction before has ended that way. REQUIRES: nothing is buffered.
func (p *Producer) nextTransaction(ctx context.Context, kind wire.Kind, request wire.Message, ended outcomeState) error {
	t := &p.txn
	var next wire.Producer
	if err := p.client.retry(ctx, func(ctx context.Context) error { return t.coordinator.call(ctx, kind, request, &next) }); err != nil {
		return err
	}
	p.startTransaction(next, ended)
	return nil
}

func (p *Producer) startTransaction(next wire.Producer, ended outcomeState) {
	t := &p.txn
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.outcome != nil {
		if ended == outcomeCommitted {
			ledgers.noteCommit(t.ledger)
		}
		if t.used || t.failed != nil || !p.closed { // Close also aborts when nothing was begun
			t.ledger.noteEnd(ended == outcomeCommitted)
		}
		t.outcome.known.Store(uint32(ended))
		t.outcome = nil
	}
	p.id, p.epoch, t.failed, p.unreported = next.ID, next.Epoch, nil, nil
	t.used, t.ending, t.discarding, t.hasOffsets, t.commitSent, t.abortSent = false, false, false, false, false, false
	for _, topic := range p.topics {
		for _, part := range topic.partitions {
			part.producerID, part.epoch, part.sequence, part.pipelined = next.ID, next.Epoch, 0, false
		}
	}
}

// endTransaction seals the transaction and calls end, after which the consumers follow the outcome.
func (p *Producer) endTransaction(ctx context.Context, consumers []*Consumer, aborting bool, end func(wire.Transaction) error) error {
	if p.runner.isCaller() {
		return errWaitInCallback
	}
	t := &p.txn
	if t.coordinator == nil {
		return errNotTransactional
	}
	if slices.ContainsFunc(consumers, func(s *Consumer) bool { return s == nil || s.member == nil || !s.config.ManualCommit }) {
		for _, s := range consumers { // their own commits must not pass this producer's output
			if s != nil {
				_ = s.join(ctx, t.ledger, nil, aborting)
			}
		}
		return errNotTransactional
	}
	if err := t.endLock.acquire(ctx); err != nil {
		return err
	}
	defer t.endLock.release()
	id, err := p.seal(ctx, consumers, aborting)
	if err != nil {
		return err
	}
	err = end(id)
	for _, s := range consumers {
		if s.state.acquire(ctx) == nil { // otherwise its Poll does it
			_ = s.followTransaction()
			s.state.release()
		}
	}
	return err
}

// seal stops new records and waits for the results of the buffered ones. After it, the transaction no longer changes.
func (p *Producer) seal(ctx context.Context, consumers []*Consumer, aborting bool) (_ wire.Transaction, err error) {
	if p.txn.outcome == nil {
		p.txn.outcome = &outcome{producer: p.ctx, sealed: logicalClock.Add(1)}
	}
	for _, s := range consumers {
		err = cmp.Or(err, s.join(ctx, p.txn.ledger, p.txn.outcome, aborting))
	}
	p.mu.Lock()
	p.txn.ending = true
	if aborting {
		p.discardBuffered()
	}
	id := wire.Transaction{TransactionalID: p.config.TransactionalID, Producer: wire.Producer{ID: p.id, Epoch: p.epoch}}
	p.mu.Unlock()
	p.flushTransaction(ctx)
	if err == nil && ctx.Err() != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		return id, withLastError(context.Cause(ctx), p.lastError())
	}
	return id, cmp.Or(err, context.Cause(p.ctx))
}

// CommitTransaction atomically commits the records produced since the last commit or abort and the positions of the
// given consumers. The next record begins a new transaction. After an error, call AbortTransaction.
//
// It returns ErrTransactionState if output for the consumers' records was aborted and has not been repeated. Passing
// them to AbortTransaction then rewinds them. It also does if the transaction may hold output for the uncommitted
// records of a consumer that was closed or replaced, which the group will read again.
func (p *Producer) CommitTransaction(ctx context.Context, consumers ...*Consumer) error {
	return p.endTransaction(ctx, consumers, false, func(id wire.Transaction) error {
		t := &p.txn
		switch {
		case t.abortSent:
			return fmt.Errorf("%w: it is being aborted", ErrTransactionState)
		case t.failed != nil:
			return t.failed
		case !t.commitSent:
			if err := p.checkOutputExists(); err != nil {
				return err
			}
			if err := ledgers.checkOutput(t.ledger, consumers); err != nil {
				return err
			}
		}
		if len(consumers) > 0 {
			t.ledger.noteSealed()
		}
		for i := 0; i < len(consumers) && !t.commitSent; i++ {
			sent, err := consumers[i].sendOffsets(ctx, id, t.ledger)
			t.hasOffsets = t.hasOffsets || sent
			if err != nil {
				return err
			}
		}
		if !t.used && !t.hasOffsets { // the coordinator can only abort an empty transaction
			return p.sendAbort(ctx, id, outcomeCommitted)
		}
		t.commitSent = true
		return p.nextTransaction(ctx, wire.KindEndTxn, &wire.EndTxn{Transaction: id, Commit: 1}, outcomeCommitted)
	})
}

// checkOutputExists fails a transaction that has lost records with their topic, which the coordinator would commit.
func (p *Producer) checkOutputExists() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.syncMetadata()
	for _, t := range p.topics {
		if t.deleted && t.hasSequenced() && !p.view.isDenied(t.Name) {
			return fmt.Errorf("%w: cannot commit records whose topic was deleted: %w: %s", ErrTransactionState, ErrUnknownTopic, t.Name)
		}
	}
	return nil
}

// hasSequenced reports whether a transactional producer has sent records to the topic in its open transaction.
func (t *topicState) hasSequenced() bool {
	return slices.ContainsFunc(t.partitions, func(part *partition) bool { return part.sequence != 0 })
}

// AbortTransaction discards the transaction and rewinds the given consumers to where it began. It may be repeated
// after an error. The producer can be used again after nil or ErrAlreadyCommitted. Records that were still buffered
// are not sent, and their callbacks get ErrTransactionState.
func (p *Producer) AbortTransaction(ctx context.Context, consumers ...*Consumer) error {
	return p.endTransaction(ctx, consumers, true, func(id wire.Transaction) error {
		t := &p.txn
		t.abortSent = true
		err := p.sendAbort(ctx, id, outcomeAborted)
		if t.commitSent && errors.Is(err, ErrTransactionState) {
			return cmp.Or(p.nextTransaction(ctx, wire.KindEndTxn, &wire.EndTxn{Transaction: id, Commit: 1}, outcomeCommitted), ErrAlreadyCommitted)
		}
		return err
	})
}

// sendAbort aborts the transaction at its coordinator. If that does not know the transactional ID, which has expired or
// was lost with the cluster, no other producer has the ID and nothing is left to abort. Only a commit that was sent
// may then have taken effect.
func (p *Producer) sendAbort(ctx context.Context, id wire.Transaction, ended outcomeState) error {
	err := p.nextTransaction(ctx, wire.KindEndTxn, &wire.EndTxn{Transaction: id}, ended)
	if p.txn.commitSent || !errors.Is(err, ErrProducerFenced) || !strings.HasSuffix(err.Error(), wire.UnknownTransactionalID) {
		return err
	}
	if isClosed(p.drained) { // a producer that is closing needs no new ID
		p.startTransaction(id.Producer, ended)
		return nil
	}
	return p.nextTransaction(ctx, wire.KindInitProducer, &p.txn.init, ended)
}

// discardBuffered fails the records of a transaction that will be aborted. Those of a partition that is waiting for
// responses follow when these have arrived. REQUIRES: p.mu.
func (p *Producer) discardBuffered() {
	p.txn.discarding = true
	for _, topic := range p.topics {
		for _, part := range topic.partitions {
			part.discard()
		}
	}
}

// discardOnClose leaves the records only to a commit that is waiting for them. REQUIRES: p.mu.
func (p *Producer) discardOnClose() {
	if p.txn.coordinator != nil && p.txn.endLock.tryAcquire() {
		defer p.txn.endLock.release()
		p.discardBuffered()
	}
}

func (p *partition) discard() {
	if p.inFlight > 0 {
		return
	}
	for _, b := range p.queue {
		b.unwatched = b.unwatched && b.done // Flush and Close do not report what the application has given up
	}
	p.failAll(errDiscarded)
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
