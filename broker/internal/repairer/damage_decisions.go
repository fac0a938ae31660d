package repairer

// Lost offsets may have held a transaction's records or its marker, so accepting a gap also decides the outcome of
// transactions. The metadata keeps those decisions. This file finds the batches and logs that contradict them.

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"ringlog/cluster/rpc"
	"ringlog/engine"
	"ringlog/meta"
	"ringlog/replication/repair"
)

// gapOutcomes is what an acceptance records about transactions.
type gapOutcomes struct {
	markers []repair.Marker
	decided []repair.Decision
}

func outcomesOf(t *repair.Transactions) (gapOutcomes, []repair.Undecided, error) {
	markers, undecided, err := t.Markers()
	return gapOutcomes{markers, t.Decided}, undecided, err
}

// decidedBefore returns what earlier acceptances have decided about transactions.
func (w *DamageWatch) decidedBefore(x *damagedLog) (decisions []repair.Decision) {
	topic, exists := w.Image().TopicByID(x.topic.ID) // x.topic may be from before the previous acceptance
	if !exists {
		return nil
	}
	epochs := x.log.State().Epochs
	for _, d := range topic.Partitions[x.Partition].GapTransactions {
		if _, rewritten := epochs.End(d.Epoch, math.MaxInt64); d.First < rewritten { // later epochs follow a truncation
			d.Last, d.Through = min(d.Last, rewritten-1), min(d.Through, rewritten)
			decisions = append(decisions, d)
		}
	}
	return decisions
}

// givenUpIn returns the offsets at which consecutive batches contradict an acceptance.
func givenUpIn(p *meta.Partition, batches []byte) repair.Ranges {
	found := repair.GivenUp(p.Gaps, batches)
	if revived := repair.Revived(p.GapTransactions, batches); len(revived) > 0 {
		return found.Union(revived)
	}
	return found
}

// outdatedIn is givenUpIn for batches as they are stored. Those of a fetch may end with an empty batch that is not.
func (x *damagedLog) outdatedIn(batches []byte) repair.Ranges {
	p := x.partition()
	return givenUpIn(p, batches).Union(repair.Unproven(p.Gaps, p.GapTransactions, x.readable.Start, batches))
}

// gapsAndAborts returns the ranges in which givenUpIn can find anything.
func gapsAndAborts(p *meta.Partition) (all []meta.Gap) {
	for _, t := range p.GapTransactions {
		if t.Aborted {
			all = append(all, meta.Gap{From: t.First, To: t.Last + 1, Epoch: t.Epoch})
		}
	}
	return append(all, p.Gaps...)
}

func offsetsOfGaps(gaps []meta.Gap) (offsets repair.Ranges) {
	for _, g := range gaps {
		offsets = append(offsets, repair.Between(g.From, g.To)...)
	}
	return offsets.Union(nil)
}

// abortedOffsets returns repair.Situation.Aborted.
func abortedOffsets(p *meta.Partition) repair.Ranges {
	return offsetsOfGaps(gapsAndAborts(p)).Without(offsetsOfGaps(p.Gaps))
}

// revived returns repair.Situation.Revived.
func (x *damagedLog) revived() (found repair.Ranges) {
	aborted := abortedOffsets(x.partition())
	for _, r := range x.log.Discarded() {
		if len(aborted.Within(repair.Ranges{r})) > 0 {
			found = append(found, r)
		}
	}
	return found.Union(nil)
}

// AbortsWithGaps returns the offsets of the transactions that acceptances have aborted, and of their gaps.
func AbortsWithGaps(p *meta.Partition) (offsets repair.Ranges) {
	for _, t := range p.GapTransactions {
		if t.Aborted {
			offsets = append(offsets, repair.Between(t.First, t.Through)...)
		}
	}
	return offsets.Union(nil).Within(offsetsOfGaps(gapsAndAborts(p)))
}

// Compaction applies the outcome of a transaction to the records of one replica. The markers of a gap therefore fit only
// the logs that the leader has read to choose them. Any other log is replaced as a whole.

// mayBeCompacted also looks at the policy, because a first pass may be about to change segments.
func mayBeCompacted(x *damagedLog, s repair.Situation) bool {
	cleaned := max(s.Compacted, s.Own.Cleaned)
	for _, other := range s.Others { // the maximum is the same in any order
		cleaned = max(cleaned, other.Cleaned)
	}
	return x.topic.Config.Compact || cleaned > 0
}

// readOtherReplicas adds the first batches that each has of [offset, end) to copies. It returns the offset up to which
// copies is complete.
func (f *rangeFetcher) readOtherReplicas(ctx context.Context, copies map[int32][]byte, offset, end int64) (int64, error) {
	p := f.damaged.partition()
	f.situation.Rejected = f.rejected
	for _, broker := range p.Replicas {
		usable := f.situation.Comparable(broker, f.plan.Missing).Within(repair.Between(offset, end))
		if len(usable) == 0 {
			continue
		}
		got, err := f.read(ctx, broker, usable[0])
		var next int64
		if err == nil {
			next, err = endOfBatches(got.Batches, usable[0].From)
		}
		if err != nil {
			return 0, fmt.Errorf("broker %d: %w", broker, err)
		}
		if givenUp := givenUpIn(p, got.Batches).Within(usable); len(givenUp) > 0 {
			f.rejected[broker] = f.rejected[broker].Union(givenUp)
			return offset, nil // the caller reads again
		}
		copies[broker], end = got.Batches, min(end, next)
	}
	return end, nil
}

