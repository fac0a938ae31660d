package replication

import (
	"slices"

	"ringlog/meta"
)

// A review has the first epoch that its replica missed, and later elections keep that. These facts make verdicts
// independent of the checkpointed high watermark:
//
//   - Uncommitted writes. UncommittedEpoch says since which election the ISR has stayed below its minimum, and a leader
//     that has not restarted knows its exact high watermark. Writes that either shows to be uncommitted do not count
//     against a replica under review.
//   - Repeated epochs. A replica under review has copied nothing since the epoch that it missed. Its batches of that or
//     a later epoch are therefore from a history that restored metadata has lost, and differ from the leader's even
//     under equal numbers. A doubted log stays so across restarts, and disputes its last epoch if no common record is
//     found.
//   - Forgotten elections. Restored metadata may lack a review. The skipped epochs still show a compared or unclean
//     election, so a leader whose epoch is 100 or more above a replica's last one never counts as proven. A log with a
//     higher epoch than its broker's stored metadata is doubted.
//   - Witnesses. A replica knows the ISR under which it last received records, after a restart from its stored
//     metadata. If two of those members still have the same logs and lack its suffix, the suffix is set aside as
//     presumed-uncommitted, which is only a warning. That is no proof, because both may have been restored. The same
//     warning applies to what a leader wrote since UncommittedEpoch, if it has followed nobody since and no other log
//     has older records at those offsets.
//   - The winner. A review stores the end and the epochs of the log that won. They show where the logs diverge after
//     the leader has deleted those records, and how old a leader's log is after it has restarted.
//   - Deletions. The metadata records those of users, and the winner repeats them.

// sinceElection stands for the new leader epoch in the reviews of an election, until the Elector has chosen it.
const sinceElection = -1

func (c comparison) decide(waited patience) (v meta.Verdict, decided bool) {
	if c.p.Leader == meta.NoLeader {
		return c.elect(waited)
	}
	return c.judgeReviews(waited)
}

func verdictFor(op meta.VerdictOp, s *LogSummary) meta.Verdict {
	return meta.Verdict{Op: op, Broker: s.Broker, BrokerEpoch: s.BrokerEpoch}
}

// mayHoldRecords reports whether the nth replica has ever been complete, so that its log can expose a stale one.
func (c comparison) mayHoldRecords(n int) bool {
	log, broker := c.p.Logs[n], c.p.Replicas[n]
	return log.Made && log.Previous == (meta.LogID{}) && (slices.Contains(c.p.Established(), broker) || slices.Contains(c.p.ELR, broker))
}

// best picks the most recent log of the eligible replicas, each of which is complete unless it is stale. Another
// replica wins only if that cannot lose a committed record. ambiguous says that one with a higher epoch did not.
func (c comparison) best() (best *LogSummary, ambiguous bool) {
	for _, broker := range c.p.Replicas {
		if s := c.log(broker); s != nil && slices.Contains(c.p.ELR, broker) && (best == nil || c.rank(s, best) > 0) {
			best = s
		}
	}
	for _, broker := range c.p.Replicas {
		switch s := c.log(broker); {
		case s == nil || best == nil:
		case c.supersedes(s, best) || c.moreReadable(s, best):
			next := *s // it must also be defended on behalf of the log that it replaces
			next.HighWatermark, next.KnownEpoch = max(s.HighWatermark, best.HighWatermark), max(s.KnownEpoch, best.KnownEpoch)
			best = &next
		case c.weighed(s).Epochs.Last() > best.Epochs.Last():
			ambiguous = true
		}
	}
	return best, ambiguous
}

// ready reports whether enough replicas have responded for an election.
func (c comparison) ready(waited patience, ambiguous bool) bool {
	var possible, heard int
	for n, broker := range c.p.Replicas {
		switch {
		case c.silent(broker):
			return waited == overdue
		case !c.mayHoldRecords(n):
		case c.log(broker) != nil:
			possible, heard = possible+1, heard+1
		case c.response(broker) != nil: // it has failed
		case waited == waitForAll && !c.missed(broker):
			return false
		default:
			possible++
		}
	}
	return waited == overdue || heard == possible || heard >= witnessesMin && !ambiguous
}

// elect chooses the leader of a leaderless partition, and says which replicas may not simply follow it.
func (c comparison) elect(waited patience) (v meta.Verdict, decided bool) {
	best, ambiguous := c.best()
	if c.blocked(best) {
		return c.exclude(best, waited)
	}
	if best == nil || !c.ready(waited, ambiguous) {
		return v, false
	}
	v = verdictFor(meta.VerdictElect, best)
	v.LeaderEpoch = c.p.LeaderEpoch
	for _, broker := range c.p.Replicas {
		s := c.log(broker)
		if s != nil {
			v.LeaderEpoch = max(v.LeaderEpoch, s.Epochs.Last())
			if slices.Contains(c.p.ELR, broker) && c.commonEnd(s, best) < best.HighWatermark {
				v.Stale = append(v.Stale, broker)
			}
		}
		if s == nil || !c.disposable(s, best) {
			v.Reviews = append(v.Reviews, c.reviewAfterElection(broker, best))
		}
	}
	v.Foreign = c.foreign(best)
	return v, true
}

