package repairer

// A gap is a range of offsets that no copy has and that an operator has given up with ringlog topic accept-gap. The leader:
//
//  1. repairs what it can, and requires a response from every replica (findLoss);
//  2. chooses markers for the transactions that reach into the range (gapMarkers);
//  3. has every replica set aside what it has there, records the gap in the metadata, and patches its own log with
//     batches without records (fillGaps);
//  4. waits until no follower has the range quarantined (awaitGap).

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/repair"
)

// AcceptGap checks the other replicas every gapPoll, and waits for them for gapWait at each step.
const (
	gapPoll = 100 * time.Millisecond
	gapWait = 30 * time.Second
)

func (w *DamageWatch) AcceptGap(ctx context.Context, topic *node.Topic, log *engine.Log, q adminwire.GapRequest) (gaps adminwire.Gaps, err error) {
	if !q.DryRun { // of two at once, one would make the other's batches look outdated
		for _, busy := w.accepting.LoadOrStore(log.ID(), nil); busy; _, busy = w.accepting.LoadOrStore(log.ID(), nil) {
			if pacing.Sleep(ctx, gapPoll); ctx.Err() != nil {
				return gaps, fmt.Errorf("%w: another accept-gap is still running for %s-%d", node.ErrLogOffline, topic.Name, q.Partition)
			}
		}
		defer w.accepting.Delete(log.ID())
	}
	f, err := w.findLoss(ctx, partitionName{topic.Name, q.Partition}, topic, log)
	if err != nil || len(f.plan.Missing) == 0 {
		return gaps, err
	}
	lost := f.plan.Missing
	gaps.Unusable = w.unusableCopies(f.damaged, f.situation, lost)
	if gaps.Lost = spansOf(lost); len(q.Within) > 0 && len(lost.Without(rangesOf(q.Within))) > 0 {
		return gaps, fmt.Errorf("%w: offsets %s of %s-%d are lost, which is more than %s", engine.ErrOffsetOutOfRange, gaps.Lost, topic.Name, q.Partition, q.Within)
	}
	outcomes, undecided, err := f.gapMarkers(ctx)
	if errors.Is(err, repair.ErrNoRoomForMarkers) {
		err = fmt.Errorf("%w: %w; run ringlog topic trim with --partition %d --to %d instead", node.ErrRecordsKept, err, q.Partition, lost[len(lost)-1].To)
	}
	for _, u := range undecided {
		gaps.Aborted = append(gaps.Aborted, adminwire.AbortedByGap{ProducerID: u.ProducerID, Span: adminwire.Span{First: u.First, Last: u.Last}})
	}
	if err != nil || q.DryRun {
		gaps.Refilling = w.refilling(f.damaged, f.situation, lost)
		return gaps, err
	}
	if err := f.fillGaps(outcomes); err != nil {
		return gaps, err
	}
	w.Logger.Warn("lost records were given up by an operator", "topic", topic.Name, "partition", q.Partition, "offsets", gaps.Lost.String(), "aborted_transactions", len(undecided))
	gaps.Refilling, err = w.awaitGap(ctx, f.damaged, lost)
	return gaps, err
}

// refilling returns the followers that are still copying the log, or are too suspect to take the gap as a patch.
func (w *DamageWatch) refilling(x *damagedLog, s repair.Situation, lost repair.Ranges) (brokers []int32) {
	p := x.partition()
	if topic, exists := w.Image().TopicByID(x.topic.ID); exists { // x.topic is from before any replacement
		p = &topic.Partitions[x.Partition]
	}
	for _, broker := range p.Replicas {
		log, _ := p.Log(broker)
		other := s.Others[broker]
		suspect := other.Suspicion > s.Own.Suspicion || other.Suspicion >= repair.SuspectOutdated
		if broker != w.NodeID && (suspect || log.Previous != (meta.LogID{}) || other.End < lost[len(lost)-1].To) {
			brokers = append(brokers, broker)
		}
	}
	return brokers
}

func spansOf(ranges repair.Ranges) (spans adminwire.Spans) {
	for _, r := range ranges {
		spans = append(spans, adminwire.Span{First: r.From, Last: r.To - 1})
	}
	return spans
}

func rangesOf(spans adminwire.Spans) (ranges repair.Ranges) {
	for _, span := range spans {
		ranges = append(ranges, repair.Between(span.First, span.Last+1)...)
	}
	return ranges.Union(nil)
}

