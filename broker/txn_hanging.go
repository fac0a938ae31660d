package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/internal/base/features"
	"ringlog/internal/cluster/rpc"
	"ringlog/internal/txn"
	"ringlog/meta"
)

// hangingInterval is how often the partitions that this broker leads are observed, and hangingCheckTimeout bounds the
// checks that follow from that.
const hangingInterval, hangingCheckTimeout = time.Second, time.Minute

var errNotHanging = fmt.Errorf("%w: the transaction is not hanging", txn.ErrInvalidState)

// hangingWatch finds the transactions that block consumers for good, as after an unclean election or an accepted loss.
type hangingWatch struct {
	broker *Broker
	claims rpc.Stub[claimsRequest, []txn.Claim]
	found  atomic.Pointer[[]txn.Open]
	// unchecked says that the last round could not judge some transaction.
	unchecked atomic.Bool
}

// claimsRequest goes to the leader of some partitions of the transaction state topic.
type claimsRequest struct {
	Partitions  []int32
	ProducerIDs []int64 // sorted
}

func (w *hangingWatch) init(b *Broker) {
	w.broker, w.claims = b, rpc.Handle(b.Peers(), rpc.TxnClaims, w.serveClaims)
	w.found.Store(new([]txn.Open))
}

func (w *hangingWatch) run() {
	b, suspects, began := w.broker, txn.Suspects{}, time.Now()
	for node.Sleep(b.closing, hangingInterval); b.closing.Err() == nil; node.Sleep(b.closing, hangingInterval) {
		ctx, cancel := context.WithTimeout(b.closing, hangingCheckTimeout)
		open, all := map[txn.Partition][]txn.Open{}, []txn.Open(nil)
		due := suspects.Observe(time.Since(began), w.observe())
		for _, p := range due {
			if listed, err := w.listOpen(ctx, p); err == nil { // otherwise it stays due
				open[p], all = listed, append(all, listed...)
			}
		}
		claimed, err := w.askCoordinators(ctx, all)
		if w.unchecked.Store(err != nil || len(open) < len(due)); err == nil {
			for p, listed := range open {
				suspects.Judge(time.Since(began), p, listed, claimed)
			}
		}
		cancel()
		w.found.Store(new(suspects.Hanging()))
	}
}

// observe leaves out mirrored partitions, whose transactions are the source's. The log of the offsets topic does not show
// whether it has any.
func (w *hangingWatch) observe() map[txn.Partition]txn.Progress {
	b, partitions, epochs := w.broker, map[txn.Partition]txn.Progress{}, int64(0)
	states, used := b.Image().Topic(meta.TransactionsTopic)
	for i := 0; used && i < len(states.Partitions); i++ {
		epochs += int64(states.Partitions[i].LeaderEpoch)
	}
	for topic := range b.Topics() {
		for i := 0; i < len(topic.logs()) && !topic.ReadOnly(); i++ {
			log, p := topic.logs()[i].Log, &topic.Partitions[i]
			name, progress := txn.Partition{Topic: topic.Name, Number: p.ID}, txn.Progress{LeaderEpochs: epochs + int64(p.LeaderEpoch)}
			switch {
			case log == nil || p.Leader != b.options.NodeID:
			case topic.Name == meta.OffsetsTopic && used:
				partitions[name] = progress
			case log.UnstableSince() != 0:
				progress.StableOffset = log.Frontiers().Stable
				partitions[name] = progress
			}
		}
	}
	return partitions
}

func (w *hangingWatch) listOpen(ctx context.Context, p txn.Partition) (open []txn.Open, err error) {
	b := w.broker
	if p.Topic == meta.OffsetsTopic {
		pending, err := AwaitGroup[*group.PendingTransactions](ctx, b.groups.ask(p.Number, new(group.ListTransactions)))
		for i := 0; err == nil && i < len(pending.Transactions); i++ {
			t := pending.Transactions[i]
			open = append(open, txn.Open{Partition: p, Producer: txn.Producer{ID: t.ProducerID, Epoch: t.Epoch}, FirstOffset: -1, Serial: t.Serial})
		}
		return open, err
	}
	topic, err := b.Topic([]byte(p.Topic))
	if err != nil {
		return nil, err
	}
	producers, err := b.Producers(ctx, topic, p.Number)
	for _, producer := range producers {
		if producer.InTransaction {
			open = append(open, txn.Open{Partition: p, Producer: txn.Producer{ID: producer.ID, Epoch: producer.Epoch}, FirstOffset: producer.TransactionStart, Serial: producer.MarkerSerial})
		}
	}
	return open, err
}

