// Package readable finds how far a partition can be read while its leader cannot confirm its end.
//
// Such a leader rejects ListOffsets with OFFSET_NOT_AVAILABLE, because a successor may have committed more, but it still
// serves the records that it knows to be committed. The offsets from this package are lower bounds. They suit commands
// that print, and must not decide a reset, a trim or a lag.
//
// This package is implementation, and can change in any release.
package readable

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/quotafetch"
)

const (
	// End is the timestamp that stands for the end of a partition.
	End int64 = -1
	// debuggingReplica asks for the offsets of one replica, which needs no confirmation.
	debuggingReplica int32 = -2
)

// Query is what a listing asked for.
type Query struct {
	Topic string
	// Timestamp is End or epoch milliseconds. Without a record that late, the result is the end.
	Timestamp int64
	// Committed makes the end the last stable offset instead of the high watermark.
	Committed bool
}

// Fill replaces OFFSET_NOT_AVAILABLE in a listing by what the leaders serve, and returns those partitions in order.
// A partition that cannot be read either keeps its error.
func Fill(ctx context.Context, client *kgo.Client, listed kadm.ListedOffsets, q Query) (unconfirmed []int32) {
	var topics kadm.TopicDetails
	for partition, offset := range listed[q.Topic] {
		if !errors.Is(offset.Err, kerr.OffsetNotAvailable) {
			continue
		}
		if topics == nil {
			topics, _ = kadm.NewClient(client).ListTopicsWithInternal(ctx, q.Topic) // a failure leaves no partitions
		}
		detail, known := topics[q.Topic].Partitions[partition]
		if !known {
			break
		}
		if found, ok := q.lookUp(ctx, client.Broker(int(detail.Leader)), topics[q.Topic].ID, partition); ok {
			offset.Offset, offset.Err = found, nil
			listed[q.Topic][partition], unconfirmed = offset, append(unconfirmed, partition)
		}
	}
	slices.Sort(unconfirmed)
	return unconfirmed
}

func (q Query) lookUp(ctx context.Context, leader *kgo.Broker, id kadm.TopicID, partition int32) (int64, bool) {
	offset, ok := q.replicaOffset(ctx, leader, partition)
	switch {
	case ok && q.Timestamp == End:
		return q.fetchEnd(ctx, leader, id, partition, offset)
	case ok && offset < 0:
		q.Timestamp = End
		return q.lookUp(ctx, leader, id, partition)
	}
	return offset, ok
}

func (q Query) replicaOffset(ctx context.Context, leader *kgo.Broker, partition int32) (int64, bool) {
	request := kmsg.NewPtrListOffsetsRequest()
	request.ReplicaID = debuggingReplica
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: q.Topic,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: q.Timestamp}}}}
	response, err := request.RequestWith(ctx, leader)
	if err != nil || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return 0, false
	}
	result := response.Topics[0].Partitions[0]
	return result.Offset, result.ErrorCode == 0
}

// fetchEnd fetches at the log end offset, which returns the committed offsets and no records.
func (q Query) fetchEnd(ctx context.Context, leader *kgo.Broker, id kadm.TopicID, partition int32, logEnd int64) (int64, bool) {
	request, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset = partition, logEnd
	request.Topics = []kmsg.FetchRequestTopic{{Topic: q.Topic, TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	response, err := quotafetch.Do(ctx, leader.Request, request)
	if err != nil { // such a leader closes a connection that has fetched from it for a while
		response, err = quotafetch.Do(ctx, leader.Request, request)
	}
	if err != nil || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return 0, false
	}
	result := response.Topics[0].Partitions[0]
	if q.Committed {
		return result.LastStableOffset, result.ErrorCode == 0
	}
	return result.HighWatermark, result.ErrorCode == 0
}
