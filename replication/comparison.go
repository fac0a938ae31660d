package replication

import (
	"cmp"
	"slices"

	"ringlog/internal/base/planted"
	"ringlog/meta"
)

// comparison is one partition and what its replicas responded. This file has the rules for pairs of logs, and
// verdict.go the decisions that follow from them.
type comparison struct {
	image     *meta.Image
	p         *meta.Partition
	responses []*LogSummary
}

func (c comparison) response(broker int32) *LogSummary {
	for _, s := range c.responses {
		if s.Broker == broker {
			return s
		}
	}
	return nil
}

// log returns a replica's summary, or nil if it did not respond or is unusable.
func (c comparison) log(broker int32) *LogSummary {
	if s := c.response(broker); s != nil && !s.Failed {
		return s
	}
	return nil
}

// silent reports whether a running replica has yet to respond.
func (c comparison) silent(broker int32) bool {
	return c.response(broker) == nil && c.image.Alive(broker)
}

// refuted reports whether an eligible replica whose log has failed shows that s lacks committed records.
func (c comparison) refuted(s *LogSummary) bool {
	return slices.ContainsFunc(c.responses, func(failed *LogSummary) bool {
		current := slices.Contains(c.p.ELR, failed.Broker) && !c.missed(failed.Broker) && s.Epochs.Last() <= max(failed.Led, failed.Epochs.Last())
		return failed.Failed && current && c.commonEnd(failed, s) < failed.HighWatermark
	})
}

// failedWitnesses returns the running eligible replicas whose logs are listed as offline. Each may refute a candidate.
func (c comparison) failedWitnesses() []int32 {
	return slices.DeleteFunc(slices.Clone(c.p.ELR), func(broker int32) bool {
		return !c.image.Alive(broker) || !c.image.OnOfflineDisk(c.p, broker) || c.missed(broker)
	})
}

// blocked reports whether a failed log keeps best from being elected, by refuting it or by not having responded.
func (c comparison) blocked(best *LogSummary) bool {
	return best != nil && (c.refuted(best) || slices.ContainsFunc(c.failedWitnesses(), c.silent))
}

// missed reports whether a replica has not been compared since an earlier election.
func (c comparison) missed(broker int32) bool {
	_, reviewed := c.p.Review(broker)
	return reviewed || slices.Contains(c.p.Uncompared, broker)
}

// givenUp reports whether an unclean election has given up what only s holds.
func (c comparison) givenUp(s *LogSummary) bool {
	review, _ := c.p.Review(s.Broker)
	return review.Accepted
}

// mayHaveMissedTrim reports whether s has records that other has deleted, and went uncompared below the level floor,
// where the metadata recorded no deletion. Only such a replica has a review without an epoch or a dispute.
func (c comparison) mayHaveMissedTrim(s, other *LogSummary) bool {
	review, found := c.p.Review(s.Broker)
	disputes := slices.ContainsFunc(c.p.Disputes, func(d meta.Dispute) bool { return d.Broker == s.Broker })
	return found && review.Since == 0 && !disputes && s.Start < other.Start && c.p.Deleted == (meta.Deletion{})
}

// foreignFrom returns where the batches begin that s cannot have received in the history that the metadata knows,
// because it has copied nothing in their epochs. That is s.End if there are none.
func (c comparison) foreignFrom(s *LogSummary) int64 {
	if review, _ := c.p.Review(s.Broker); review.Since > 0 {
		return s.startOf(review.Since)
	}
	return s.End
}

func (c comparison) foreign(s *LogSummary) bool { return c.foreignFrom(s) < s.End }

// commonEnd returns the offset below which two logs have the same records, even if an epoch was issued twice.
func (c comparison) commonEnd(a, b *LogSummary) int64 {
	reviewA, _ := c.p.Review(a.Broker)
	reviewB, _ := c.p.Review(b.Broker)
	if reviewA.Since == reviewB.Since { // they missed the same epochs, so they have the same history
		return commonEnd(a, b)
	}
	return min(commonEnd(a, b), c.foreignFrom(a), c.foreignFrom(b), inherited(a, reviewA, b), inherited(b, reviewB, a))
}

// inherited bounds what other can have of the records of s, once it has deleted all that it had at the election that
// s missed. Its epochs then no longer show where the logs diverge.
func inherited(s *LogSummary, review meta.Review, other *LogSummary) int64 {
	switch winner := review.Winner; {
	case winner == (meta.Winner{}) || len(other.Epochs) > 0 && other.Epochs[0].Epoch < review.Since:
		return s.End
	case winner.LastEpoch < 0:
		return winner.End
	default:
		return min(winner.End, s.startOf(winner.LastEpoch+1))
	}
}

// knownEpoch returns the last epoch in which other may have helped to commit records that s lacks. A restart raises
// other.KnownEpoch, but nothing was committed if it has only led alone since s missed its election.
func (c comparison) knownEpoch(other, s *LogSummary) int32 {
	review, _ := c.p.Review(s.Broker)
	if winner := review.Winner; winner != (meta.Winner{}) && winner.Broker == other.Broker && 0 < c.p.UncommittedEpoch && c.p.UncommittedEpoch <= review.Since {
		return min(other.KnownEpoch, winner.KnownEpoch)
	}
	return other.KnownEpoch
}

