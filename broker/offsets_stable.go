package broker

import "context"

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

// StableBlockedMillis returns the longest time for which a transaction has been holding back a partition that this broker leads.
func (b *Broker) StableBlockedMillis() (longest int64) {
	for listed := range b.Image().Topics() {
		topic, err := b.TopicByID(listed.ID)
		for i := 0; err == nil && i < len(topic.Partitions); i++ {
			if log, err := b.leaderLog(topic, int32(i), LeaderEpochAny); err == nil {
				if since := log.UnstableSince(); since != 0 {
					longest = max(longest, b.Now()-since)
				}
			}
		}
	}
	return longest
}
