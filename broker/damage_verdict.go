package broker

import (
	"slices"

	"ringlog/engine"
	"ringlog/internal/base/features"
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
			replace = replace || broker == p.Leader || p.Leader == self && slices.Contains(p.ISR, broker)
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