// announce notes that the leader is giving up offsets. It is forgotten once the log is intact.
func (r *rangeRepairs) announce(id engine.LogID, lost repair.Ranges) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.entry(id).announced = lost
}

// missedAcceptance reports whether a compacted log lacks a gap whose markers may have been chosen without it, as after a restore.
// The same holds for a transaction that it had compacted as committed: it may have removed the older values of its keys.
func (w *DamageWatch) missedAcceptance(x *damagedLog, s repair.Situation) bool {
	unannounced := s.Own.Quarantined.Without(w.repairs.of(x.log.ID()).announced)
	return mayBeCompacted(x, s) && slices.ContainsFunc(gapsAndAborts(x.partition()), func(g meta.Gap) bool {
		return len(repair.Between(g.From, g.To).Within(unannounced)) > 0
	})
}

// A patch would remove the only sign that a log may lack older values; see repair.Suspicion. So a suspect leader hands
// the partition to a less suspect replica, and is refilled once that one is intact.

// earlierAborts has the repair.AcceptedAborts of the batches that watchGaps discards, which cannot be read afterwards.
type earlierAborts struct {
	mu    sync.Mutex
	byLog map[*engine.Log][]repair.Marker
}

func (e *earlierAborts) of(log *engine.Log) []repair.Marker {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.byLog[log]
}

// add keeps the markers that lie in outdated.
func (e *earlierAborts) add(log *engine.Log, markers []repair.Marker, outdated repair.Ranges) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byLog == nil {
		e.byLog = make(map[*engine.Log][]repair.Marker)
	}
	for _, m := range markers {
		if _, found := outdated.Find(m.Offset); found && !slices.Contains(e.byLog[log], m) {
			e.byLog[log] = append(e.byLog[log], m)
		}
	}
}

// keep forgets the logs that are closed or repaired.
func (e *earlierAborts) keep(checks map[*engine.Log]gapCheck) {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.byLog, func(log *engine.Log, _ []repair.Marker) bool {
		check, open := checks[log]
		return !open || check.hasAborts
	})
}

// readableIn is readable with the log's suspicion.
func (w *DamageWatch) readableIn(p *meta.Partition, log *engine.Log) readableLog {
	l := readable(log)
	if len(l.Quarantined) > 0 {
		l.Suspicion = repair.Suspect(p.GapTransactions, offsetsOfGaps(p.Gaps), l.copyUnder(p.LeaderEpoch), repair.Ranges(log.Discarded()).Union(nil), w.earlierAborts.of(log))
	}
	return l
}

// successorsOf leaves out the replicas that cannot join the ISR without an operator.
func successorsOf(p *meta.Partition, s repair.Situation) []int32 {
	return slices.DeleteFunc(s.Successors(), func(id int32) bool {
		return slices.ContainsFunc(p.Disputes, func(d meta.Dispute) bool { return d.Broker == id })
	})
}

// handOverSuspects passes on the partitions whose verdicts name successors. A later check repeats what fails.
func (w *DamageWatch) handOverSuspects(damaged []damagedLog, verdicts map[engine.LogID]damageVerdict) {
	var items []rpc.HandoverItem
	for _, x := range damaged {
		_, accepting := w.accepting.Load(x.log.ID()) // it looks suspect until it has filled a new gap
		if successors := verdicts[x.log.ID()].successors; len(successors) > 0 && !accepting {
			items = append(items, rpc.HandoverItem{Topic: x.topic.ID, Partition: x.Partition, LeaderEpoch: x.partition().LeaderEpoch, Candidates: successors})
		}
	}
	if began := time.Now(); len(items) > 0 && !began.Before(w.handoverAt) {
		ctx, cancel := context.WithTimeout(w.Closing, rpc.Handover.Timeout)
		defer cancel()
		_, _ = w.host.HandOver(ctx, items)
		w.handoverAt = time.Now().Add(min(3*time.Since(began), repairPauseMax)) // waiting for a successor delays all verdicts
	}
}

// ServeRequestedHandover is Host.HandOver without the candidates that are more suspect than this leader. Otherwise every
// preferred election would undo handOverSuspects, and interrupt AcceptGap.
func (w *DamageWatch) ServeRequestedHandover(ctx context.Context, items []rpc.HandoverItem) ([]bool, error) {
	image, verdicts, items := w.Image(), w.load(), slices.Clone(items)
	for i, item := range items {
		if p := item.PartitionIn(image); p != nil {
			log, _ := p.Log(w.NodeID)
			unfit := verdicts[engine.LogID(log.ID)].moreSuspect
			items[i].Candidates = slices.DeleteFunc(slices.Clone(item.Candidates), func(id int32) bool { return slices.Contains(unfit, id) })
		}
	}
	return w.host.HandOver(ctx, items)
}