// unusableCopies names the copies that may have records at lost offsets although no patch may use them.
func (w *DamageWatch) unusableCopies(x *damagedLog, s repair.Situation, lost repair.Ranges) (u adminwire.Unusable) {
	if len(lost) == 0 {
		return u
	}
	for _, broker := range x.partition().Replicas {
		other := s.Others[broker]
		if broker == w.NodeID {
			other = s.Own
		}
		if log, _ := x.partition().Log(broker); log.Previous != (meta.LogID{}) || len(lost.Within(other.Readable())) > 0 {
			u.Brokers = append(u.Brokers, broker)
		}
	}
	u.Aborted = s.MayBeCompacted && len(lost.Within(AbortsWithGaps(x.partition()))) > 0
	u.Store = s.Compacted > 0 && len(lost.Within(s.Others[repair.Store].Readable()).Without(s.Rejected[repair.Store])) > 0
	return u
}

// findLoss repairs what can be repaired, and returns a plan whose missing offsets are lost.
func (w *DamageWatch) findLoss(ctx context.Context, name partitionName, topic *node.Topic, log *engine.Log) (*rangeFetcher, error) {
	if _, err := w.RealEngine.Narrow(ctx, log.ID(), true); err != nil { // a file may have been put back
		return nil, err
	}
	deadline := time.Now().Add(gapWait)
	for rejected := make(map[int32]repair.Ranges); ; pacing.Sleep(ctx, gapPoll) {
		x := w.newDamagedLog(name, topic, log)
		f := &rangeFetcher{watch: w, damaged: &x, rejected: rejected}
		if len(x.readable.Quarantined) == 0 {
			return f, nil
		}
		logs := w.askReplicas([]damagedLog{x})[0]
		f.situation = w.situationOf(&x, logs)
		f.situation.Uncommitted, f.situation.Rejected = true, rejected
		judged := withoutRejected(logs, w.repairs.of(log.ID()).rejected) // as in the verdict that starts a replacement
		if _, replace := judgeDamage(name, x.partition(), w.NodeID, judged); replace && w.missedAcceptance(&x, f.situation) {
			return nil, fmt.Errorf("%w: the leader's log of %s-%d is being replaced from an intact replica; see ringlog cluster status", node.ErrLogOffline, x.Topic, x.Partition)
		}
		if successors := successorsOf(x.partition(), f.situation); len(successors) > 0 {
			return nil, fmt.Errorf("%w: the leader of %s-%d may lack older values that brokers %v have, and hands over once one of them is in sync; see ringlog cluster status",
				node.ErrLogOffline, x.Topic, x.Partition, successors)
		}
		patched, err := w.attemptRepair(ctx, &x, f.situation, rejected)
		unexplained := err != nil && !errors.Is(err, repair.ErrMismatch) && len(rejected) == 0
		if unexplained || errors.Is(err, ErrStoreAbsent) {
			return nil, fmt.Errorf("%w: cannot repair the records that another copy has: %v", node.ErrLogOffline, err)
		}
		if f.plan = f.situation.Plan(); len(f.plan.Missing) == 0 {
			return f, nil
		}
		for _, broker := range x.partition().Replicas {
			if log, responded := logs[broker]; log.MatchedUnder > x.partition().LeaderEpoch+1 {
				return nil, node.ErrNotLeader
			} else if !responded {
				return nil, fmt.Errorf("%w: broker %d may have offsets %s of %s-%d and does not respond; start it, or reassign the partition if it is lost",
					node.ErrLogOffline, broker, spansOf(f.plan.Missing), x.Topic, x.Partition)
			}
		}
		settled := f.situation.Own.Matched && len(f.plan.Unsettled) == 0 && f.situation.Own.Narrowed
		if !patched && settled && slices.Equal(log.Quarantined(), x.readable.Quarantined) {
			missing := f.plan.Missing
			if err := f.probe(ctx); err != nil {
				return nil, fmt.Errorf("%w: cannot repair the records that another copy has: %v", node.ErrLogOffline, err)
			} else if slices.Equal(f.plan.Missing, missing) {
				return f, nil
			}
		}
		if x.readable.MatchedUnder > x.partition().LeaderEpoch+1 {
			return nil, node.ErrNotLeader
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return nil, fmt.Errorf("%w: brokers %v may have offsets %s of %s-%d and are still being compared or repaired; see ringlog cluster status",
				node.ErrLogOffline, f.plan.Unsettled, spansOf(f.plan.Missing), x.Topic, x.Partition)
		}
	}
}