// askCoordinators fails unless every coordinator responds.
func (w *hangingWatch) askCoordinators(ctx context.Context, open []txn.Open) (map[txn.Claim]bool, error) {
	claimed := map[txn.Claim]bool{}
	topic, exists := w.broker.Image().Topic(meta.TransactionsTopic)
	if !exists || len(open) == 0 {
		return claimed, nil
	}
	var ids []int64
	for _, o := range open {
		ids = append(ids, o.Producer.ID)
	}
	slices.Sort(ids)
	led := map[int32][]int32{}
	for _, p := range topic.Partitions {
		led[p.Leader] = append(led[p.Leader], p.ID)
	}
	for leader, partitions := range led {
		claims, err := w.claims.Call(ctx, leader, claimsRequest{partitions, slices.Compact(slices.Clone(ids))})
		if err != nil {
			return nil, fmt.Errorf("%w: %v", ErrCoordinatorUnavailable, err)
		}
		for _, claim := range claims {
			claimed[claim] = true
		}
	}
	for _, o := range open {
		if w.broker.txns.lost.failed(o) {
			delete(claimed, o.Claim())
		}
	}
	return claimed, nil
}

// serveClaims confirms its leadership, because a replaced coordinator would not know the newest transactions.
func (w *hangingWatch) serveClaims(ctx context.Context, r claimsRequest) (claims []txn.Claim, err error) {
	b := w.broker
	topic, exists := b.Image().Topic(meta.TransactionsTopic)
	ctx = b.ShareConfirmation(ctx)
	for _, number := range r.Partitions {
		if !exists || number < 0 || int(number) >= len(topic.Partitions) {
			return nil, ErrNotCoordinator
		}
		result := b.txns.ask(ctx, number, &txn.List{OpenOnly: true})
		if err := cmp.Or(result.Err, b.confirmLeader(ctx, topic, number)); err != nil {
			return nil, err
		}
		for _, status := range result.Statuses {
			if _, asked := slices.BinarySearch(r.ProducerIDs, status.Producer.ID); asked {
				for _, p := range status.Partitions {
					claims = append(claims, txn.Claim{Partition: p, ProducerID: status.Producer.ID})
				}
			}
		}
	}
	return claims, nil
}

// HangingTransactions returns those in the partitions that this broker leads. It waits for nothing. complete is false
// while a coordinator is unavailable.
func (b *Broker) HangingTransactions() (hanging []features.Hanging, complete bool) {
	for _, o := range *b.hanging.found.Load() {
		hanging = append(hanging, features.Hanging{Topic: o.Topic, Partition: o.Number, ProducerID: o.Producer.ID, Epoch: o.Producer.Epoch, FirstOffset: o.FirstOffset})
	}
	return hanging, !b.hanging.unchecked.Load()
}

// AbortHanging aborts one of HangingTransactions. It fails if a coordinator or its producer has taken it up again.
func (b *Broker) AbortHanging(ctx context.Context, p txn.Partition, producer txn.Producer) error {
	found := b.hanging.found.Load()
	at := slices.IndexFunc(*found, func(o txn.Open) bool { return o.Partition == p && o.Producer == producer })
	topic, err := b.Topic([]byte(p.Topic))
	if err != nil || at < 0 {
		return cmp.Or(err, errNotHanging)
	}
	log, err := b.leaderLog(topic, p.Number, LeaderEpochAny)
	if err != nil {
		return err
	}
	o, end := (*found)[at], log.Frontiers().Next
	if claimed, err := b.hanging.askCoordinators(ctx, []txn.Open{o}); err != nil || claimed[o.Claim()] {
		return cmp.Or(err, errNotHanging)
	}
	if open, err := b.hanging.listOpen(ctx, p); err != nil || !slices.Contains(open, o) {
		return cmp.Or(err, errNotHanging)
	}
	if p.Topic == meta.OffsetsTopic { // a later transaction has a higher serial number, and stays
		_, err = AwaitGroup[*group.TransactionEnded](ctx, b.groups.ask(p.Number, &group.EndTransaction{Transaction: group.Transaction{ProducerID: producer.ID, Epoch: producer.Epoch, Serial: o.Serial}}))
	} else if err = b.setHangingAside(ctx, o); err == nil {
		_, err = AwaitGroup[*group.TransactionEnded](ctx, b.appendMarker(p, txn.Marker{Producer: producer, Serial: o.Serial}, engine.Append{Verified: true, IdleSince: end}))
	}
	if err != nil {
		return err
	}
	b.log.Warn("a hanging transaction was aborted on request", "topic", p.Topic, "partition", p.Number, "producer_id", producer.ID, "from", o.FirstOffset)
	rest := slices.Delete(slices.Clone(*found), at, at+1)
	b.hanging.found.CompareAndSwap(found, &rest) // otherwise the next check drops it
	return nil
}
