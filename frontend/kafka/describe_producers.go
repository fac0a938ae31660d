package kafka

// DescribeProducers (key 61): version 0 (KIP-664).
//
// What this broker's replica remembers of idempotent producers. The coordinator epoch is the serial number of
// the last marker, or -1.

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/internal/base/overlap"
	"ringlog/meta"
)

func describeProducers(ctx context.Context, c *call, asked *kmsg.DescribeProducersRequest, answer *kmsg.DescribeProducersResponse) {
	serveSalvageTag(c, &asked.UnknownTags, &answer.UnknownTags, false)
	seen := make(map[broker.PartitionName]bool)
	var lookups []func()
	for i := range asked.Topics {
		described := kmsg.NewDescribeProducersResponseTopic()
		described.Topic = asked.Topics[i].Topic
		for _, number := range asked.Topics[i].Partitions {
			name := broker.PartitionName{Topic: described.Topic, Partition: number}
			if seen[name] {
				continue
			}
			seen[name] = true
			at := len(described.Partitions)
			described.Partitions = append(described.Partitions, kmsg.DescribeProducersResponseTopicPartition{})
			lookups = append(lookups, func() { answer.Topics[i].Partitions[at] = c.describeProducersOf(ctx, name) })
		}
		answer.Topics = append(answer.Topics, described)
	}
	overlap.Each(len(lookups), overlap.Reads, func(i int) { lookups[i]() })
}

func (c *call) describeProducersOf(ctx context.Context, name broker.PartitionName) kmsg.DescribeProducersResponseTopicPartition {
	described := kmsg.NewDescribeProducersResponseTopicPartition()
	described.Partition = name.Partition
	b := c.session.protocol.broker
	topic, err := b.Topic([]byte(name.Topic))
	if err != nil {
		err = cmp.Or(meta.CheckTopicName(name.Topic), err)
	}
	var producers []broker.ActiveProducer
	if err == nil {
		producers, err = b.ReplicaProducers(ctx, topic, name.Partition)
	}
	described.ErrorCode, described.ErrorMessage = c.answerTo(err)
	for i := range producers {
		producer := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		producer.ProducerID, producer.ProducerEpoch = producers[i].ID, int32(producers[i].Epoch)
		producer.LastSequence, producer.LastTimestamp = producers[i].LastSequence, producers[i].LastTimestamp
		producer.CoordinatorEpoch = -1
		if producers[i].MarkerSerial != 0 {
			producer.CoordinatorEpoch = producers[i].MarkerSerial
		}
		if producers[i].InTransaction {
			producer.CurrentTxnStartOffset = producers[i].TransactionStart
		}
		described.ActiveProducers = append(described.ActiveProducers, producer)
	}
	return described
}
