package broker

import (
	"context"
	"errors"
	"fmt"

	"ringlog/engine"
	"ringlog/internal/replication"
	"ringlog/internal/salvage"
	"ringlog/meta"
)

// DeleteToHighWatermark as an offset of DeleteRecords is the high watermark.
const DeleteToHighWatermark int64 = -1

// ErrRecordsKept is returned by DeleteRecords for a topic whose cleanup.policy
// does not contain delete, unless the request removes quarantined records and nothing after them.
var ErrRecordsKept = errors.New("broker: records of the topic are not deleted")

// DeleteRecords makes everything below offset unreadable, durably, and returns the
// log's start offset. An offset at or below the start changes nothing;
// one above the high watermark is ErrOffsetOutOfRange.
func (b *Broker) DeleteRecords(ctx context.Context, topic *Topic, partition int32, offset int64) (start int64, err error) {
	log, err := b.leaderLog(topic, partition, LeaderEpochAny)
	if err != nil {
		return -1, err
	}
	repairs := endsQuarantine(log, offset) // otherwise readers could never pass the range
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
		if err := b.setAsideBelow(topic, partition, log, offset); err != nil {
			return -1, err
		}
	}
	if err := b.trimRemote(ctx, topic, partition, offset); err != nil {
		return -1, err
	}
	if offset > frontiers.Start {
		if err := b.engine.AdvanceStart(ctx, b.logID(&topic.Partitions[partition]), offset); err != nil {
			return -1, err
		}
	}
	if err := b.awaitReplicas(ctx, topic.Topic, partition, replication.Wait{Start: offset, Timeout: replicaWaitTimeout}); err != nil {
		return -1, err
	}
	return b.LogStart(topic, partition, log.Frontiers().Start), nil
}

// setAsideBelow stores the intact records that a trim past a quarantined range deletes only because they precede it.
// It goes on if the request is canceled, so that a repeated one finds the copy made.
func (b *Broker) setAsideBelow(topic *Topic, partition int32, log *engine.Log, offset int64) error {
	local := readable(log)
	if !local.readsBelow(offset) || !b.Image().Finalized(meta.FeatureSalvage) {
		return nil
	}
	open := b.openForSalvage(log)
	open.State = engine.LogState{Frontiers: engine.Frontiers{Start: local.Start, Next: offset}}
	source, err := salvage.NewSource(b.logDirectory(log.Disk(), log.ID().String()), open)
	if err == nil {
		_, err = b.salvage.store.Add(b.closing, log.Disk(), salvage.Request{Topic: topic.Name, TopicID: topic.ID, Partition: partition,
			Log: meta.LogID(log.ID()), From: local.Start, Reason: salvage.ReasonTrim, Accepted: true}, source)
	}
	return err
}
