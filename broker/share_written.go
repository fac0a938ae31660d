package broker

import (
	"context"
	"errors"
	"slices"

	"ringlog/group"
	"ringlog/internal/base/share"
	"ringlog/meta"
)

// Nothing records that a durable topic was once relaxed and lost its end. So a queue position without a leader epoch is
// compared with the log by age: records below it that were appended after it was stored have reused their offsets.

var errPositionUncommitted = errors.New("broker: the records below the position of the queue are not committed yet")

// endWhenWritten returns the start of the first leader epoch that may have begun after a position was stored, up to limit.
func (l shareLog) endWhenWritten(ctx context.Context, written share.Written, limit int64) (int64, error) {
	var first int32 // no loss precedes the first epoch of local writes
	if l.topic.Mirror != nil {
		first = l.topic.Mirror.PromotionEpoch
	}
	if image := l.broker.Image(); !image.Clustered() {
		last := max(startupEpoch(image, written.CoordinatorEpoch), first)
		if last >= l.topic.Partitions[l.partition].LeaderEpoch {
			return limit, nil
		}
		return l.endOfEpochs(ctx, last, limit)
	}
	// In a cluster the epochs of different partitions are unrelated, which leaves the timestamps.
	if l.local.Frontiers().HighWatermark < limit {
		return 0, errPositionUncommitted
	}
	newer, err := l.broker.ListOffset(ctx, l.topic, l.partition, l.leaderEpoch, written.Millis+1)
	if err != nil || newer.Offset < 0 || newer.Offset >= limit {
		return limit, err
	}
	return l.endOfEpochs(ctx, max(newer.LeaderEpoch-1, first), limit)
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

// addQueueEpochs has the leaders load such positions of the groups coordinated here, so that an idle queue has an epoch
// before the next loss.
func (b *Broker) addQueueEpochs() {
	for sleep(b.closing, queueSweepRetry); b.closing.Err() == nil; sleep(b.closing, queueSweepInterval) {
		ctx, cancel := context.WithTimeout(b.closing, queueSweepRetry)
		pages, _ := AskAllGroups[*group.Listed](ctx, b, listQueues) // the next round covers partitions that are loading
		cancel()
		for _, page := range pages {
			for _, g := range page.Groups {
				if stored, err := b.shareStates(b.closing, g.GroupID); err == nil {
					b.describeStates(b.closing, g.GroupID, slices.DeleteFunc(stored.States, func(s group.ShareState) bool { return s.Written == nil }))
				}
			}
		}
	}
}
