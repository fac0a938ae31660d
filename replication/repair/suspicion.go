package repair

import (
	"maps"
	"slices"
)

// A log that has ever been compacted is suspect in these cases, from least to most:
//
//   - It cannot read offsets of the aborted transaction. It is patched there only as a leader without a successor, and
//     logs a warning. A restored log also matches a later case, which that patch does not change.
//   - It cannot read the transaction's gap. Only another acceptance patches it, under a leader that is at least as
//     suspect.
//   - It has batches from before the acceptance in that gap. Only another acceptance patches it, as a leader without a
//     successor.
//   - It has those and has compacted past the start of the transaction, or has a plain batch of it. It is patched as in
//     the previous case.
//
// A log from between two acceptances of one gap ranks like one that cannot read the gap if it has the transaction's
// abort marker there. Otherwise it counts as being from before both.
//
// A suspect log is otherwise refilled from an intact replica that has been checked. While a suspect leader hands over,
// it is patched like a follower, and accept-gap fails. When accept-gap gives up offsets of the transaction or its gap,
// it and the status say that the older values may be lost. Equally suspect logs can have different values, so a refill
// sets aside those that the leader lacks.

// Suspicion says how likely a log is to have compacted a transaction as committed that an acceptance has aborted. Such a
// log lacks the older values of the transaction's keys, which no patch brings back. Brokers exchange these values.
type Suspicion int8

// The values of Suspicion, in ascending order.
const (
	NotSuspect        Suspicion = iota
	SuspectUnreadable           // it cannot read all of the transaction's offsets
	SuspectUndated              // it cannot read the gap, so it may be from before the acceptance
	SuspectOutdated             // it is from before the acceptance, and an interrupted pass may have covered the transaction
	SuspectCompacted            // it is from before the acceptance, and has compacted the transaction
)

// Suspect judges a log. discarded has its quarantined batches that are intact but contradict an acceptance.
// aborts are their AcceptedAborts, which show that an earlier acceptance had already aborted a transaction in this log.
//
// A pass removes older values before it rewrites the transaction's batches, and records how far it got only at its end.
// So any compaction counts.
func Suspect[D ~Decision](decisions []D, gaps Ranges, log Copy, discarded Ranges, aborts []Marker) (worst Suspicion) {
	for _, listed := range decisions {
		d := Decision(listed)
		if !d.Aborted || d.Last < log.Start {
			continue
		}
		unreadable := log.Quarantined.Within(Between(d.First, d.Through))
		gap := unreadable.Within(gaps)
		records, replaced := unreadable.Without(gap).Within(Between(d.First, d.Last+1)), gap.Within(discarded)
		outdated := len(replaced) > 0 && !slices.ContainsFunc(aborts, func(m Marker) bool {
			return m.ProducerID == d.ProducerID && d.Last < m.Offset && m.Offset < replaced[0].To // a later one may follow a commit marker
		})
		switch {
		case len(records.Within(discarded)) > 0, outdated && log.Cleaned > max(d.First, 1):
			return SuspectCompacted
		case log.Cleaned == 0:
		case outdated:
			worst = max(worst, SuspectOutdated)
		case len(gap) > 0:
			worst = max(worst, SuspectUndated)
		case len(records) > 0:
			worst = max(worst, SuspectUnreadable)
		}
	}
	return worst
}

// Successors returns the replicas that should lead instead of the damaged log, because a repair makes every other log
// follow the leader's. They are less suspect, can catch up, and would give up no record that this log can read.
func (s *Situation) Successors() (ids []int32) {
	if s.Follows || s.Own.Suspicion == NotSuspect {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(s.Others)) {
		next := s.seenFrom(id)
		if id == Store || next.Own.Suspicion >= s.Own.Suspicion || len(s.Own.Quarantined.Without(Between(0, next.Own.End))) > 0 {
			continue
		}
		source := s.Own
		source.Matched, next.Own.Matched = true, true // as they will be
		next.Others[id], next.Follows = source, false
		if len(next.assign().Missing.Without(s.Gaps).Within(s.Own.Readable())) == 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

// MoreSuspect returns the replicas that should not take the leadership from the damaged log.
func (s *Situation) MoreSuspect() []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Others)), func(id int32) bool { return s.Others[id].Suspicion <= s.Own.Suspicion })
}
