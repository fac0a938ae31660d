package nativetest

import (
	"context"
	"testing"
	"time"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
)

func TestTransactions(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(),
		lostEndResponseIsRepeated,
		emptyTransactionsEnd,
		failedCommitDoesNotLeak,
		expiredRecordFailsCommit,
		delayedBatchMissesNextTransaction,
		replacedProducerCannotCommit,
		timedOutTransactionRecovers,
		sequenceErrorFailsTransaction,
		closeInterruptsCommit,
		transactionOutlivesOutputTopic,
	)
}

// A commit or an abort whose response is lost must be repeated, and the next transaction must be separate.
func lostEndResponseIsRepeated(f *fixture) {
	f.create(1)
	p := f.transactional()
	for n, end := range []func(context.Context, ...*client.Consumer) error{p.CommitTransaction, p.AbortTransaction, p.CommitTransaction} {
		f.send(p, n, n+1)
		f.loseResponses(wire.KindEndTxn, 2)
		f.check(end(f.ctx))
	}
	f.wantLog(0, 2)
}

// Transactions without records must end cleanly, also when a response is lost or the group never gave a partition.
func emptyTransactionsEnd(f *fixture) {
	f.create(1)
	p, c := f.transactional(), f.member(client.ConsumerConfig{ManualCommit: true})
	for _, end := range []func(context.Context, ...*client.Consumer) error{p.CommitTransaction, p.AbortTransaction, p.CommitTransaction} {
		f.loseResponses(wire.KindEndTxn, 1)
		f.check(end(f.ctx, c))
	}
	f.send(p, 0, 1)
	f.check(p.CommitTransaction(f.ctx))
	f.wantLog(0)
}

// The records of a commit that never got a clear response must not be committed by the next transaction.
func failedCommitDoesNotLeak(f *fixture) {
	f.create(1)
	p := f.transactional()
	f.send(p, 0, 1)
	f.rejectRequests(wire.KindEndTxn, wire.CodeUnknown)
	f.check(p.Flush(f.ctx))
	f.wantErr(p.CommitTransaction(f.within(200*time.Millisecond)), context.DeadlineExceeded)
	f.heal()
	f.wantErr(p.ProduceAsync(f.ctx, f.numbered(1), nil), client.ErrTransactionState)
	f.check(p.AbortTransaction(f.ctx))
	f.send(p, 2, 3)
	f.check(p.CommitTransaction(f.ctx))
	f.wantLog(2)
}

// A record that timed out before reaching any broker must fail the commit.
func expiredRecordFailsCommit(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{TransactionalID: f.name, DeliveryTimeout: 200 * time.Millisecond})
	f.rejectRequests(wire.KindProduce, wire.CodeNotLeader)
	f.check(p.ProduceAsync(f.ctx, f.numbered(0), func(client.Result, error) {}))
	f.wantErr(p.CommitTransaction(f.ctx), client.ErrTimeout)
	f.check(p.AbortTransaction(f.ctx))
}

// A batch that arrives after its transaction was aborted must not join the next one.
func delayedBatchMissesNextTransaction(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{TransactionalID: f.name, DeliveryTimeout: 200 * time.Millisecond})
	delayed := make(chan []byte, 100)
	f.setRule(func(p *frame) bool {
		if p.Kind == wire.KindProduce {
			delayed <- p.bytes
		}
		return p.Kind != wire.KindProduce
	})
	f.await("a batch on its way", func() bool {
		f.send(p, 0, 1)
		f.wantErr(p.Flush(f.ctx), client.ErrTimeout)
		f.check(p.AbortTransaction(f.ctx))
		return len(delayed) > 0
	})
	f.replay(<-delayed)
	f.check(p.CommitTransaction(f.ctx))
	f.wantLog()
}

// A replaced producer must not report a commit, and its successor must start although a transaction is open.
func replacedProducerCannotCommit(f *fixture) {
	f.create(1)
	old := f.transactional()
	f.send(old, 0, 1)
	f.check(old.Flush(f.ctx))
	f.loseResponses(wire.KindInitProducer, 1)
	successor := f.transactional()
	f.send(successor, 1, 2)
	f.check(successor.Flush(f.ctx))
	f.wantErr(old.CommitTransaction(f.ctx), client.ErrProducerFenced)
	f.wantErr(old.AbortTransaction(f.ctx), client.ErrProducerFenced)
	f.wantErr(old.Close(f.ctx), client.ErrProducerFenced)
	f.check(successor.CommitTransaction(f.ctx))
	f.wantLog(1)
}

// After the broker has aborted a slow transaction, its commit must fail, and an abort must make the producer usable.
func timedOutTransactionRecovers(f *fixture) {
	f.create(1)
	p := f.producer(client.ProducerConfig{TransactionalID: f.name, TransactionTimeout: 2 * time.Second})
	f.send(p, 0, 1)
	f.check(p.Flush(f.ctx))
	f.await("the broker's abort", func() bool {
		stable, err := f.StableOffsets(f.ctx, f.name)
		return err == nil && stable[0] > 0
	})
	f.wantErr(p.CommitTransaction(f.ctx), client.ErrProducerFenced)
	f.check(p.AbortTransaction(f.ctx))
	f.await("a commit in time", func() bool {
		f.send(p, 1, 2)
		err := p.CommitTransaction(f.ctx)
		if err != nil {
			f.check(p.AbortTransaction(f.ctx))
		}
		return err == nil
	})
	f.wantLog(1)
}

