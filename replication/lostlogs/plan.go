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
	best, rival := choose(lostReplicas, usableReplicas, p.LeaderEpoch)
	slices.Sort(plan.Groups)
	plan.Broker, plan.Log, plan.Cause, plan.Remains, plan.KnownEnd = best.Broker, best.Log, best.Cause, best.Remains, knownEnd
	switch {
	case plan.Pending || plan.Error != "":
	case slices.Contains(unseen, p.Leader):
		plan.Error = fmt.Sprintf("its leader, broker %d, cannot be inspected; try again when it is up with all its disks, or fenced", p.Leader)
	case len(unseen) > 0 && !r.Partial:
		plan.Error = fmt.Sprintf("the replicas on brokers %v cannot be inspected and may be intact; start them with all their disks, or add --partial", unseen)
	case rival != nil:
		plan.Error = fmt.Sprintf("the replica on broker %d has more; run ringlog cluster elect --unclean %s", rival.Broker, adminwire.Operands(topic.Name))
	default:
		plan.Token, plan.NextOffset = best.Token, nextOffset(topic, plan.Remains, r.NextOffset)
	}
	return plan, true
}

// candidate is a replica with the part of its remains that counts in a comparison.
type candidate struct {
	replica *Replica
	Remains
}

// choose returns the most complete of the lost replicas, and a usable one that should be elected instead, or nil.
func choose(lost, usable []*Replica, leaderEpoch int32) (best, rival *Replica) {
	all := withoutDivergedTails(slices.Concat(lost, usable), leaderEpoch)
	lostCandidates, usableCandidates := all[:len(lost)], all[len(lost):]
	chosen := mostComplete(lostCandidates)
	// An unclean election of a replica that ends before any lost one would use offsets again.
	var end int64
	for _, c := range lostCandidates {
		end = max(end, c.End)
	}
	rivals := slices.DeleteFunc(usableCandidates, func(c candidate) bool { return c.Kept() <= 0 || c.End < end })
	if winner := mostComplete(append(rivals, chosen)); winner.replica != chosen.replica {
		return chosen.replica, winner.replica
	}
	return chosen.replica, nil
}

// withoutDivergedTails ends each replica where another one has begun a later leader epoch, because that leader has
// replaced the records from there on. Among logs without gaps, the highest last epoch thus wins, and then the longest
// log, as in Kafka's unclean recovery. A replica whose epoch is unknown is compared by its offsets alone. That includes
// an epoch above the partition's, which can be corruption.
func withoutDivergedTails(replicas []*Replica, leaderEpoch int32) []candidate {
	known := func(r *Replica) bool { return r.LastEpoch != nil && r.LastEpoch.Epoch <= leaderEpoch }
	candidates := make([]candidate, len(replicas))
	for i, r := range replicas {
		candidates[i] = candidate{r, r.Remains}
		for _, other := range replicas {
			if known(r) && known(other) && other.LastEpoch.Epoch > r.LastEpoch.Epoch {
				candidates[i].Remains = candidates[i].truncated(other.LastEpoch.Start)
			}
		}
	}
	return candidates
}

// mostComplete returns the candidate that keeps the most offsets, then the one that reaches furthest, then the first.
// The end alone says little: of a log whose directory is gone, the commit journal still has the last few records.
// Offsets that one replica has deleted, as by retention, do not count for the others.
func mostComplete(candidates []candidate) candidate {
	keeping := slices.DeleteFunc(slices.Clone(candidates), func(c candidate) bool { return c.Kept() <= 0 })
	if len(keeping) == 0 {
		return candidates[0]
	}
	var start int64
	for _, c := range keeping {
		start = max(start, c.Start)
	}
	return slices.MaxFunc(keeping, func(a, b candidate) int {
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