// uncommitted reports whether two replicas that a commit had to wait for lack the records of s from offset on, or s
// wrote them alone. That is no proof, because two replicas may have been restored, so it only decides whether their
// salvage is a failure or a warning.
func (c comparison) uncommitted(s *LogSummary, offset int64) bool {
	if review, _ := c.p.Review(s.Broker); review.Doubtful {
		return false
	}
	witnesses := 0
	for _, broker := range s.Peers {
		if peer := c.log(broker); peer != nil && c.commonEnd(s, peer) <= offset || peer == nil && slices.Contains(c.p.ISR, broker) {
			witnesses++
		}
	}
	presumed := witnesses >= witnessesMin || c.wroteAlone(s, offset)
	return presumed && s.HighWatermark <= offset && !c.foreign(s) && c.disputedFrom(s) == s.End
}

// wroteAlone reports whether s wrote its records from offset on while the ISR was too small to commit them. It is false
// if another log has older records there, because s may then have led from a restored disk.
func (c comparison) wroteAlone(s *LogSummary, offset int64) bool {
	hasOlder := func(other *LogSummary) bool {
		return other.Broker != s.Broker && (other.startOf(s.Epochs.Last()+1) > offset || c.foreign(other))
	}
	return s.AloneSince > 0 && s.startOf(s.AloneSince) <= offset && !slices.ContainsFunc(c.responses, hasOlder)
}

// contested reports whether a replica that missed an election is back and may still win.
func (c comparison) contested() bool {
	return slices.ContainsFunc(c.p.Reviews, func(r meta.Review) bool { return c.log(r.Broker) != nil && !r.Accepted && !r.SetAside })
}

// weighed returns the part of s that counts in an election. Records that an unproven leader wrote and certainly did
// not commit must not outweigh those of a replica that missed its election.
func (c comparison) weighed(s *LogSummary) *LogSummary {
	if !c.contested() || c.foreign(s) {
		return s
	}
	end := s.End
	if c.p.UncommittedEpoch > 0 {
		end = s.startOf(c.p.UncommittedEpoch)
	}
	lastLed := c.p.LeaderEpoch
	if c.p.Leader == meta.NoLeader {
		lastLed--
	}
	for _, leader := range c.responses {
		if leader.Led == lastLed && lastLed > 0 {
			end = min(end, max(s.startOf(lastLed), leader.HighWatermark))
		}
	}
	return s.below(max(end, s.HighWatermark))
}

// rank orders the logs of eligible replicas.
func (c comparison) rank(a, b *LogSummary) int {
	starts := cmp.Compare(b.Start, a.Start) // the winner repeats what users have deleted
	return cmp.Or(compareEnds(c.weighed(a), c.weighed(b)), compareEnds(a, b), cmp.Compare(b.Unreadable, a.Unreadable), starts)
}

// supersedes reports whether s can lead instead of other without losing a record that other knows to be committed or
// may have helped to commit.
func (c comparison) supersedes(s, other *LogSummary) bool {
	s, other = c.weighed(s), c.weighed(other)
	switch common := c.commonEnd(s, other); {
	case c.givenUp(s) || planted.ElectWithoutComparing.On() || other.HighWatermark > common:
		return false
	case c.mayDivergeFalsely(s, common) && c.shared(other, common):
		return false
	case s.HighWatermark > common:
		return true
	case c.mayHaveMissedTrim(s, other):
		return false
	case common == other.End:
		return s.End > other.End
	}
	// The logs diverge. A higher last epoch is not enough: a still later leader may have committed the records of other.
	return s.Epochs.Last() > other.Epochs.Last() && s.Epochs.Last() >= c.knownEpoch(other, s)
}

// mayDivergeFalsely reports whether s may differ from another log at offset only because its last epoch is corrupt.
// That is harmless in an eligible replica, which has every committed record.
func (c comparison) mayDivergeFalsely(s *LogSummary, offset int64) bool {
	return s.EpochUnconfirmed && offset == s.startOf(s.Epochs.Last()) && !slices.Contains(c.p.ELR, s.Broker) && !c.shared(s, offset)
}

// shared reports whether another replica has the record that s has at offset.
func (c comparison) shared(s *LogSummary, offset int64) bool {
	return slices.ContainsFunc(c.responses, func(other *LogSummary) bool { return other.Broker != s.Broker && commonEnd(s, other) > offset })
}

// moreReadable reports whether s has the same records as other, and can read more of them.
func (c comparison) moreReadable(s, other *LogSummary) bool {
	return s.Unreadable < other.Unreadable && s.End == other.End && c.commonEnd(s, other) == s.End
}

// disposable reports whether what s has beyond the leader's log was provably never committed: a proven leader wrote
// other records at those offsets, and no later one can have preferred those of s.
func (c comparison) disposable(s, leader *LogSummary) bool {
	common := c.commonEnd(s, leader)
	if common == s.End {
		return true
	}
	if c.mayDivergeFalsely(leader, common) {
		return false
	}
	// An election that s missed has skipped at least this far. Restored metadata may no longer show it.
	proven := leader.below(leader.startOf(s.Epochs.Last() + epochSkipMin))
	if review, _ := c.p.Review(s.Broker); review.Since > 0 {
		proven = proven.below(proven.startOf(review.Since))
	}
	return s.HighWatermark <= common && proven.End > common && proven.below(common+1).Epochs.Last() > s.Epochs.Last() && proven.Epochs.Last() >= s.KnownEpoch
}