// probe fetches the available offsets, and counts those as missing that every source turns out to lack. A repair has not
// tried them if their segment cannot be rewritten without the missing ones.
func (f *rangeFetcher) probe(ctx context.Context) error {
	if len(f.plan.Available) == 0 {
		return nil
	}
	defects, err := f.watch.RealEngine.Narrow(ctx, f.damaged.log.ID(), false)
	f.situation.Rejected = f.rejected
	for _, d := range defects {
		for offset := d.From; err == nil && offset < d.To; {
			if gap, isLost := f.plan.Missing.Find(max(offset, f.situation.Own.Start)); isLost {
				offset = gap.To
				continue
			}
			var got engine.PatchBatches
			if got, err = f.fetch(ctx, d, offset); err == nil {
				offset, err = endOfBatches(got.Batches, offset)
			} else if plan := f.situation.Plan(); !slices.Equal(plan.Missing, f.plan.Missing) {
				f.plan, err = plan, nil
			}
		}
	}
	return err
}

// fillGaps patches the leader's log. It goes on if the request is canceled, because a large segment takes a while.
func (f *rangeFetcher) fillGaps(outcomes gapOutcomes) error {
	w, x, lost := f.watch, f.damaged, f.plan.Missing
	// A replaced log, or a copy that could not be used, may have records at these offsets.
	if err := w.setAsideOnOthers(x.topic, x.Partition, lost, x.readable.Suspicion); err != nil {
		return err
	}
	if err := w.salvage.setAsideRanges(x.topic, x.Partition, x.log.ID(), lost); err != nil {
		return err
	}
	acceptance, err := w.recordGaps(x, lost, outcomes)
	if err != nil {
		return err
	}
	_, err = w.RealEngine.Patch(w.Closing, x.log.ID(), engine.Patch{Available: f.situation.Own.Quarantined, Keep: x.revived().Without(lost),
		Fetch: func(ctx context.Context, defect engine.Defect, offset int64) (engine.PatchBatches, error) {
			state := x.log.State()
			if w.Clustered && matchedEpoch(state) != x.partition().LeaderEpoch {
				return engine.PatchBatches{}, node.ErrNotLeader
			}
			if gap, isLost := lost.Find(max(offset, f.situation.Own.Start)); isLost {
				return engine.PatchBatches{Batches: f.target(defect, offset, gap.To).Fill(outcomes.markers, acceptance), Cleaned: state.Cleaned}, nil
			}
			return f.fetchGuarded(ctx, defect, offset)
		}})
	if left := lost.Within(x.log.Quarantined()); err == nil && len(left) > 0 {
		err = errors.New("more records have become unreadable")
	}
	if err != nil && !errors.Is(err, node.ErrNotLeader) {
		return fmt.Errorf("%w: cannot replace the lost offsets: %v; run the command again", node.ErrLogOffline, err)
	}
	return err
}

// awaitGap waits until no replica has the offsets quarantined. It does not wait for refills, and returns their brokers.
func (w *DamageWatch) awaitGap(ctx context.Context, x *damagedLog, lost repair.Ranges) ([]int32, error) {
	for deadline := time.Now().Add(gapWait); ; pacing.Sleep(ctx, gapPoll) {
		logs := w.askReplicas([]damagedLog{*x})[0]
		behind := slices.DeleteFunc(slices.Clone(x.partition().Replicas), func(broker int32) bool {
			log, responded := logs[broker]
			return broker == w.NodeID || responded && len(lost.Within(log.Quarantined)) == 0
		})
		if len(behind) == 0 {
			return w.refilling(x, w.situationOf(x, logs), lost), nil
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return nil, fmt.Errorf("%w: the leader has given the offsets up, and brokers %v have not followed yet; see ringlog cluster status", node.ErrLogOffline, behind)
		}
	}
}

// outcomesQuery asks a replica what it knows about transactions.
type outcomesQuery struct {
	readableQuery
	LeaderEpoch int32
	// From is the first offset of interest.
	From int64
}

// serveOutcomes responds with nil if the replica has not matched the leader's log.
func (w *DamageWatch) serveOutcomes(ctx context.Context, q outcomesQuery) (*repair.Witness, error) {
	log, err := w.matchedLog(q.readableQuery, q.LeaderEpoch)
	if err != nil || w.RealEngine == nil {
		return nil, nil
	}
	state, err := w.RealEngine.ReplicaState(ctx, log.ID())
	witness := &repair.Witness{Transactional: state.Transactional}
	if err != nil || !state.Complete {
		return witness, err
	}
	witness.Start, witness.End = state.From, state.To
	witness.Open, witness.Aborted, err = replica.ReadTransactions(state.Snapshot, q.From)
	return witness, err
}

