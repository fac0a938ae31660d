package kafka

// DeleteRecords (key 21): versions 0 to 2.
//
//	0    the offset before which records go (KIP-107); -1 is the high watermark
//	1    may be throttled
//	2    flexible
//
// An offset at or below the start of the log changes nothing and succeeds; one
// above the high watermark is OFFSET_OUT_OF_RANGE. A topic that does not delete is
// POLICY_VIOLATION.

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/internal/base/overlap"
)

func deleteRecords(ctx context.Context, c *call, asked *kmsg.DeleteRecordsRequest, answer *kmsg.DeleteRecordsResponse) {
	serveSalvageTag(c, &asked.UnknownTags, &answer.UnknownTags, true)
	ctx, cancel := within(ctx, asked.TimeoutMillis)
	defer cancel()
	serveGapTag(ctx, c, &asked.UnknownTags, &answer.UnknownTags)
	last := make(map[broker.PartitionName]*kmsg.DeleteRecordsRequestTopicPartition) // of duplicates the last applies
	for _, topic := range asked.Topics {
		for j := range topic.Partitions {
			last[broker.PartitionName{Topic: topic.Topic, Partition: topic.Partitions[j].Partition}] = &topic.Partitions[j]
		}
	}
	var deletions []func()
	for i := range asked.Topics {
		topic, unknown := c.session.protocol.broker.Topic([]byte(asked.Topics[i].Topic))
		answered := kmsg.NewDeleteRecordsResponseTopic()
		answered.Topic = asked.Topics[i].Topic
		var partitions []*kmsg.DeleteRecordsRequestTopicPartition
		for j := range asked.Topics[i].Partitions {
			partition := &asked.Topics[i].Partitions[j]
			if last[broker.PartitionName{Topic: answered.Topic, Partition: partition.Partition}] == partition {
				partitions = append(partitions, partition)
			}
		}
		answered.Partitions = make([]kmsg.DeleteRecordsResponseTopicPartition, len(partitions))
		for j, partition := range partitions {
			deletions = append(deletions, func() {
				answered.Partitions[j] = c.deleteBelow(ctx, topic, unknown, partition)
			})
		}
		if len(answered.Partitions) > 0 {
			answer.Topics = append(answer.Topics, answered)
		}
	}
	overlap.Each(len(deletions), overlap.Waits, func(i int) { deletions[i]() })
}

func (c *call) deleteBelow(ctx context.Context, topic *broker.Topic, err error, asked *kmsg.DeleteRecordsRequestTopicPartition) kmsg.DeleteRecordsResponseTopicPartition {
	p := kmsg.NewDeleteRecordsResponseTopicPartition()
	p.Partition, p.LowWatermark = asked.Partition, -1
	if err == nil {
		p.LowWatermark, err = c.session.protocol.broker.DeleteRecords(ctx, topic, asked.Partition, asked.Offset)
	}
	p.ErrorCode = c.failed(err)
	return p
}
