package kafka

// ListOffsets (key 2): versions 1 to 11.
//
//	1    one offset by timestamp (KIP-79); -1 is the end, -2 the start
//	2    isolation level (KIP-98)
//	4    leader epochs (KIP-320)
//	6    flexible
//	7    -3, the record with the largest timestamp (KIP-734)
//	8    -4, the first offset on a local disk (KIP-405)
//	9    -5, the last offset in the tier (KIP-1005)
//	10   a timeout (KIP-1075)
//	11   -6, the first offset not yet in the tier (KIP-1023)
//
// A special timestamp that the version does not know yet is UNSUPPORTED_VERSION,
// as in Kafka; so is one that no version knows. No record late enough: offset -1
// and timestamp -1 without an error.

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/internal/base/overlap"
	"ringlog/internal/base/retentiontag"
)

// specialTimestampMin is the version from which on a special timestamp exists.
var specialTimestampMin = map[int64]int16{
	broker.TimestampLatest:        1,
	broker.TimestampEarliest:      1,
	broker.TimestampMax:           7,
	broker.TimestampEarliestLocal: 8,
	broker.TimestampLatestTiered:  9,
	broker.TimestampPendingUpload: 11,
}

func listOffsets(ctx context.Context, c *call, asked *kmsg.ListOffsetsRequest, answer *kmsg.ListOffsetsResponse) {
	if asked.Version < 10 {
		asked.TimeoutMillis = 0 // kmsg has filled in what later versions mean by default
	}
	ctx, cancel := within(ctx, asked.TimeoutMillis)
	defer cancel()
	b := c.session.protocol.broker
	ctx = b.ShareConfirmation(ctx)
	named := make(map[broker.PartitionName]int)
	for _, topic := range asked.Topics {
		for j := range topic.Partitions {
			named[broker.PartitionName{Topic: topic.Topic, Partition: topic.Partitions[j].Partition}]++
		}
	}
	var lookups []offsetLookup
	for i := range asked.Topics {
		topic, unknown := b.Topic([]byte(asked.Topics[i].Topic))
		answered := kmsg.NewListOffsetsResponseTopic()
		answered.Topic = asked.Topics[i].Topic
		for j := range asked.Topics[i].Partitions {
			partition := &asked.Topics[i].Partitions[j]
			err := unknown
			name := broker.PartitionName{Topic: answered.Topic, Partition: partition.Partition}
			if named[name] == 0 {
				continue // a duplicate that has its response
			}
			if named[name] > 1 {
				err = fmt.Errorf("%w: duplicate partition", errInvalidRequest)
			}
			delete(named, name)
			lookups = append(lookups, offsetLookup{topic, partition, err, i, len(answered.Partitions)})
			answered.Partitions = append(answered.Partitions, kmsg.ListOffsetsResponseTopicPartition{})
		}
		answer.Topics = append(answer.Topics, answered)
	}
	overlap.Each(len(lookups), overlap.Reads, func(i int) {
		l := &lookups[i]
		answer.Topics[l.topicAt].Partitions[l.partitionAt] = c.listOffset(ctx, asked, l.topic, l.asked, l.err)
	})
}

// offsetLookup is one partition of a request, with its place in the response.
type offsetLookup struct {
	topic                *broker.Topic
	asked                *kmsg.ListOffsetsRequestTopicPartition
	err                  error
	topicAt, partitionAt int
}

func (c *call) listOffset(ctx context.Context, request *kmsg.ListOffsetsRequest, topic *broker.Topic, asked *kmsg.ListOffsetsRequestTopicPartition, err error) kmsg.ListOffsetsResponseTopicPartition {
	version, epoch := request.Version, asked.CurrentLeaderEpoch
	if version < 4 {
		epoch = broker.LeaderEpochAny
	}
	if from, special := specialTimestampMin[asked.Timestamp]; err == nil && special && version < from {
		err = fmt.Errorf("%w: timestamp %d, use version %d", errUnsupportedVersion, asked.Timestamp, from)
	}
	found := broker.ListedOffset{Offset: -1, Timestamp: -1, LeaderEpoch: -1}
	if err == nil && request.ReplicaID == debuggingReplicaID {
		found, err = c.session.protocol.broker.ListReplicaOffset(ctx, topic, asked.Partition, epoch, asked.Timestamp)
	} else if err == nil && request.IsolationLevel == isolationReadCommitted {
		found, err = c.session.protocol.broker.ListStableOffset(ctx, topic, asked.Partition, epoch, asked.Timestamp)
	} else if err == nil {
		found, err = c.session.protocol.broker.ListOffset(ctx, topic, asked.Partition, epoch, asked.Timestamp)
	}
	if version < 5 && errors.Is(err, broker.ErrOffsetNotAvailable) { // older clients do not know its code (KIP-207)
		err = broker.ErrNotLeader
	}
	p := kmsg.NewListOffsetsResponseTopicPartition()
	p.Partition = asked.Partition
	if p.ErrorCode = c.failed(err); err != nil {
		p.Offset, p.Timestamp, p.LeaderEpoch = -1, -1, -1
		return p
	}
	p.Offset, p.Timestamp, p.LeaderEpoch = found.Offset, found.Timestamp, found.LeaderEpoch
	if offset, timestamp, ok := retentiontag.Request(&asked.UnknownTags); ok {
		if status, err := c.session.protocol.broker.Tiers().LogStatus(ctx, topic, asked.Partition); err == nil {
			retentiontag.SetResponse(&p.UnknownTags, topic.RetainedSince(&status, offset, timestamp))
		}
	}
	return p
}