// gapMarkers returns the transaction markers that the lost offsets need. It reads the log up to the end of the transactions
// that reach into them, unless the log has none.
func (f *rangeFetcher) gapMarkers(ctx context.Context) (gapOutcomes, []repair.Undecided, error) {
	w, x := f.watch, f.damaged
	state, err := w.RealEngine.ReplicaState(ctx, x.log.ID())
	if err != nil {
		return gapOutcomes{}, nil, err
	}
	accepted, kept, err := w.acceptedBefore(x, f.plan.Missing)
	t := repair.Transactions{Lost: f.plan.Missing.Without(accepted), Accepted: accepted, Kept: kept, Earlier: w.decidedBefore(x)}
	if t.Reopen(f.situation.UnfitGaps()); err != nil || len(t.Lost) == 0 {
		return gapOutcomes{markers: kept}, nil, err
	}
	t.Compacted = mayBeCompacted(x, f.situation)
	witnesses, errs := w.calls.outcomes.CallEach(ctx, x.partition().Replicas, outcomesQuery{x.query(), x.partition().LeaderEpoch, t.Lost[0].From})
	for _, broker := range slices.Concat([]int32{w.NodeID}, slices.Sorted(maps.Keys(witnesses)), slices.Sorted(maps.Keys(errs))) {
		if err := errs[broker]; err != nil {
			return gapOutcomes{}, nil, fmt.Errorf("%w: broker %d may know the outcome of transactions at the lost offsets: %v", node.ErrLogOffline, broker, err)
		}
		if witness := witnesses[broker]; witness != nil {
			witness.Broker, state.Transactional = broker, state.Transactional || witness.Transactional
			t.Witnesses = append(t.Witnesses, *witness)
			delete(witnesses, broker)
		}
	}
	if !state.Transactional && (state.Complete || len(f.plan.Available) == 0) {
		return outcomesOf(&t)
	}
	defects, err := w.RealEngine.Narrow(ctx, x.log.ID(), false)
	for _, d := range defects {
		if repair.HeldNoMarker(d) {
			t.DataOnly = t.DataOnly.Union(repair.Between(d.From, d.To))
		}
	}
	for offset := state.From; err == nil && offset < state.To && !t.Settled(); {
		offset, err = f.followTransactions(ctx, &t, defects, max(offset, x.log.Frontiers().Start), state.To)
	}
	if err != nil {
		return gapOutcomes{}, nil, err
	}
	return outcomesOf(&t)
}

// followTransactions shows t the next batches from offset on, and returns the offset after them.
func (f *rangeFetcher) followTransactions(ctx context.Context, t *repair.Transactions, defects []engine.Defect, offset, end int64) (next int64, err error) {
	var got engine.PatchBatches
	source := repair.Store // or any other that is not a witness
	if r, accepted := t.Accepted.Find(offset); accepted {
		got.Batches = repair.Target{OffsetRange: engine.OffsetRange{From: offset, To: r.To}}.Fill(t.Kept, 0)
	} else if gap, isLost := t.Lost.Find(offset); isLost {
		return gap.To, nil
	} else if r, elsewhere := f.plan.Available.Find(offset); elsewhere {
		got, err = f.fetch(ctx, defectAt(defects, offset, r), offset)
	} else {
		for _, r := range f.situation.Own.Quarantined { // a read from memory would go on into it
			if r.From > offset {
				end = min(end, r.From)
			}
		}
		source = f.watch.NodeID
		got.Batches, err = f.watch.readStored(ctx, nil, f.damaged.log, engine.OffsetRange{From: offset, To: end})
	}
	copies := map[int32][]byte{source: got.Batches}
	if err == nil {
		next, err = endOfBatches(got.Batches, offset)
	}
	if err == nil && t.Compacted {
		next, err = f.readOtherReplicas(ctx, copies, offset, next)
	}
	if err != nil {
		return 0, fmt.Errorf("%w: cannot read the transactions of the partition: %v; run the command again", node.ErrLogOffline, err)
	}
	t.AddCopies(copies, next)
	return next, nil
}

// endOfBatches returns the offset after consecutive batches of which the first has offset.
func endOfBatches(batches []byte, offset int64) (int64, error) {
	end, _, err := node.VisitAll([][]byte{batches}, offset, func(record.Batch) (bool, error) { return true, nil })
	return end, err
}