// exclude ends the eligibility of refuted replicas, so that they are not elected once the failed log is gone. It
// first waits for silent replicas, because one with all records can only be elected in place of an eligible one.
func (c comparison) exclude(best *LogSummary, waited patience) (v meta.Verdict, decided bool) {
	if waited != overdue && slices.ContainsFunc(c.p.Replicas, c.silent) {
		return v, false
	}
	v = verdictFor(meta.VerdictExclude, best)
	for _, broker := range c.p.ELR {
		if s := c.log(broker); s != nil && c.refuted(s) {
			v.Stale = append(v.Stale, broker)
		}
	}
	return v, len(v.Stale) > 0
}

// reviewAfterElection returns the review of a replica that was absent, or has records that the winner lacks.
func (c comparison) reviewAfterElection(broker int32, winner *LogSummary) meta.Review {
	review, found := c.p.Review(broker)
	if !found || c.missed(winner.Broker) || winner.End < review.Winner.End {
		shared := winner
		if review.Since > 0 && !c.foreign(winner) {
			shared = winner.below(winner.startOf(review.Since))
		}
		review.Winner = meta.Winner{Broker: winner.Broker, End: shared.End, LastEpoch: shared.Epochs.Last(), KnownEpoch: winner.KnownEpoch}
	}
	if review.SetAside, review.From, review.Uncommitted = false, 0, false; !found {
		review.Since = sinceElection
	}
	if s := c.log(broker); s != nil {
		review.SetAside, review.From = true, c.commonEnd(s, winner)
		review.Uncommitted = c.uncommitted(s, review.From)
	}
	// A foreign winner exchanges the histories: what the others received since it left is now the lost one.
	switch left, _ := c.p.Review(winner.Broker); {
	case !c.foreign(winner):
	case review.Since == left.Since:
		review.Since = sinceElection
	case !found || review.Since > left.Since:
		review.Since = left.Since
	}
	return review
}

// challenges reports whether s would win if the leader's election were repeated.
func (c comparison) challenges(s, leader *LogSummary) bool {
	return c.supersedes(s, leader) || slices.Contains(c.p.ELR, s.Broker) && !c.supersedes(leader, s) &&
		compareEnds(c.weighed(s), c.weighed(leader)) > 0
}

// judgeReviews compares the replicas under review with the leader. A better log replaces the leader. Any other is
// released, after it has set aside what the leader lacks and may have been committed.
func (c comparison) judgeReviews(waited patience) (v meta.Verdict, decided bool) {
	leader := c.log(c.p.Leader)
	if leader == nil {
		return v, false
	}
	v = verdictFor(meta.VerdictDismiss, leader)
	for _, review := range c.p.Reviews {
		switch s := c.log(review.Broker); {
		case s == nil || review.SetAside && s.End > review.From:
		case c.challenges(s, leader):
			return verdictFor(meta.VerdictWithdraw, s), true
		case c.disposable(s, leader) && c.disputedFrom(s) == s.End:
			continue
		case waited != overdue && c.awaitsTieBreak(s, leader):
		default:
			review.SetAside, review.From = true, min(c.commonEnd(s, leader), c.disputedFrom(s))
			review.Uncommitted = c.uncommitted(s, review.From)
		}
		v.Reviews = append(v.Reviews, review)
	}
	// A released replica would let the leader commit, and the silent one could then no longer replace it.
	if waited != overdue && c.p.UncommittedEpoch > 0 && slices.ContainsFunc(c.p.Reviews, func(r meta.Review) bool { return c.silent(r.Broker) }) {
		return v, false
	}
	return v, !slices.Equal(v.Reviews, c.p.Reviews)
}

// awaitsTieBreak reports whether s has a higher epoch than the leader, and an absent eligible replica could tell which
// of the two holds the committed records.
func (c comparison) awaitsTieBreak(s, leader *LogSummary) bool {
	return c.p.UncommittedEpoch > 0 && !c.givenUp(s) && c.weighed(s).Epochs.Last() > c.weighed(leader).Epochs.Last() &&
		slices.ContainsFunc(c.p.ELR, func(broker int32) bool { return c.missed(broker) && c.response(broker) == nil })
}

// disputedFrom returns the first committed offset that s has refused to truncate and still holds, or s.End.
func (c comparison) disputedFrom(s *LogSummary) int64 {
	for _, d := range c.p.Disputes {
		if d.Broker == s.Broker && d.Committed() {
			return min(d.From, s.End)
		}
	}
	return s.End
}
