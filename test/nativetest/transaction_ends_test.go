package nativetest

import (
	"context"
	"testing"
	"time"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/server/servertest"
)

func TestTransactionEnds(t *testing.T) {
	t.Parallel()
	run(t, quickGroups(),
		abortDiscardsUnsentRecords,
		closeDiscardsUnsentRecords,
		transactionCommitsSeek,
		commitNamesDeletedInput,
		unrelatedAbortSparesCommit,
		pooledProducersServeSeveralConsumers,
		commitSeesAbortOfAwaitedTransaction,
	)
}

// An abort must discard the records that cannot be sent, and not wait for their delivery timeout.
func abortDiscardsUnsentRecords(f *fixture) {
	f.create(1)
	p := f.stuckProducer()
	result := make(chan error, 1)
	f.check(p.ProduceAsync(f.ctx, f.numbered(1), func(_ client.Result, err error) { result <- err }))
	f.check(p.AbortTransaction(f.ctx))
	f.wantErr(f.receive(result), client.ErrTransactionState)
	f.heal()
	f.send(p, 2, 3)
	f.check(p.CommitTransaction(f.ctx))
	f.wantLog(2)
}

// stuckProducer has a record that it retries for longer than a test may take.
func (f *fixture) stuckProducer() *client.Producer {
	p := f.producer(client.ProducerConfig{TransactionalID: f.name, DeliveryTimeout: time.Hour})
	rejected := f.rejectRequests(wire.KindProduce, wire.CodeNotLeader)
	f.send(p, 0, 1)
	f.await("the rejection", func() bool { return rejected.Load() > 0 })
	return p
}

// Close aborts the transaction, so it must not wait for its records either, also after a commit has given up on them.
func closeDiscardsUnsentRecords(f *fixture) {
	f.create(1)
	p := f.stuckProducer()
	f.wantErr(p.CommitTransaction(f.within(time.Millisecond)), context.DeadlineExceeded)
	f.check(p.Close(f.ctx))
}

func TestIdleTransactionalID(t *testing.T) {
	t.Parallel()
	run(t, servertest.Options{Settings: map[string]string{"transactional.id.expiration.ms": "1000"}},
		idleProducerRecovers,
		idleProducerCloses,
		idleProducerStaysReplaced,
	)
}

// expiredProducer has committed record 0, and the broker has since forgotten its ID.
func (f *fixture) expiredProducer() *client.Producer {
	f.create(1)
	p, admin := f.transactional(), f.admin()
	f.send(p, 0, 1)
	f.check(p.CommitTransaction(f.ctx))
	f.await("the expiry", func() bool {
		listed, err := admin.ListTransactions(f.ctx, nil, nil)
		_, known := listed[f.name]
		return err == nil && !known
	})
	return p
}

// A producer whose ID has expired while it was idle must be usable again after an abort.
func idleProducerRecovers(f *fixture) {
	p := f.expiredProducer()
	f.send(p, 1, 2)
	for err := p.CommitTransaction(f.ctx); err != nil; err = p.CommitTransaction(f.ctx) { // the ID may expire again
		f.wantErr(err, client.ErrProducerFenced)
		f.check(p.AbortTransaction(f.ctx))
		f.send(p, 1, 2)
	}
	f.wantLog(0, 1)
}

func idleProducerCloses(f *fixture) {
	f.check(f.expiredProducer().Close(f.ctx))
}

// A producer must not take its expired ID back from a successor.
func idleProducerStaysReplaced(f *fixture) {
	old := f.expiredProducer()
	var p *client.Producer
	f.await("an open transaction, which keeps the ID from expiring", func() bool {
		p = f.transactional()
		_, err := p.Produce(f.ctx, f.numbered(1))
		return err == nil
	})
	f.wantErr(old.AbortTransaction(f.ctx), client.ErrProducerFenced)
	f.check(p.CommitTransaction(f.ctx))
	f.wantLog(0, 1)
}

