package broker

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/internal/salvage"
	"ringlog/internal/txn"
	"ringlog/meta"
	"ringlog/replica"
)

// lostMarkerPause is the time between attempts to set aside one transaction.
const lostMarkerPause = 10 * time.Second

// lostMarkers aborts the transactions whose lost markers block their producers, after setting their records aside.
type lostMarkers struct {
	mu sync.Mutex
	// running has the transactions in progress, and says whether an attempt has failed.
	running map[lostTransaction]bool
	stopped bool
}

// lostTransaction has the first offset, so that a failure says nothing about the producer's next transaction.
type lostTransaction struct {
	txn.Claim
	first int64
}

// stop lets no further work begin.
func (l *lostMarkers) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
}

// failed reports whether a transaction cannot be set aside, so that it hangs although a coordinator claims it.
func (l *lostMarkers) failed(o txn.Open) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running[lostTransaction{o.Claim(), o.FirstOffset}]
}

// txnHistory converts element i of a coordinator's priors, which may be nil.
func txnHistory(epoch int16, priors []txn.Prior, i int) *engine.TxnHistory {
	h := &engine.TxnHistory{Epoch: epoch}
	if i < len(priors) {
		h.Prior, h.Unsure = priors[i].Serial, priors[i].Unsure
	}
	return h
}

// replaceLostMarker works in the background, because the copy can outlast a request. The coordinator retries its marker meanwhile.
func (b *Broker) replaceLostMarker(claim txn.Claim, lost *replica.LostMarkerError) {
	l, key := &b.txns.lost, lostTransaction{claim, lost.First}
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, running := l.running[key]; running || l.stopped {
		return
	}
	if l.running == nil {
		l.running = map[lostTransaction]bool{}
	}
	l.running[key] = false
	b.txns.running.Go(func() {
		for ; b.closing.Err() == nil; node.Sleep(b.closing, lostMarkerPause) {
			err := b.abortLost(b.closing, claim, lost)
			if err == nil || b.closing.Err() != nil {
				break
			}
			b.log.Error("cannot set aside a transaction that has lost its marker; its producer waits", "topic", claim.Topic, "partition", claim.Number,
				"producer_id", claim.ProducerID, "error", err, "remedy", "repair corrupt ranges, free disk space, raise ringlog.salvage.max.bytes, or run ringlog txn hanging --abort")
			l.mu.Lock()
			l.running[key] = true
			l.mu.Unlock()
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.running, key)
	})
}

// abortLost fails only if the records cannot be set aside. After any other failure, the coordinator's next marker starts over.
func (b *Broker) abortLost(ctx context.Context, claim txn.Claim, lost *replica.LostMarkerError) error {
	t, err := b.findOpenTransaction(ctx, claim, lost.First)
	if err != nil || b.confirmLeader(ctx, t.topic.Topic, claim.Number) != nil { // a deposed leader lacks its successor's markers
		return nil
	}
	// An unclean election accepts the loss of later offsets only, not of these records.
	if err := b.setTransactionAside(ctx, t, salvage.Request{Accepted: lost.Unsure, CanWait: true}); err != nil {
		return err
	}
	marker := txn.Marker{Producer: txn.Producer{ID: t.ID, Epoch: lost.ProducerEpoch}, Serial: t.MarkerSerial}
	unchanged := engine.Append{Verified: true, IdleSince: t.TransactionEnd, CheckEpoch: true, Epoch: lost.LeaderEpoch}
	if _, err := AwaitGroup[*group.TransactionEnded](ctx, b.appendMarker(claim.Partition, marker, unchanged)); err == nil {
		b.log.Warn("a transaction whose marker may be lost was set aside and aborted", "topic", claim.Topic, "partition", claim.Number, "producer_id", t.ID, "from", lost.First)
	}
	return nil
}

// openTransaction is one in a log that this broker leads.
type openTransaction struct {
	ActiveProducer
	topic     *Topic
	partition int32
	log       *engine.Log
}

func (b *Broker) findOpenTransaction(ctx context.Context, claim txn.Claim, first int64) (t openTransaction, err error) {
	if t.topic, err = b.Topic([]byte(claim.Topic)); err != nil {
		return t, err
	}
	if t.log, err = b.leaderLog(t.topic, claim.Number, LeaderEpochAny); err != nil {
		return t, err
	}
	producers, err := b.localProducers(ctx, t.topic, claim.Number)
	at := slices.IndexFunc(producers, func(p ActiveProducer) bool {
		return p.ID == claim.ProducerID && p.InTransaction && p.TransactionStart == first
	})
	end := t.log.Frontiers().Next
	if err != nil || at < 0 || producers[at].TransactionEnd > end { // its last batch is not readable yet
		return t, cmp.Or(err, errNotHanging)
	}
	t.ActiveProducer, t.partition = producers[at], claim.Number
	t.TransactionEnd = cmp.Or(t.TransactionEnd, end)
	return t, nil
}

// setTransactionAside copies the records to salvage, because compaction deletes them after an abort. It adds their
// place to request.
func (b *Broker) setTransactionAside(ctx context.Context, t openTransaction, request salvage.Request) error {
	request.Topic, request.TopicID, request.Partition = t.topic.Name, t.topic.ID, t.partition
	request.Log, request.From = meta.LogID(t.log.ID()), t.TransactionStart
	return b.repair.Salvage.SetTransactionAside(ctx, t.log, request, t.TransactionEnd, t.ID)
}

// setHangingAside precedes an operator's abort.
func (b *Broker) setHangingAside(ctx context.Context, o txn.Open) error {
	if !b.Image().Finalized(meta.FeatureLostMarkers) {
		return nil
	}
	t, err := b.findOpenTransaction(ctx, o.Claim(), o.FirstOffset)
	if err != nil {
		return err
	}
	return b.setTransactionAside(ctx, t, salvage.Request{Accepted: true})
}
