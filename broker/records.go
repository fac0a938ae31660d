package broker

import (
	"context"
	"fmt"

	"ringlog/broker/internal/node"
	"ringlog/replication"
)

// DeleteToHighWatermark as an offset of DeleteRecords is the high watermark.
const DeleteToHighWatermark int64 = -1

// ErrRecordsKept is returned by DeleteRecords for a topic whose cleanup.policy
// does not contain delete, unless the request removes quarantined records and nothing after them.
var ErrRecordsKept = node.ErrRecordsKept

// DeleteRecords makes everything below offset unreadable, durably, and returns the
// log's start offset. An offset at or below the start changes nothing;
// one above the high watermark is ErrOffsetOutOfRange.
func (b *Broker) DeleteRecords(ctx context.Context, topic *Topic, partition int32, offset int64) (start int64, err error) {
	log, err := b.node.LeaderLog(topic, partition, LeaderEpochAny)
	if err != nil {
		return -1, err
	}
	// Readers could never pass a quarantined range, so every topic accepts its trim.
	trim := b.repair.Damage.PlanRepairTrim(topic, partition, log, offset)
	repairs := trim != nil
	if err := topic.CheckWritable(); err != nil && !repairs {
		return -1, err
	}
	if !topic.Config.Delete && !repairs {
		return -1, fmt.Errorf("%w: cleanup.policy of %s does not contain delete", ErrRecordsKept, topic.Name)
	}
	if err := b.confirmLeader(ctx, topic.Topic, partition); err != nil {
		return -1, fmt.Errorf("%w: %v", ErrNotLeader, err)
	}
	frontiers := log.Frontiers()
	if offset == DeleteToHighWatermark {
		offset = frontiers.HighWatermark
	}
	if offset < 0 || offset > frontiers.HighWatermark {
		return -1, fmt.Errorf("%w: %d, the high watermark of %s-%d is %d", ErrOffsetOutOfRange, offset, topic.Name, partition, frontiers.HighWatermark)
	}
	if repairs {
		if err := b.repair.Damage.SetAsideTrimmed(topic, partition, log, trim); err != nil {
			return -1, err
		}
	}
	if err := b.tiers.Trim(ctx, topic, partition, offset); err != nil {
		return -1, err
	}
	if err := b.repair.Deletions.Record(ctx, topic, partition, log, offset); err != nil {
		return -1, err
	}
	if offset > frontiers.Start {
		if err := b.engine.AdvanceStart(ctx, b.node.LogID(&topic.Partitions[partition]), offset); err != nil {
			return -1, err
		}
	}
	if err := b.awaitReplicas(ctx, topic.Topic, partition, replication.Wait{Start: offset, Timeout: node.ReplicaWaitTimeout}); err != nil {
		return -1, err
	}
	return b.tiers.LogStart(topic, partition, log.Frontiers().Start), nil
}
