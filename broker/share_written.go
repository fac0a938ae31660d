package broker

import (
	"ringlog/internal/base/share"
	"ringlog/meta"
)

// lastKnownEpoch returns the last leader epoch that is known to have begun before a position without an epoch was
// stored. A later one may have reused offsets: nothing records that a topic was once relaxed and lost its end.
func (l shareLog) lastKnownEpoch(written *share.Written) (last int32) {
	if l.relaxed() {
		return 0
	}
	if l.topic.Mirror != nil {
		last = l.topic.Mirror.PromotionEpoch // no loss precedes the first epoch of local writes
	}
	if image := l.broker.Image(); written != nil && !image.Clustered() { // in a cluster the epochs of partitions are unrelated
		last = max(last, startupEpoch(image, written.CoordinatorEpoch))
	}
	return last
}

// startupEpoch returns at most the epoch of the run in which a standalone broker's offsets topic had coordinatorEpoch.
// Each startup gives all partitions the same leader epoch, above all earlier ones.
func startupEpoch(image *meta.Image, coordinatorEpoch int32) int32 {
	offsets, exists := image.Topic(meta.OffsetsTopic)
	if coordinatorEpoch > 0 || !exists {
		return coordinatorEpoch
	}
	// The topic was created in that run. Partition epochs count startups, so older partitions show how many came before.
	var total, since int32
	for topic, p := range image.Partitions() {
		if total = max(total, p.PartitionEpoch); topic.ID == offsets.ID {
			since = max(since, p.PartitionEpoch)
		}
	}
	return max(min(total, offsets.Partitions[0].LeaderEpoch)-since, 0)
}
