package native

import (
	"context"

	"ringlog/broker"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

func (c *call) epochEnds(ctx context.Context, request *wire.EpochEndRequest) (wire.Message, error) {
	response := &wire.EpochEnds{Ends: make([]wire.EpochEnd, len(request.Partitions))}
	for i, p := range request.Partitions {
		end := wire.EpochEnd{LeaderEpoch: wire.NoEpoch, Epoch: wire.NoEpoch, Offset: -1}
		topic, err := c.topicFor(meta.OpDescribe, p.Partition.Topic)
		if err == nil {
			end.Epoch, end.Offset, err = c.broker.EpochEnd(ctx, topic, p.Partition.Number, broker.LeaderEpochAny, p.Epoch)
		}
		if end.Code = codeOf(err); err == nil {
			end.LeaderEpoch = topic.Partitions[p.Partition.Number].LeaderEpoch
		}
		response.Ends[i] = end
	}
	return response, nil
}

// checkSources turns redirections into section errors. It also fails a partition whose leader epoch changed while the
// fetch waited, because the log may have been truncated meanwhile.
func (s *session) checkSources(f *broker.Fetch) {
	for i := range f.Parts {
		switch part := &f.Parts[i]; {
		case part.Redirected:
			part.HighWatermark, part.Err = int64(part.PreferredReplica), wire.CodeRedirected
		case (part.Bytes > 0 || part.Err != nil) && s.leaderEpochChanged(part):
			part.Batches, part.Bytes, part.HighWatermark, part.Err = nil, 0, -1, broker.ErrFencedLeaderEpoch
		}
	}
}

func (s *session) leaderEpochChanged(part *broker.FetchPart) bool {
	if part.LeaderEpoch == broker.LeaderEpochAny || part.Topic == nil {
		return false
	}
	topic, ok := s.broker.Image().TopicByID(part.Topic.ID)
	if !ok {
		return false
	}
	partition, ok := topic.Partition(part.Partition)
	return ok && partition.LeaderEpoch != part.LeaderEpoch
}
