package lostlogs

import (
	"cmp"
	"fmt"
	"slices"

	"ringlog/internal/adminwire"
	"ringlog/meta"
)

// New records start at a multiple of offsetStep, at least offsetMargin above all that is known of the lost ones. An
// offset that was used again would make a consumer skip the new record, or a sink take it for a duplicate.
const offsetStep, offsetMargin = 1_000_000_000, 100_000_000

// ShouldRecord reports whether a log that ends at end has grown so far beyond what the metadata knows that a replacement
// might soon use its offsets again.
func ShouldRecord(p *meta.Partition, end int64) bool { return end-p.Reached >= offsetMargin/2 }

// NextOffsetMax bounds Request.NextOffset. Every 2^30 offsets of a gap take a segment.
const NextOffsetMax = 1 << 44

// Plan decides about one partition from the responses of the brokers. It reports false if the partition needs no
// acceptance, because a usable replica leads or is about to.
func Plan(topic *meta.Topic, p *meta.Partition, responses []Replica, r Request) (plan Partition, needed bool) {
	plan = Partition{Topic: topic.Name, Partition: p.ID}
	var lostReplicas, usableReplicas []*Replica
	knownEnd := p.Reached
	unseen := slices.Clone(p.Replicas)
	for i := range responses {
		replica := &responses[i]
		plan.Groups, knownEnd = append(plan.Groups, replica.Groups...), max(knownEnd, replica.CommittedMax)
		if log, hosted := p.Log(replica.Broker); !hosted || log.ID.String() != replica.Log || replica.State == StateOffline {
			continue
		}
		unseen = slices.DeleteFunc(unseen, func(id int32) bool { return id == replica.Broker })
		knownEnd = max(knownEnd, replica.KnownEnd)
		plan.Pending, plan.BytesDone = plan.Pending || replica.Pending, plan.BytesDone+replica.BytesDone
		switch {
		case replica.State == StateLost:
			if replica.Error != "" {
				plan.Error = fmt.Sprintf("broker %d cannot read its log: %s", replica.Broker, replica.Error)
			}
			lostReplicas = append(lostReplicas, replica)
		case slices.Contains(p.ISR, replica.Broker) || slices.Contains(p.ELR, replica.Broker):
			return plan, false
		default:
			usableReplicas = append(usableReplicas, replica)
		}
	}
	if len(lostReplicas) == 0 {
		return plan, false
	}
	best := mostComplete(lostReplicas)
	// An unclean election of a replica that ends before any lost one would use offsets again.
	end := slices.MaxFunc(lostReplicas, func(a, b *Replica) int { return cmp.Compare(a.End, b.End) }).End
	usableReplicas = slices.DeleteFunc(usableReplicas, func(r *Replica) bool { return r.Kept() == 0 || r.End < end })
	rival := mostComplete(append(usableReplicas, best))
	slices.Sort(plan.Groups)
	plan.Broker, plan.Log, plan.Cause, plan.Remains, plan.KnownEnd = best.Broker, best.Log, best.Cause, best.Remains, knownEnd
	switch {
	case plan.Pending || plan.Error != "":
	case slices.Contains(unseen, p.Leader):
		plan.Error = fmt.Sprintf("its leader, broker %d, cannot be inspected; try again when it is up with all its disks, or fenced", p.Leader)
	case len(unseen) > 0 && !r.Partial:
		plan.Error = fmt.Sprintf("the replicas on brokers %v cannot be inspected and may be intact; start them with all their disks, or add --partial", unseen)
	case rival != best:
		plan.Error = fmt.Sprintf("the replica on broker %d has more; run ringlog cluster elect --unclean %s", rival.Broker, adminwire.Operands(topic.Name))
	default:
		plan.Token, plan.NextOffset = best.Token, nextOffset(topic, plan.Remains, r.NextOffset)
	}
	return plan, true
}

// mostComplete returns the replica that keeps the most offsets, then the one that reaches furthest, then the first.
// The end alone says little: of a log whose directory is gone, the commit journal still has the last few records.
// Offsets that one replica has deleted, as by retention, do not count for the others.
func mostComplete(replicas []*Replica) *Replica {
	keeping := slices.DeleteFunc(slices.Clone(replicas), func(r *Replica) bool { return r.Kept() == 0 })
	if len(keeping) == 0 {
		return replicas[0]
	}
	var start int64
	for _, r := range keeping {
		start = max(start, r.Start)
	}
	return slices.MaxFunc(keeping, func(a, b *Replica) int {
		return cmp.Or(cmp.Compare(a.keptFrom(start), b.keptFrom(start)), cmp.Compare(a.End, b.End), cmp.Compare(a.Kept(), b.Kept()))
	})
}

// nextOffset leaves no gap in a mirrored partition, whose offsets are the source's, or in an internal one. The
// offsets topic gets a gap of one offset, which tells its coordinators of the loss.
func nextOffset(topic *meta.Topic, r Remains, least int64) int64 {
	if topic.Name == meta.OffsetsTopic {
		return r.End + 1
	}
	if topic.ReadOnly() || topic.Internal {
		return r.End
	}
	known := min(r.KnownEnd, r.End+NextOffsetMax) // a client can commit any number
	return max(least, (known+offsetMargin+offsetStep-1)/offsetStep*offsetStep)
}