// A position that Seek has set must be committed with the transaction, although nothing was read there yet.
func transactionCommitsSeek(f *fixture) {
	f.create(1)
	f.store(0, 0, 10)
	p, c := f.transactional(), f.member(client.ConsumerConfig{ManualCommit: true, MaxPollRecords: 1})
	f.wantNext(c, 0)
	f.check(p.CommitTransaction(f.ctx, c))
	f.check(c.Seek(f.ctx, f.partition(0), client.AtOffset(7)))
	f.check(p.AbortTransaction(f.ctx, c)) // keeps the position, because nothing was read there
	f.check(p.CommitTransaction(f.ctx, c))
	f.wantCommitted(7)
}

// A commit whose input topic is deleted must end at once, and not retry until its timeout.
func commitNamesDeletedInput(f *fixture) {
	f.create(1)
	f.store(0, 0, 1)
	p, c := f.transactional(), f.member(client.ConsumerConfig{ManualCommit: true})
	f.wantNext(c, 0)
	f.deleteTopic()
	err := p.CommitTransaction(f.ctx, c)
	f.wantErr(err, client.ErrUnknownTopic)
	f.wantErr(err, client.ErrFenced)
	f.check(p.AbortTransaction(f.ctx, c))
	f.check(p.CommitTransaction(f.ctx, c))
}

// A transaction that filters out all of its input must commit, whatever another part of the program has aborted.
func unrelatedAbortSparesCommit(f *fixture) {
	audit := f.sibling("-audit").another(client.Config{})
	audit.create(1)
	unrelated := audit.transactional()
	f.create(1)
	f.store(0, 0, 1)
	p, c := f.transactional(), f.member(client.ConsumerConfig{ManualCommit: true})
	f.wantNext(c, 0)
	audit.send(unrelated, 0, 1)
	f.check(unrelated.AbortTransaction(f.ctx))
	f.check(p.CommitTransaction(f.ctx, c))
	f.wantCommitted(1)
}

// pool has two consumers in different groups, each of which has been used with both producers and has polled record 0.
type pool struct {
	producers [2]*client.Producer
	consumers [2]*client.Consumer
}

// pool gives pending input to so many of the consumers, and output to both producers.
func (f *fixture) pool(polling int) (p pool) {
	f.create(1)
	f.store(0, 0, 1)
	out := f.sibling("-out")
	out.create(1)
	for i, suffix := range []string{"-a", "-b"} {
		p.producers[i] = f.sibling(suffix).transactional()
		p.consumers[i] = f.sibling(suffix).member(client.ConsumerConfig{Topics: []string{f.name}, ManualCommit: true})
	}
	for _, producer := range p.producers {
		f.check(producer.CommitTransaction(f.ctx, p.consumers[:]...))
	}
	for _, consumer := range p.consumers[:polling] {
		f.wantNext(consumer, 0)
	}
	for i, producer := range p.producers {
		out.send(producer, i, i+1)
	}
	return p
}

// Consumers that share a pool of producers must commit although the other producers have open transactions.
func pooledProducersServeSeveralConsumers(f *fixture) {
	p := f.pool(2)
	first := inBackground(func() error { return p.producers[0].CommitTransaction(f.ctx, p.consumers[0]) })
	f.check(p.producers[1].CommitTransaction(f.ctx, p.consumers[1]))
	f.check(f.receive(first))
}

// A commit must not pass a transaction that may hold its output, and that is aborted while the commit waits.
func commitSeesAbortOfAwaitedTransaction(f *fixture) {
	p := f.pool(1)
	first := inBackground(func() error { return p.producers[0].CommitTransaction(f.ctx, p.consumers[0]) })
	f.await("the commit", func() bool {
		return p.producers[0].ProduceAsync(f.ctx, f.sibling("-out").numbered(2), nil) != nil
	})
	f.check(p.producers[1].AbortTransaction(f.ctx))
	f.wantErr(f.receive(first), client.ErrTransactionState)
}
