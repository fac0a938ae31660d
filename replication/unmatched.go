package replication

import (
	"slices"

	"ringlog/meta"
)

// noteReview updates p.unmatched. A leader that has yet to skip to the remote end still needs it.
func (p *partition) noteReview() {
	self := p.node.options.NodeID
	if review, found := p.meta.Review(self); found || slices.Contains(p.meta.Uncompared, self) {
		p.unmatched = new(review)
	} else if p.unmatched != nil && slices.Contains(p.meta.ISR, self) && (p.log == nil || p.log.State().Next >= p.remoteEnd) {
		p.unmatched = nil
	}
}

// unmatchedFrom returns where the log may begin to differ from what was committed in its absence, or its end.
func (p *partition) unmatchedFrom() int64 {
	review, own := p.unmatched, &LogSummary{Epochs: p.state.Epochs, End: p.state.Next}
	switch {
	case review == nil:
		return own.End
	case review.Winner == (meta.Winner{}):
		return p.state.Start
	}
	return max(p.state.Start, min(inherited(own, *review, &LogSummary{}), own.startOf(review.Since)))
}
