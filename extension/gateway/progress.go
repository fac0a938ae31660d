package gateway

// Commit and Trim both declare the records before an offset finished. Applied to records that have replaced those which
// the caller read, either would lose them. This file has the checks that they share; read_history.go finds the lineage.

import (
	"cmp"
	"context"
	"errors"

	"ringlog/broker"
	"ringlog/extension"
)

// boundTopicKey is the context key of the id that BindTopic found for a name.
type boundTopicKey struct{ name string }

// BindTopic returns a context with which Commit and Trim apply only to the topic that has the name now.
// extension.Client calls it before it makes them wait.
func (s *session) BindTopic(ctx context.Context, name string) context.Context {
	topic, err := s.g.findTopic(name)
	if err != nil {
		return ctx
	}
	return context.WithValue(ctx, boundTopicKey{name}, topic.ID.String())
}

// progress calls apply with the claims of cursors, unless one belongs to an earlier topic. apply must address the topic
// by its id, and have the leaders check the epochs.
func (s *session) progress(ctx context.Context, topic *broker.Topic, group string, cursors []extension.Cursor, apply func([]claim) error) error {
	id := topic.ID.String()
	claims := s.claims(id, group, cursors)
	var err error
	for _, c := range claims {
		if failure := checkTopicID(topic, c.Cursor); failure != nil {
			s.noteRejected(group, c)
			err = cmp.Or(err, failure)
		}
	}
	if err != nil {
		return explainReplaced(err)
	}
	bound, isBound := ctx.Value(boundTopicKey{topic.Name}).(string)
	for _, c := range cursors {
		if isBound && bound != id && c.Lineage.TopicID != id {
			return explainReplaced(errRecreated(topic, c.Partition))
		}
		if err := checkPartition(topic, c.Partition); err != nil {
			return err
		}
	}
	err = apply(claims)
	if err == nil {
		s.noteAccepted(id, group, claims)
		return nil
	}
	if failure := translate(err); failure.Resume != nil {
		for _, c := range claims {
			if c.Partition == failure.Resume.Partition {
				s.noteRejected(group, c)
			}
		}
		return explainReplaced(err)
	}
	if now, missing := s.g.findTopic(topic.Name); errors.Is(err, extension.ErrNotFound) && missing == nil && now.ID != topic.ID {
		return explainReplaced(errRecreated(now, cursors[0].Partition))
	}
	return err
}

func explainReplaced(err error) error {
	failure := *translate(err)
	failure.Message += "; nothing was changed, because the offset may be that of a replaced record: read the new records, and pass on their cursor"
	return &failure
}

// checkEpoch runs on the leader. It fails if the record before the offset of a request has been truncated.
func (g *Gateway) checkEpoch(ctx context.Context, topic *broker.Topic, q *offsetRequest) error {
	if q.Epoch <= 0 || q.Offset <= 0 {
		return nil
	}
	epoch, end, err := g.Broker.EpochEnd(ctx, topic, q.Partition, broker.LeaderEpochAny, q.Epoch-1)
	if err != nil || epoch == q.Epoch-1 && q.Offset <= end {
		return err
	}
	// The log forgets the epochs of deleted records, and no record is lost at or before its start.
	start, err := g.Broker.ListOffset(ctx, topic, q.Partition, broker.LeaderEpochAny, broker.TimestampEarliest)
	if err != nil || q.Offset <= start.Offset {
		return err
	}
	// A deposed leader lacks the epochs of its successors.
	if _, err := g.Broker.ListOffset(ctx, topic, q.Partition, broker.LeaderEpochAny, broker.TimestampLatest); err != nil {
		return err
	}
	part := broker.FetchPart{Topic: topic, Partition: q.Partition, Offset: q.Offset, LastFetchedEpoch: q.Epoch - 1, DivergingEpoch: epoch, DivergingEnd: end}
	return inPartition(errDiverged(&part), topic.Name, q.Partition)
}
