package broker

import "ringlog/internal/base/share"

// lastKnownEpoch returns the last leader epoch that is known to have begun before a position without an epoch was
// stored. A later one may have reused offsets: nothing records that a topic was once relaxed and lost its end.
func (l shareLog) lastKnownEpoch(written *share.Written) (last int32) {
	if l.relaxed() {
		return 0
	}
	if l.topic.Mirror != nil {
		last = l.topic.Mirror.PromotionEpoch // no loss precedes the first epoch of local writes
	}
	if written != nil && !l.broker.Image().Clustered() { // each startup gives all partitions one epoch, above all earlier ones
		last = max(last, written.CoordinatorEpoch)
	}
	return last
}
