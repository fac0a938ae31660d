package broker

import (
	"context"
	"time"

	"ringlog/broker/internal/node"
	"ringlog/internal/base/logend"
)

// ListStableOffset is ListOffset for a read-committed consumer: the log ends at its last stable offset.
func (b *Broker) ListStableOffset(ctx context.Context, topic *Topic, partition, leaderEpoch int32, timestamp int64) (ListedOffset, error) {
	found, err := b.ListOffset(ctx, topic, partition, leaderEpoch, timestamp)
	if err != nil {
		return found, err
	}
	switch stable := topic.LocalLog(partition).Frontiers().Stable; {
	case timestamp == TimestampLatest:
		found.Offset = min(found.Offset, stable)
	case (timestamp >= 0 || timestamp == TimestampMax) && found.Offset >= stable:
		found = noOffset
	}
	return found, nil
}

// Blocker describes the transaction at the last stable offset of a partition that this broker leads. Only its
// coordinator knows its id and timeout, so the timeout is the largest that a producer may have.
func (b *Broker) Blocker(topic *Topic, partition int32, stable int64) logend.Blocker {
	blocker := logend.Blocker{Topic: topic.Name, Partition: partition, Offset: stable,
		Timeout: time.Duration(node.ConfigInteger(b.options.Defaults, "transaction.max.timeout.ms")) * time.Millisecond}
	if log, err := b.node.LeaderLog(topic, partition, LeaderEpochAny); err == nil {
		if since := log.UnstableSince(); since != 0 {
			blocker.Blocked = time.Duration(b.Now()-since) * time.Millisecond
		}
	}
	return blocker
}

// StableBlockedMillis returns the longest time for which a transaction has been holding back a partition that this broker leads.
func (b *Broker) StableBlockedMillis() (longest int64) {
	for listed := range b.Image().Topics() {
		topic, err := b.TopicByID(listed.ID)
		for i := 0; err == nil && i < len(topic.Partitions); i++ {
			if log, err := b.node.LeaderLog(topic, int32(i), LeaderEpochAny); err == nil {
				if since := log.UnstableSince(); since != 0 {
					longest = max(longest, b.Now()-since)
				}
			}
		}
	}
	return longest
}
