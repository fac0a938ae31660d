package lagwatch

import (
	"context"
	"iter"
	"slices"

	"ringlog/group"
	"ringlog/meta"
)

// LogRanges asks the leaders of partitions where their logs start and end. It leaves out those for which that is unknown.
// It also works while the monitor is off.
func (w *Watch) LogRanges(ctx context.Context, partitions iter.Seq[group.TopicPartition]) map[group.TopicPartition]group.LogRange {
	byLeader := map[int32][]lagPosition{}
	for name := range partitions {
		topic, err := w.TopicByID(name.Topic)
		if err != nil {
			continue
		}
		// Without remote segments in the metadata, the store may still have records that its next check restores.
		if topic.Config.Tier.Enabled && w.RemoteLog(topic, name.Partition).Empty() {
			continue
		}
		if p, ok := topic.Partition(name.Partition); ok && p.Leader != meta.NoLeader {
			byLeader[p.Leader] = append(byLeader[p.Leader], lagPosition{name.Topic, group.Position{Partition: name.Partition, Offset: group.NoOffset}})
		}
	}
	ranges := map[group.TopicPartition]group.LogRange{}
	for leader, positions := range byLeader {
		for batch := range slices.Chunk(positions, lagPrefetchBatch) {
			seen, err := w.calls.lagObserveMany.Call(ctx, leader, batch)
			if err != nil || len(seen) != len(batch) {
				break
			}
			for i, look := range seen {
				if look != nil {
					end := max(look.End, look.LogEnd) // a new leader's high watermark can lie far below its predecessor's
					ranges[group.TopicPartition{Topic: batch[i].Topic, Partition: batch[i].Partition}] = group.LogRange{Start: look.Start, End: end}
				}
			}
		}
	}
	return ranges
}
