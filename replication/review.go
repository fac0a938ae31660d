package replication

import (
	"ringlog/meta"
	"ringlog/replication/salvage"
)

// awaitReview keeps a follower at rest until the Elector releases it, and carries out an order to set records aside.
// If that fails, the log keeps them and the partition is disputed.
func (p *partition) awaitReview(review meta.Review) {
	p.stopFollowing()
	p.standBy()
	switch {
	case !review.SetAside || p.state.Next <= review.From:
	case p.node.now < p.retryAt:
		p.later()
	default:
		reason := salvage.ReasonDivergence
		if review.Accepted {
			reason = salvage.ReasonUncleanElection
		} else if review.Uncommitted {
			reason = salvage.ReasonUncommitted
		}
		p.setAsideAndRewind(review.From, reason, review.Accepted || review.Uncommitted, func(error) { p.dispute(review.From, p.state.Next) })
	}
}

// repeatDeletion makes a leader delete what a user had deleted before it was elected.
func (p *partition) repeatDeletion() {
	s, deleted := &p.state, p.meta.Deleted
	if p.advancing || deleted.Offset <= s.Start {
		return
	}
	switch start := min(DeletedBelow(deleted, s), s.HighWatermark); {
	case start <= s.Start:
	case p.node.now < p.retryAt:
		p.later()
	default:
		p.advancing = true
		p.node.options.Engine.StartAdvance(p.log, start, p.whenDone(&p.advancing))
	}
}
