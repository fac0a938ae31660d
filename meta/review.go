package meta

import (
	"fmt"
	"slices"
)

// Review keeps a replica from copying until its log has been compared with the leader's. A replica gets one when it
// misses an election that could not prove its winner complete, loses such an election, or reports a Dispute.
type Review struct {
	Broker int32
	// Since is the first leader epoch that the replica has missed, or 0 if that is unknown. Its batches of this or a
	// later epoch are from a history that the metadata has lost, even where the leader has the same epoch numbers.
	Since int32 `json:",omitempty"`
	// Accepted says that an unclean election has given up the records that only this replica has.
	Accepted bool `json:",omitempty"`
	// SetAside orders the replica to move its records at and above From to salvage. It is then compared again.
	SetAside bool  `json:",omitempty"`
	From     int64 `json:",omitempty"`
	// Uncommitted says that two in-sync replicas lack the records that are to be set aside.
	Uncommitted bool `json:",omitempty"`
	// Doubtful says that another replica has had to set records aside meanwhile, so its log no longer shows what it had.
	Doubtful bool `json:",omitempty"`
	// Winner is zero unless the replica missed a compared election.
	Winner Winner `json:",omitzero"`
}

// Winner describes the log that won an election, as it was then. Retention later removes its epochs, and a restart
// its KnownEpoch.
type Winner struct {
	Broker    int32
	End       int64
	LastEpoch int32 // -1 if it had no batch
	// KnownEpoch is at least the last leader epoch in which it may have helped to commit.
	KnownEpoch int32
}

// Deletion is a start offset that a user has asked for. It covers only the batches
// up to Epoch, so it never deletes a record that was written later at a lower offset.
type Deletion struct {
	Offset int64
	Epoch  int32
}

// Review returns the review of the replica on a broker, if it has one.
func (p *Partition) Review(broker int32) (Review, bool) {
	if at := slices.IndexFunc(p.Reviews, func(r Review) bool { return r.Broker == broker }); at >= 0 {
		return p.Reviews[at], true
	}
	return Review{Broker: broker}, false
}

// Provisional reports whether the leader has committed nothing since its election, and an eligible replica that was
// absent then may still replace it with a longer log.
func (p *Partition) Provisional() bool {
	return p.UncommittedEpoch > 0 && slices.ContainsFunc(p.Reviews, func(r Review) bool { return slices.Contains(p.ELR, r.Broker) })
}

// MayLackRecordsOf reports whether the leader may lack committed records of a log whose last batch has that epoch.
func (p *Partition) MayLackRecordsOf(lastEpoch int32) bool {
	return max(p.UnprovenEpoch, p.UncleanEpoch) > max(lastEpoch, 0) || lastEpoch > p.LeaderEpoch
}

// AcceptedLossOf reports whether an unclean election has given up such records.
func (p *Partition) AcceptedLossOf(lastEpoch int32) bool {
	return p.UncleanEpoch > max(lastEpoch, 0) && p.UncleanEpoch >= p.UnprovenEpoch
}

func (p *Partition) putReview(r Review) {
	p.Reviews = append(keep(p.Reviews, func(other Review) bool { return other.Broker != r.Broker }), r)
}

// acceptLoss records that the unclean election of the current epoch gives up what only these replicas hold.
func (p *Partition) acceptLoss(brokers []int32) {
	winner, _ := p.Review(p.Leader)
	for _, broker := range brokers {
		r, found := p.Review(broker)
		if r.Accepted = true; !found {
			r.Since = p.LeaderEpoch
		}
		if winner.Since > 0 {
			r.Since, r.SetAside, r.From = min(r.Since, winner.Since), false, 0
		}
		p.putReview(r)
	}
	p.ELR, p.UncommittedEpoch = except(p.ELR, brokers...), 0
}

// settleReviews derives the reviews from the disputes and from the state of the previous feature level, and drops what
// no longer applies.
func (p *Partition) settleReviews() {
	for _, broker := range p.Replicas {
		disputes := slices.ContainsFunc(p.Disputes, func(d Dispute) bool { return d.Broker == broker })
		if r, found := p.Review(broker); !found && (disputes || slices.Contains(p.Uncompared, broker)) {
			p.putReview(r)
			p.UnprovenEpoch = p.LeaderEpoch
		}
	}
	p.Uncompared = nil
	p.Reviews = keep(p.Reviews, func(r Review) bool { return slices.Contains(p.Replicas, r.Broker) && !slices.Contains(p.ISR, r.Broker) })
	if len(p.ISR) >= int(p.MinISR) {
		p.UncommittedEpoch = 0
	}
}

// ApplyReviews replaces ApplySurvey once FeatureReviewedReplicas is finalized. Its verdicts carry reviews instead of
// uncompared replicas. Its result is an Applied with one error per verdict.
type ApplyReviews struct {
	Verdicts []Verdict
}

// At returns the command that applies the verdicts at the feature level of image.
func (command ApplySurvey) At(image *Image) Command {
	if image.Finalized(FeatureReviewedReplicas) {
		return ApplyReviews(command)
	}
	return command
}

func (command ApplyReviews) apply(c *change) (Result, error) {
	return updateEach(c, command.Verdicts, func(v Verdict, p *Partition) error {
		if err := c.next.checkVerdict(v, p); err != nil {
			return err
		}
		if slices.ContainsFunc(v.Reviews, func(r Review) bool { return r.Broker == v.Broker }) {
			return fmt.Errorf("%w: broker %d cannot be under review", ErrInvalidRequest, v.Broker)
		}
		switch v.Op {
		case VerdictWithdraw:
			p.withdrawLeader()
			return nil
		case VerdictExclude:
			p.ELR = except(p.ELR, v.Stale...)
			return nil
		case VerdictElect:
			p.electCompared(v)
			if p.UncommittedEpoch == 0 || v.Foreign {
				p.UncommittedEpoch = p.LeaderEpoch
			}
			if len(v.Reviews) > 0 {
				p.UnprovenEpoch = p.LeaderEpoch
			}
		}
		p.Reviews = slices.Clone(v.Reviews)
		for n, r := range v.Reviews {
			p.Reviews[n].Doubtful = r.Doubtful || slices.ContainsFunc(v.Reviews, func(other Review) bool {
				return other.Broker != r.Broker && other.SetAside && !other.Uncommitted
			})
		}
		p.ELR = keep(p.ELR, func(broker int32) bool { r, _ := p.Review(broker); return !r.SetAside })
		p.Disputes = keep(p.Disputes, func(d Dispute) bool { _, open := p.Review(d.Broker); return open })
		return nil
	})
}
