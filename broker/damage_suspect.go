package broker

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"ringlog/engine"
	"ringlog/internal/cluster/rpc"
	"ringlog/internal/repair"
	"ringlog/meta"
)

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
func (w *damageWatch) readableIn(p *meta.Partition, log *engine.Log) readableLog {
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
func (w *damageWatch) handOverSuspects(damaged []damagedLog, verdicts map[engine.LogID]damageVerdict) {
	var items []rpc.HandoverItem
	for _, x := range damaged {
		_, accepting := w.accepting.Load(x.log.ID()) // it looks suspect until it has filled a new gap
		if successors := verdicts[x.log.ID()].successors; len(successors) > 0 && !accepting {
			items = append(items, rpc.HandoverItem{Topic: x.topic.ID, Partition: x.Partition, LeaderEpoch: x.partition().LeaderEpoch, Candidates: successors})
		}
	}
	if began := time.Now(); len(items) > 0 && !began.Before(w.handoverAt) {
		ctx, cancel := context.WithTimeout(w.closing, rpc.Handover.Timeout)
		defer cancel()
		_, _ = w.serveHandover(ctx, items)
		w.handoverAt = time.Now().Add(min(3*time.Since(began), repairPauseMax)) // waiting for a successor delays all verdicts
	}
}

// serveRequestedHandover is serveHandover without the candidates that are more suspect than this leader. Otherwise every
// preferred election would undo handOverSuspects, and interrupt AcceptGap.
func (w *damageWatch) serveRequestedHandover(ctx context.Context, items []rpc.HandoverItem) ([]bool, error) {
	image, verdicts, items := w.Image(), w.load(), slices.Clone(items)
	for i, item := range items {
		if p := item.PartitionIn(image); p != nil {
			log, _ := p.Log(w.nodeID)
			unfit := verdicts[engine.LogID(log.ID)].moreSuspect
			items[i].Candidates = slices.DeleteFunc(slices.Clone(item.Candidates), func(id int32) bool { return slices.Contains(unfit, id) })
		}
	}
	return w.serveHandover(ctx, items)
}
