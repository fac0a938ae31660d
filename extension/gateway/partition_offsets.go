package gateway

import (
	"cmp"
	"context"
	"time"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/internal/base/apistats"
	"ringlog/internal/base/logend"
	"ringlog/meta"
)

// offsetRequest asks the leader of a partition to list or to trim it.
type offsetRequest struct {
	Topic     topicID
	Partition int32
	// At is the offset to trim to, or the timestamp to look up, which may be broker.TimestampEarliest.
	At int64
	// Offset and its extension.Lineage.Epoch are checked against the log first. Releases up to 0.9.0 ignore them.
	Offset int64 `json:",omitempty"`
	Epoch  int32 `json:",omitempty"`
}

type offsetResult struct {
	Offset int64
	End    int64 // the last stable offset; not set by a trim
	// Blocker is set if a transaction is open. Releases up to 0.9.0 omit it and HighWatermark.
	HighWatermark *int64          `json:",omitempty"`
	Blocker       *logend.Blocker `json:",omitempty"`
	// Epoch is the extension.Lineage.Epoch of the request's Offset in the leader's log. Releases up to 0.9.0 omit it.
	Epoch int32 `json:",omitempty"`
}

// logEnd is the end of the partition as package logend defines it.
func (r offsetResult) logEnd() int64 { return max(r.End, *cmp.Or(r.HighWatermark, &r.End)) }

// Offsets implements extension.Log.
func (s *session) Offsets(ctx context.Context, name string, partition int32) (start, end int64, err error) {
	result, err := s.bounds(ctx, name, partition)
	end = result.logEnd()
	var wait logend.Wait
	for err == nil && result.End < end {
		if err := result.overdue(&wait); err != nil {
			return 0, 0, err
		}
		if err := s.g.sleep(ctx, logend.PollInterval); err != nil {
			return 0, 0, err
		}
		result, err = s.bounds(ctx, name, partition)
		end = min(end, result.logEnd()) // the topic may have been created again
	}
	return min(result.Offset, end), end, err
}

func (s *session) bounds(ctx context.Context, name string, partition int32) (offsetResult, error) {
	return s.list(ctx, name, partition, broker.TimestampEarliest)
}

// overdue fails if the partition's oldest open transaction has outlasted its timeout.
func (r offsetResult) overdue(wait *logend.Wait) error {
	if r.Blocker == nil {
		return nil
	}
	if err := wait.Observe(*r.Blocker, time.Now()).Err(); err != nil {
		return fail(extension.ErrUnavailable, "%v", err)
	}
	return nil
}

// OffsetAt implements extension.Log.
func (s *session) OffsetAt(ctx context.Context, name string, partition int32, t time.Time) (int64, error) {
	result, err := s.list(ctx, name, partition, max(t.UnixMilli(), 0))
	return result.Offset, err
}

// Trim implements extension.Log.
func (s *session) Trim(ctx context.Context, name string, partition int32, offset int64) (start int64, err error) {
	return s.TrimCursor(ctx, extension.Cursor{Topic: name, Partition: partition, Offset: offset})
}

// TrimCursor implements extension.Log.
func (s *session) TrimCursor(ctx context.Context, c extension.Cursor) (start int64, err error) {
	err = s.do(ctx, apistats.DeleteRecords, operationTimeout, func(ctx context.Context) error {
		topic, err := s.topic(meta.OpDelete, c.Topic)
		if err != nil {
			return err
		}
		return s.progress(ctx, topic, trimGroup, []extension.Cursor{c}, func(claims []claim) error {
			request := offsetRequest{Partition: c.Partition, At: c.Offset, Offset: c.Offset, Epoch: claims[0].Lineage.Epoch}
			result, err := s.g.askLeader(ctx, s.g.calls.trim, topic, request)
			start = result.Offset
			return err
		})
	})
	return start, err
}

// list looks up a timestamp on the leader of a partition.
func (s *session) list(ctx context.Context, name string, partition int32, at int64) (offsetResult, error) {
	var result offsetResult
	err := s.do(ctx, apistats.ListOffsets, operationTimeout, func(ctx context.Context) error {
		topic, err := s.topic(meta.OpDescribe, name)
		if err != nil {
			return err
		}
		if err := checkPartition(topic, partition); err != nil {
			return err
		}
		result, err = s.g.askLeader(ctx, s.g.calls.list, topic, offsetRequest{Partition: partition, At: at})
		return err
	})
	return result, err
}

// askLeader follows changes of the leader until ctx ends.
func (g *Gateway) askLeader(ctx context.Context, call operation[offsetRequest, offsetResult], topic *broker.Topic, request offsetRequest) (offsetResult, error) {
	request.Topic = topic.ID
	var response message[offsetResult]
	err := g.retry(ctx, func() error {
		leader, err := g.leaderOf(topic, request.Partition)
		if err == nil {
			response, err = call.call(ctx, leader, message[offsetRequest]{Body: request})
		}
		return err
	})
	return response.Body, err
}

func (g *Gateway) serveList(ctx context.Context, request message[offsetRequest]) (response message[offsetResult], err error) {
	q := &request.Body
	topic, err := g.Broker.TopicByID(q.Topic)
	if err != nil {
		return response, err
	}
	ctx = g.Broker.ShareConfirmation(ctx)
	if err := g.checkEpoch(ctx, topic, q); err != nil {
		return response, err
	}
	watermark, err := g.Broker.ListOffset(ctx, topic, q.Partition, broker.LeaderEpochAny, broker.TimestampLatest)
	if err != nil {
		return response, err
	}
	// The end comes before the lookup: if no record is late enough, one that arrives in between is not skipped.
	end, err := g.Broker.ListStableOffset(ctx, topic, q.Partition, broker.LeaderEpochAny, broker.TimestampLatest)
	if err != nil {
		return response, err
	}
	found, err := g.Broker.ListStableOffset(ctx, topic, q.Partition, broker.LeaderEpochAny, q.At)
	if found.Offset < 0 {
		found = end
	}
	response.Body = offsetResult{Offset: found.Offset, End: max(end.Offset, found.Offset), HighWatermark: &watermark.Offset}
	local, _ := topic.LocalFrontiers(q.Partition) // the log forgets the epochs of records that are only in remote storage
	response.Body.Epoch = g.epochBefore(ctx, &broker.FetchPart{Topic: topic, Partition: q.Partition, Offset: q.Offset, Start: local.Start})
	if end.Offset < watermark.Offset {
		response.Body.Blocker = new(g.Broker.Blocker(topic, q.Partition, end.Offset))
	}
	return response, err
}

func (g *Gateway) serveTrim(ctx context.Context, request message[offsetRequest]) (response message[offsetResult], err error) {
	q := &request.Body
	topic, err := g.Broker.TopicByID(q.Topic)
	if err != nil {
		return response, err
	}
	if err := g.checkEpoch(ctx, topic, q); err != nil {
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