// A sequence error inside a transaction must fail it, and not restart it without its first records.
func sequenceErrorFailsTransaction(f *fixture) {
	f.create(1)
	p := f.transactional()
	f.send(p, 0, 1)
	f.check(p.Flush(f.ctx))
	f.rejectRequests(wire.KindProduce, wire.CodeOutOfOrderSequence)
	f.send(p, 1, 2)
	f.wantErr(p.CommitTransaction(f.ctx), wire.CodeOutOfOrderSequence)
	f.heal()
	f.check(p.AbortTransaction(f.ctx))
	f.send(p, 2, 3)
	f.check(p.CommitTransaction(f.ctx))
	f.wantLog(2)
}

// Close must keep its deadline while another goroutine waits in a commit.
func closeInterruptsCommit(f *fixture) {
	f = f.another(client.Config{RetryTimeout: time.Hour})
	f.create(1)
	p := f.transactional()
	f.send(p, 0, 1)
	held, release := f.holdResponses(wire.KindEndTxn)
	defer release()
	inBackground(func() error { return p.CommitTransaction(context.Background()) })
	f.await("the commit", func() bool { return held.Load() == 1 })
	f.wantErr(f.receive(inBackground(func() error { return p.Close(f.within(100 * time.Millisecond)) })), context.DeadlineExceeded)
}

// A transaction must end, and the producer go on, when one of its output topics is deleted and created again.
func transactionOutlivesOutputTopic(f *fixture) {
	f.create(1)
	p := f.transactional()
	f.send(p, 0, 1)
	f.check(p.Flush(f.ctx))
	f.deleteTopic()
	f.create(1)
	f.send(p, 1, 2)
	f.check(p.AbortTransaction(f.ctx))
	f.send(p, 2, 3)
	f.check(p.CommitTransaction(f.ctx))
	f.wantLog(2)
}

func TestTransactionalOffsets(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(),
		abortFindsUnnoticedCommit,
		closeAcceptsUnnoticedCommit,
		offsetsFollowCoordinator,
		rewindSurvivesReconnect,
		rebalanceFailsOpenTransaction,
	)
}

// An abort after a commit that took effect unnoticed must say so, and must not rewind the consumer.
func abortFindsUnnoticedCommit(f *fixture) {
	p, c := commitUnnoticed(f)
	f.wantErr(p.AbortTransaction(f.ctx, c), client.ErrAlreadyCommitted)
	f.wantNext(c, 1)
	f.wantCommitted(1)
}

// For Close, such a commit is a success.
func closeAcceptsUnnoticedCommit(f *fixture) {
	p, c := commitUnnoticed(f)
	f.check(p.Close(f.ctx))
	f.wantNext(c, 1)
	f.wantCommitted(1)
}

// commitUnnoticed commits the first of two records, and cancels the call before the response arrives.
func commitUnnoticed(f *fixture) (*client.Producer, *client.Consumer) {
	f.create(1)
	f.store(0, 0, 2)
	p, c := f.transactional(), f.member(client.ConsumerConfig{ManualCommit: true, MaxPollRecords: 1})
	f.wantNext(c, 0)
	held, release := f.holdResponses(wire.KindEndTxn)
	defer release()
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	commit := inBackground(func() error { return p.CommitTransaction(ctx, c) })
	f.await("the commit", func() bool { return held.Load() == 1 })
	cancel()
	f.wantErr(f.receive(commit), context.Canceled)
	return p, c
}

// A coordinator that moves while offsets are added to a transaction must be found again.
func offsetsFollowCoordinator(f *fixture) {
	f.create(1)
	f.store(0, 0, 3)
	p, c := f.transactional(), f.member(client.ConsumerConfig{ManualCommit: true})
	f.wantNext(c, 0, 1, 2)
	rejected := f.rejectRequests(wire.KindTxnCommit, wire.CodeNotCoordinator)
	commit := inBackground(func() error { return p.CommitTransaction(f.ctx, c) })
	f.await("retries", func() bool { return rejected.Load() > 3 })
	f.loseResponses(wire.KindTxnCommit, 1)
	f.check(f.receive(commit))
	f.wantCommitted(3)
}

// The rewind of an abort must hold while the consumer is reconnecting and checking its position.
func rewindSurvivesReconnect(f *fixture) {
	f.create(1)
	f.store(0, 0, 4)
	p, c := f.transactional(), f.member(client.ConsumerConfig{ManualCommit: true})
	f.wantNext(c, 0, 1, 2, 3)
	held, release := f.holdResponses(wire.KindEpochEnd)
	defer release()
	f.cutAll()
	f.await("the check", func() bool { return len(f.pollBriefly(c)) == 0 && held.Load() > 0 })
	f.check(p.AbortTransaction(f.ctx, c))
	release()
	f.wantNext(c, 0, 1, 2, 3)
}

// A transaction that has read a partition which then moved to another member must not commit.
func rebalanceFailsOpenTransaction(f *fixture) {
	f.create(2)
	f.store(0, 0, 1)
	f.store(1, 1, 2)
	p, c := f.transactional(), f.member(client.ConsumerConfig{ManualCommit: true})
	f.read(c, 2)
	f.awaitShares(1, c, f.member(client.ConsumerConfig{ManualCommit: true}))
	f.wantErr(p.CommitTransaction(f.ctx, c), client.ErrFenced)
	f.check(p.AbortTransaction(f.ctx, c))
	f.wantNext(c, int(c.Assignment()[0].Partition))
}
