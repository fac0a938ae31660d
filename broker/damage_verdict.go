package broker

import (
	"errors"
	"maps"
	"slices"

	"ringlog/engine"
	"ringlog/internal/base/features"
	"ringlog/internal/repair"
	"ringlog/meta"
)

// readableLog says which offsets of a replica can be read. It is zero for a log that is not open or has failed.
type readableLog struct {
	Start, End  int64
	Quarantined []engine.OffsetRange `json:",omitempty"`
	// Bytes is the size of its segments.
	Bytes int64 `json:",omitempty"`
	// Retained has the size before any later compaction or append.
	Retained engine.RetentionOutcome `json:",omitzero"`
	// Deleted is a deletion by a user that the metadata could not record.
	Deleted meta.Deletion `json:",omitzero"`
	// Committed, Cleaned and Narrowed are those of repair.Copy. MatchedUnder is its matchedEpoch plus one.
	Committed, Cleaned int64 `json:",omitempty"`
	MatchedUnder       int32 `json:",omitempty"`
	Narrowed           bool  `json:",omitempty"`
	// GivenUp says that it has records of a gap and cannot set them aside, or has yet to be checked for those of an
	// aborted transaction. Gaps need feature level 3.
	GivenUp bool `json:",omitempty"`
	// Suspicion is that of repair.Copy. It needs a gap.
	Suspicion repair.Suspicion `json:",omitempty"`
	// Outlook is set by a leader that has lost offsets.
	Outlook *gapOutlook `json:",omitempty"`
}

// copyUnder describes the replica to a repair under a leader epoch.
func (l readableLog) copyUnder(epoch int32) repair.Copy {
	return repair.Copy{Start: l.Start, End: l.End, Committed: l.Committed, Quarantined: l.Quarantined, Cleaned: l.Cleaned,
		Matched: l.MatchedUnder == epoch+1, Narrowed: l.Narrowed, Suspicion: l.Suspicion}
}

// intactFrom returns the offset from which the log has no quarantined range.
func (l readableLog) intactFrom() int64 {
	if n := len(l.Quarantined); n > 0 {
		return l.Quarantined[n-1].To
	}
	return l.Start
}

// readsBelow reports whether any offset below offset is readable.
func (l readableLog) readsBelow(offset int64) bool {
	first := l.Start
	if len(l.Quarantined) > 0 && l.Quarantined[0].From <= first {
		first = l.Quarantined[0].To
	}
	return first < min(offset, l.End)
}

// endsQuarantine reports whether a deletion up to offset removes quarantined records, and nothing after the last ones.
func (l readableLog) endsQuarantine(offset int64) bool {
	return len(l.Quarantined) > 0 && offset > l.Quarantined[0].From && offset <= l.intactFrom()
}

// describeDamage names the quarantined offsets of a log, which must have some.
func describeDamage(name PartitionName, ranges []engine.OffsetRange) features.Damage {
	return features.Damage{Topic: name.Topic, Partition: name.Partition, From: ranges[0].From, To: ranges[len(ranges)-1].To - 1,
		Ranges: len(ranges), State: features.DamageChecking}
}

// judgeDamage decides about the damaged replica on the broker self. logs has the replicas that responded, including that
// one. replace is true only if the replica that would refill it is intact: otherwise its readable records would be
// exchanged for a copy that stops at the other's damage.
func judgeDamage(name PartitionName, p *meta.Partition, self int32, logs map[int32]readableLog) (d features.Damage, replace bool) {
	own := logs[self]
	d = describeDamage(name, own.Quarantined)
	d.State, d.TrimTo = features.DamageLost, own.intactFrom()
	for _, broker := range p.Replicas {
		switch log, responded := logs[broker]; {
		case !responded:
			d.Absent = append(d.Absent, broker)
		case log.End <= d.To: // it is behind, or is being refilled
		case len(log.Quarantined) == 0:
			d.State = features.DamageRepairing
			replace = replace || !log.GivenUp && (broker == p.Leader || p.Leader == self && slices.Contains(p.ISR, broker))
		default:
			d.TrimTo = min(d.TrimTo, log.intactFrom())
		}
	}
	if d.State == features.DamageRepairing {
		d.TrimTo, d.Absent = 0, nil
		return d, replace && !slices.ContainsFunc(p.Disputes, func(x meta.Dispute) bool { return x.Broker == self })
	}
	if len(d.Absent) > 0 {
		d.State = features.DamageWaiting
	}
	for _, log := range logs {
		d.TrimDeletes = d.TrimDeletes || log.readsBelow(d.TrimTo)
	}
	return d, false
}

// lastingRejections leaves out the leader, except in gaps. Its log can replace a follower's even if its batches do not fit
// there.
func lastingRejections(rejected map[int32]repair.Ranges, leader int32, gaps repair.Ranges) map[int32]repair.Ranges {
	if len(rejected[leader]) > 0 {
		rejected = maps.Clone(rejected)
		rejected[leader] = rejected[leader].Within(gaps)
	}
	return rejected
}

// withoutRejected returns logs in which the offsets for which a replica has supplied other records count as unreadable.
func withoutRejected(logs map[int32]readableLog, rejected map[int32]repair.Ranges) map[int32]readableLog {
	logs = maps.Clone(logs)
	for broker, log := range logs {
		log.Quarantined = rejected[broker].Union(log.Quarantined)
		logs[broker] = log
	}
	return logs
}

// judgeRanges corrects a verdict of judgeDamage, which counts only wholly intact replicas, by what a repair can do.
// gaps says that lost offsets can be accepted. failure is that of the last attempt.
func judgeRanges(d *features.Damage, s repair.Situation, leader int32, gaps bool, failure error) {
	s.Uncommitted = true
	plan := s.Plan()
	lost := plan.Missing
	if l, follows := s.Others[leader]; follows && s.Own.Matched { // at the latest the leader's log replaces this one, once it is intact
		lost = lost.Without(l.Readable().Without(s.Rejected[leader]))
	}
	if failure != nil {
		d.Error = failure.Error()
	}
	switch {
	case d.State == features.DamageRepairing:
	case len(lost) == 0:
		*d = features.Damage{Topic: d.Topic, Partition: d.Partition, From: d.From, To: d.To, Ranges: d.Ranges, Error: d.Error, State: features.DamageRepairing}
		if errors.Is(failure, errStoreAbsent) {
			d.State, d.StoreAbsent = features.DamageWaiting, true
		}
	case d.State == features.DamageWaiting, !gaps:
	case len(plan.Unsettled) > 0 || !s.Own.Matched || !s.Own.Narrowed && failure == nil:
		d.State = features.DamageChecking
	case s.Own.Narrowed:
		d.Lost = spansOf(lost)
	}
}
