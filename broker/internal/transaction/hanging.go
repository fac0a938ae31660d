package transaction

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/group"
	"ringlog/group/coord"
	"ringlog/group/txn"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/replication/salvage"
)

// hangingInterval is how often the partitions that this broker leads are observed, and hangingCheckTimeout bounds the
// checks that follow from that.
const hangingInterval, hangingCheckTimeout = time.Second, time.Minute

var errNotHanging = fmt.Errorf("%w: the transaction is not hanging", txn.ErrInvalidState)

// hangingWatch finds the transactions that block consumers for good, as after an unclean election or an accepted loss.
type hangingWatch struct {
	service *Service
	claims  rpc.Stub[claimsRequest, []txn.Claim]
	found   atomic.Pointer[[]txn.Open]
	// unchecked says that the last round could not judge some transaction.
	unchecked atomic.Bool
}

// claimsRequest goes to the leader of some partitions of the transaction state topic.
type claimsRequest struct {
	Partitions  []int32
	ProducerIDs []int64 // sorted
}

func (w *hangingWatch) run() {
	s, suspects, began := w.service, txn.Suspects{}, time.Now()
	for pacing.Sleep(s.Closing, hangingInterval); s.Closing.Err() == nil; pacing.Sleep(s.Closing, hangingInterval) {
		ctx, cancel := context.WithTimeout(s.Closing, hangingCheckTimeout)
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
	s, partitions, epochs := w.service, map[txn.Partition]txn.Progress{}, int64(0)
	states, used := s.Image().Topic(meta.TransactionsTopic)
	for i := 0; used && i < len(states.Partitions); i++ {
		epochs += int64(states.Partitions[i].LeaderEpoch)
	}
	for topic, p := range s.Partitions() {
		log := topic.LocalLog(p.ID)
		name, progress := txn.Partition{Topic: topic.Name, Number: p.ID}, txn.Progress{LeaderEpochs: epochs + int64(p.LeaderEpoch)}
		switch {
		case log == nil || p.Leader != s.NodeID || topic.ReadOnly():
		case topic.Name == meta.OffsetsTopic && used:
			partitions[name] = progress
		case log.UnstableSince() != 0:
			progress.StableOffset = log.Frontiers().Stable
			partitions[name] = progress
		}
	}
	return partitions
}

func (w *hangingWatch) listOpen(ctx context.Context, p txn.Partition) (open []txn.Open, err error) {
	s := w.service
	if p.Topic == meta.OffsetsTopic {
		pending, err := s.host.PendingInGroups(ctx, p.Number)
		for i := 0; err == nil && i < len(pending.Transactions); i++ {
			t := pending.Transactions[i]
			open = append(open, txn.Open{Partition: p, Producer: txn.Producer{ID: t.ProducerID, Epoch: t.Epoch}, FirstOffset: -1, Serial: t.Serial})
		}
		return open, err
	}
	topic, err := s.Topic([]byte(p.Topic))
	if err != nil {
		return nil, err
	}
	producers, err := s.host.Producers(ctx, topic, p.Number)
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
	topic, exists := w.service.Image().Topic(meta.TransactionsTopic)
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
			return nil, fmt.Errorf("%w: %v", coord.ErrUnavailable, err)
		}
		for _, claim := range claims {
			claimed[claim] = true
		}
	}
	for _, o := range open {
		if w.service.lost.failed(o) {
			delete(claimed, o.Claim())
		}
	}
	return claimed, nil
}

