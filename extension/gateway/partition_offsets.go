package gateway

import (
	"context"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/internal/base/apistats"
	"ringlog/meta"
)

// offsetRequest asks the leader of a partition to list or to trim it.
type offsetRequest struct {
	Topic     topicID
	Partition int32
	// At is the offset to trim to, or the timestamp to look up, which may be broker.TimestampEarliest.
	At int64
}

type offsetResult struct {
	Offset int64
	End    int64 // of the committed records; not set by a trim
}

// Offsets implements extension.Log.
func (s *session) Offsets(ctx context.Context, name string, partition int32) (start, end int64, err error) {
	result, err := s.atLeader(ctx, apistats.ListOffsets, meta.OpDescribe, s.g.calls.list, name, partition, broker.TimestampEarliest)
	return result.Offset, result.End, err
}

// OffsetAt implements extension.Log.
func (s *session) OffsetAt(ctx context.Context, name string, partition int32, t time.Time) (int64, error) {
	result, err := s.atLeader(ctx, apistats.ListOffsets, meta.OpDescribe, s.g.calls.list, name, partition, max(t.UnixMilli(), 0))
	return result.Offset, err
}

// Trim implements extension.Log.
func (s *session) Trim(ctx context.Context, name string, partition int32, offset int64) (start int64, err error) {
	result, err := s.atLeader(ctx, apistats.DeleteRecords, meta.OpDelete, s.g.calls.trim, name, partition, offset)
	return result.Offset, err
}

// atLeader runs call on the leader of a partition, if the client may use the topic for op.
func (s *session) atLeader(ctx context.Context, api apistats.API, op meta.Operation, call operation[offsetRequest, offsetResult], name string, partition int32, at int64) (offsetResult, error) {
	var response message[offsetResult]
	err := s.do(ctx, api, operationTimeout, func(ctx context.Context) error {
		topic, err := s.topic(op, name)
		if err != nil {
			return err
		}
		if err := checkPartition(topic, partition); err != nil {
			return err
		}
		return s.g.retry(ctx, func() error {
			now, err := s.g.current(topic)
			if err == nil {
				response, err = call.call(ctx, now.Partitions[partition].Leader, message[offsetRequest]{Body: offsetRequest{topic.ID, partition, at}})
			}
			return err
		})
	})
	return response.Body, err
}

func (g *Gateway) serveList(ctx context.Context, request message[offsetRequest]) (response message[offsetResult], err error) {
	q := &request.Body
	topic, err := g.Broker.TopicByID(q.Topic)
	if err != nil {
		return response, err
	}
	// The end comes first: if no record is late enough, one that arrives in between is not skipped.
	end, err := g.Broker.ListStableOffset(ctx, topic, q.Partition, broker.LeaderEpochAny, broker.TimestampLatest)
	if err != nil {
		return response, err
	}
	found, err := g.Broker.ListStableOffset(ctx, topic, q.Partition, broker.LeaderEpochAny, q.At)
	if found.Offset < 0 {
		found = end
	}
	response.Body = offsetResult{Offset: found.Offset, End: max(end.Offset, found.Offset)}
	return response, err
}

func (g *Gateway) serveTrim(ctx context.Context, request message[offsetRequest]) (response message[offsetResult], err error) {
	q := &request.Body
	topic, err := g.Broker.TopicByID(q.Topic)
	if err != nil {
		return response, err
	}
	if q.At == extension.Latest { // the high watermark would cut into an open transaction
		end, err := g.Broker.ListStableOffset(ctx, topic, q.Partition, broker.LeaderEpochAny, broker.TimestampLatest)
		if err != nil {
			return response, err
		}
		q.At = end.Offset
	}
	response.Body.Offset, err = g.Broker.DeleteRecords(ctx, topic, q.Partition, q.At)
	return response, err
}
