package broker

import (
	"context"
	"fmt"
	"slices"

	"ringlog/engine"
	"ringlog/internal/repair"
	"ringlog/meta"
)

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
func (w *damageWatch) missedAcceptance(x *damagedLog, s repair.Situation) bool {
	unannounced := s.Own.Quarantined.Without(w.repairs.of(x.log.ID()).announced)
	return mayBeCompacted(x, s) && slices.ContainsFunc(gapsAndAborts(x.partition()), func(g meta.Gap) bool {
		return len(repair.Between(g.From, g.To).Within(unannounced)) > 0
	})
}