// serveClaims confirms its leadership, because a replaced coordinator would not know the newest transactions.
func (w *hangingWatch) serveClaims(ctx context.Context, r claimsRequest) (claims []txn.Claim, err error) {
	s := w.service
	topic, exists := s.Image().Topic(meta.TransactionsTopic)
	ctx = s.host.ShareConfirmation(ctx)
	for _, number := range r.Partitions {
		if !exists || number < 0 || int(number) >= len(topic.Partitions) {
			return nil, coord.ErrNotCoordinator
		}
		result := s.AskPartition(ctx, number, &txn.List{OpenOnly: true})
		if err := cmp.Or(result.Err, s.host.ConfirmLeader(ctx, topic, number)); err != nil {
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

// Hanging returns the hanging transactions in the partitions that this broker leads. It waits for nothing. complete is false
// while a coordinator is unavailable.
func (s *Service) Hanging() (hanging []adminwire.Hanging, complete bool) {
	for _, o := range *s.hanging.found.Load() {
		hanging = append(hanging, adminwire.Hanging{Topic: o.Topic, Partition: o.Number, ProducerID: o.Producer.ID, Epoch: o.Producer.Epoch, FirstOffset: o.FirstOffset})
	}
	return hanging, !s.hanging.unchecked.Load()
}

// AbortHanging aborts one that Hanging lists. It fails if a coordinator or its producer has taken it up again.
func (s *Service) AbortHanging(ctx context.Context, p txn.Partition, producer txn.Producer) error {
	found := s.hanging.found.Load()
	at := slices.IndexFunc(*found, func(o txn.Open) bool { return o.Partition == p && o.Producer == producer })
	topic, err := s.Topic([]byte(p.Topic))
	if err != nil || at < 0 {
		return cmp.Or(err, errNotHanging)
	}
	log, err := s.LeaderLog(topic, p.Number, node.LeaderEpochAny)
	if err != nil {
		return err
	}
	o, end := (*found)[at], log.Frontiers().Next
	if claimed, err := s.hanging.askCoordinators(ctx, []txn.Open{o}); err != nil || claimed[o.Claim()] {
		return cmp.Or(err, errNotHanging)
	}
	if open, err := s.hanging.listOpen(ctx, p); err != nil || !slices.Contains(open, o) {
		return cmp.Or(err, errNotHanging)
	}
	if p.Topic == meta.OffsetsTopic { // a later transaction has a higher serial number, and stays
		err = s.host.EndInGroups(p.Number, &group.EndTransaction{Transaction: group.Transaction{ProducerID: producer.ID, Epoch: producer.Epoch, Serial: o.Serial}})(ctx)
	} else if err = s.setHangingAside(ctx, o); err == nil {
		err = s.appendMarker(p, txn.Marker{Producer: producer, Serial: o.Serial}, engine.Append{Verified: true, IdleSince: end})(ctx)
	}
	if err != nil {
		return err
	}
	s.Logger.Warn("a hanging transaction was aborted on request", "topic", p.Topic, "partition", p.Number, "producer_id", producer.ID, "from", o.FirstOffset)
	rest := slices.Delete(slices.Clone(*found), at, at+1)
	s.hanging.found.CompareAndSwap(found, &rest) // otherwise the next check drops it
	return nil
}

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

// StopLostMarkers lets no further replacement of a lost marker begin.
func (s *Service) StopLostMarkers() {
	s.lost.mu.Lock()
	defer s.lost.mu.Unlock()
	s.lost.stopped = true
}

// failed reports whether a transaction cannot be set aside, so that it hangs although a coordinator claims it.
func (l *lostMarkers) failed(o txn.Open) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.running[lostTransaction{o.Claim(), o.FirstOffset}]
}

// History converts element i of a coordinator's priors, which may be nil.
func History(epoch int16, priors []txn.Prior, i int) *engine.TxnHistory {
	h := &engine.TxnHistory{Epoch: epoch}
	if i < len(priors) {
		h.Prior, h.Unsure = priors[i].Serial, priors[i].Unsure
	}
	return h
}

// replaceLostMarker works in the background, because the copy can outlast a request. The coordinator retries its marker meanwhile.
func (s *Service) replaceLostMarker(claim txn.Claim, lost *replica.LostMarkerError) {
	l, key := &s.lost, lostTransaction{claim, lost.First}
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, running := l.running[key]; running || l.stopped {
		return
	}
	if l.running == nil {
		l.running = map[lostTransaction]bool{}
	}
	l.running[key] = false
	s.running.Go(func() {
		for ; s.Closing.Err() == nil; pacing.Sleep(s.Closing, lostMarkerPause) {
			err := s.AbortLost(s.Closing, claim, lost)
			if err == nil || s.Closing.Err() != nil {
				break
			}
			s.Logger.Error("cannot set aside a transaction that has lost its marker; its producer waits", "topic", claim.Topic, "partition", claim.Number,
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

// AbortLost fails only if the records cannot be set aside. After any other failure, the coordinator's next marker starts over.
func (s *Service) AbortLost(ctx context.Context, claim txn.Claim, lost *replica.LostMarkerError) error {
	t, err := s.FindOpenTransaction(ctx, claim, lost.First)
	if err != nil || s.host.ConfirmLeader(ctx, t.topic.Topic, claim.Number) != nil { // a deposed leader lacks its successor's markers
		return nil
	}
	// An unclean election accepts the loss of later offsets only, not of these records.
	if err := s.setTransactionAside(ctx, t, salvage.Request{Accepted: lost.Unsure, CanWait: true}); err != nil {
		return err
	}
	marker := txn.Marker{Producer: txn.Producer{ID: t.ID, Epoch: lost.ProducerEpoch}, Serial: t.MarkerSerial}
	unchanged := engine.Append{Verified: true, IdleSince: t.TransactionEnd, CheckEpoch: true, Epoch: lost.LeaderEpoch}
	if err := s.appendMarker(claim.Partition, marker, unchanged)(ctx); err == nil {
		s.Logger.Warn("a transaction whose marker may be lost was set aside and aborted", "topic", claim.Topic, "partition", claim.Number, "producer_id", t.ID, "from", lost.First)
	}
	return nil
}

// OpenTransaction is one in a log that this broker leads.
type OpenTransaction struct {
	replica.ProducerState
	topic     *node.Topic
	partition int32
	log       *engine.Log
}

func (s *Service) FindOpenTransaction(ctx context.Context, claim txn.Claim, first int64) (t OpenTransaction, err error) {
	if t.topic, err = s.Topic([]byte(claim.Topic)); err != nil {
		return t, err
	}
	if t.log, err = s.LeaderLog(t.topic, claim.Number, node.LeaderEpochAny); err != nil {
		return t, err
	}
	producers, err := s.host.Producers(ctx, t.topic, claim.Number)
	at := slices.IndexFunc(producers, func(p replica.ProducerState) bool {
		return p.ID == claim.ProducerID && p.InTransaction && p.TransactionStart == first
	})
	end := t.log.Frontiers().Next
	if err != nil || at < 0 || producers[at].TransactionEnd > end { // its last batch is not readable yet
		return t, cmp.Or(err, errNotHanging)
	}
	t.ProducerState, t.partition = producers[at], claim.Number
	t.TransactionEnd = cmp.Or(t.TransactionEnd, end)
	return t, nil
}

// setTransactionAside copies the records to salvage, because compaction deletes them after an abort. It adds their
// place to request.
func (s *Service) setTransactionAside(ctx context.Context, t OpenTransaction, request salvage.Request) error {
	request.Topic, request.TopicID, request.Partition = t.topic.Name, t.topic.ID, t.partition
	request.Log, request.From = meta.LogID(t.log.ID()), t.TransactionStart
	return s.setAside(ctx, t.log, request, t.TransactionEnd, t.ID)
}

// setHangingAside precedes an operator's abort.
func (s *Service) setHangingAside(ctx context.Context, o txn.Open) error {
	t, err := s.FindOpenTransaction(ctx, o.Claim(), o.FirstOffset)
	if err != nil {
		return err
	}
	return s.setTransactionAside(ctx, t, salvage.Request{Accepted: true})
}
