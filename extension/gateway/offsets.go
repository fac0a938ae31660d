package gateway

import (
	"cmp"
	"context"
	"errors"
	"math"
	"unicode/utf8"

	"ringlog/broker"
	"ringlog/extension"
	"ringlog/group"
	"ringlog/internal/base/apistats"
	"ringlog/meta"
)

// groupOffsets is the request and the response of both offset calls.
type groupOffsets struct {
	Group     string
	Topic     topicID
	Positions []extension.Position
	// Epochs has the extension.Lineage.Epoch of the positions, by partition. Releases up to 0.9.0 ignore and omit it.
	Epochs map[int32]int32 `json:",omitempty"`
	// Metadata and CommitMillis are by partition. A response has them only if the request has WithMetadata.
	Metadata     map[int32]string `json:",omitempty"`
	CommitMillis map[int32]int64  `json:",omitempty"`
	WithMetadata bool             `json:",omitempty"`
}

// Commit implements extension.Log.
func (s *session) Commit(ctx context.Context, groupID, name string, positions ...extension.Position) error {
	cursors := make([]extension.Cursor, len(positions))
	for i, p := range positions {
		cursors[i] = extension.Cursor{Topic: name, Partition: p.Partition, Offset: p.Offset}
	}
	return s.commit(ctx, groupID, name, cursors)
}

// CommitCursors implements extension.Log.
func (s *session) CommitCursors(ctx context.Context, groupID string, cursors ...extension.Cursor) error {
	if len(cursors) == 0 {
		return nil
	}
	return s.commit(ctx, groupID, cursors[0].Topic, cursors)
}

func (s *session) commit(ctx context.Context, groupID, name string, cursors []extension.Cursor) error {
	return s.do(ctx, apistats.OffsetCommit, operationTimeout, func(ctx context.Context) error {
		topic, err := s.groupTopic(meta.OpRead, groupID, name)
		if err != nil || len(cursors) == 0 {
			return err
		}
		seen := map[int32]bool{}
		var positions []extension.Position
		for _, c := range cursors {
			if c.Topic != name {
				return fail(extension.ErrInvalid, "the cursors of a commit must have one topic, not %s and %.249q", name, c.Topic)
			}
			if c.Offset < 0 || seen[c.Partition] {
				return fail(extension.ErrInvalid, "partition %d needs exactly one offset, which must not be negative", c.Partition)
			}
			seen[c.Partition] = true
			positions = append(positions, extension.Position{Partition: c.Partition, Offset: c.Offset})
		}
		err = s.progress(ctx, topic, groupID, cursors, func(claims []claim) error {
			if err := s.g.checkEnds(ctx, topic, claims); err != nil {
				return err
			}
			epochs := map[int32]int32{}
			for _, c := range claims {
				epochs[c.Partition] = c.Lineage.Epoch
			}
			_, err := s.g.atCoordinator(ctx, topic, s.g.calls.commit, groupOffsets{Group: groupID, Topic: topic.ID, Positions: positions, Epochs: epochs})
			return err
		})
		if err != nil && errors.Is(translate(err), extension.ErrConflict) {
			return fail(extension.ErrConflict, "cannot commit for group %.256q, which has active members or is of another type: %s", groupID, translate(err).Message)
		}
		return err
	})
}

// Committed implements extension.Log.
func (s *session) Committed(ctx context.Context, groupID, name string) (positions []extension.Position, err error) {
	cursors, err := s.CommittedCursors(ctx, groupID, name)
	if err != nil {
		return nil, err
	}
	s.markCommitted(groupID, name, cursors)
	for _, c := range cursors {
		positions = append(positions, extension.Position{Partition: c.Partition, Offset: c.Offset})
	}
	return positions, nil
}

// CommittedCursors implements extension.Log.
func (s *session) CommittedCursors(ctx context.Context, groupID, name string) (cursors []extension.Cursor, err error) {
	err = s.do(ctx, apistats.OffsetFetch, operationTimeout, func(ctx context.Context) error {
		topic, err := s.groupTopic(meta.OpDescribe, groupID, name)
		if err != nil {
			return err
		}
		committed, err := s.g.atCoordinator(ctx, topic, s.g.calls.committed, groupOffsets{Group: groupID, Topic: topic.ID})
		if err != nil {
			return err
		}
		s.noteStart(topic, groupID)
		for _, p := range committed.Positions {
			lineage := extension.Lineage{TopicID: topic.ID.String(), Epoch: committed.Epochs[p.Partition]}
			cursors = append(cursors, extension.Cursor{Topic: name, Partition: p.Partition, Offset: p.Offset, Lineage: lineage})
		}
		return nil
	})
	return cursors, err
}

// groupTopic requires op on both the group and the topic.
func (s *session) groupTopic(op meta.Operation, groupID, name string) (*broker.Topic, error) {
	if s.security.Check(op, meta.ACLGroup, groupID) != nil {
		return nil, fail(extension.ErrDenied, "%v on group %.256q is not allowed", op, groupID)
	}
	if groupID == "" || len(groupID) > math.MaxInt16 || !utf8.ValidString(groupID) {
		return nil, fail(extension.ErrInvalid, "a group id must be 1 to %d bytes of UTF-8", math.MaxInt16)
	}
	return s.topic(op, name)
}

func (g *Gateway) atCoordinator(ctx context.Context, topic *broker.Topic, op operation[groupOffsets, groupOffsets], request groupOffsets) (groupOffsets, error) {
	var response message[groupOffsets]
	err := g.retry(ctx, func() error {
		if _, err := g.current(topic); err != nil {
			return err
		}
		coordinator, err := g.Broker.FindGroupCoordinator(ctx, request.Group)
		if err == nil {
			response, err = op.call(ctx, coordinator.ID, message[groupOffsets]{Body: request})
		}
		return err
	})
	return response.Body, err
}

func (g *Gateway) serveCommit(ctx context.Context, request message[groupOffsets]) (response message[groupOffsets], err error) {
	image := g.Broker.Image()
	topic, ok := image.TopicByID(request.Body.Topic)
	if !ok {
		return response, broker.ErrUnknownTopicID
	}
	offsets := group.OffsetCommitTopic{Topic: topic.Name, ID: topic.ID}
	for _, p := range request.Body.Positions {
		leaderEpoch := int32(-1)
		if epoch := request.Body.Epochs[p.Partition]; epoch > 0 && p.Offset > 0 { // no record precedes offset 0
			leaderEpoch = epoch - 1
		}
		offsets.Partitions = append(offsets.Partitions, group.OffsetCommitPartition{Partition: p.Partition, Offset: p.Offset, LeaderEpoch: leaderEpoch, Metadata: request.Body.Metadata[p.Partition]})
	}
	return response, g.commit(ctx, image, request.Body.Group, offsets)
}

// commit stores offsets for a group without members that this broker coordinates. The topics are those of image.
func (g *Gateway) commit(ctx context.Context, image *meta.Image, groupID string, topics ...group.OffsetCommitTopic) error {
	result, err := broker.AskGroup[*group.OffsetCommitted](ctx, g.Broker, groupID, &group.OffsetCommit{
		GroupID: groupID, Generation: -1, MemberEpochs: true, ImageIndex: image.Index, RetentionMillis: -1, Topics: topics,
	})
	if err != nil {
		return err
	}
	for _, topic := range result.Topics {
		for _, p := range topic.Partitions {
			if err = cmp.Or(err, p.Err); p.Err == nil {
				g.Stats.Committed()
			}
		}
	}
	return cmp.Or(result.Err, err)
}

func (g *Gateway) serveCommitted(ctx context.Context, request message[groupOffsets]) (response message[groupOffsets], err error) {
	topic, ok := g.Broker.Image().TopicByID(request.Body.Topic)
	if !ok {
		return response, broker.ErrUnknownTopicID
	}
	wanted := group.OffsetFetchTopic{Topic: topic.Name, ID: topic.ID, Partitions: make([]group.OffsetFetchPartition, len(topic.Partitions))}
	for i := range wanted.Partitions {
		wanted.Partitions[i].Partition = int32(i)
	}
	result, err := broker.AwaitGroup[*group.OffsetsFetched](ctx, g.Broker.StartFetchOffsets(ctx,
		&group.OffsetFetchGroup{GroupID: request.Body.Group, MemberEpoch: -1, Topics: []group.OffsetFetchTopic{wanted}}))
	if err != nil {
		return response, err
	}
	if result.Err != nil {
		return response, result.Err
	}
	response.Body.Epochs = map[int32]int32{}
	response.Body.Metadata, response.Body.CommitMillis = map[int32]string{}, map[int32]int64{}
	for _, p := range result.Topics[0].Partitions {
		if err = cmp.Or(err, p.Err); p.Err == nil && p.Offset >= 0 {
			response.Body.Positions = append(response.Body.Positions, extension.Position{Partition: p.Partition, Offset: p.Offset})
			// A Kafka client can commit any epoch. One that the partition has not reached was copied from another
			// cluster or topic, and says nothing about this log.
			if p.Offset > 0 && p.LeaderEpoch >= 0 && p.LeaderEpoch <= topic.Partitions[p.Partition].LeaderEpoch {
				response.Body.Epochs[p.Partition] = p.LeaderEpoch + 1
			}
			if request.Body.WithMetadata {
				response.Body.Metadata[p.Partition], response.Body.CommitMillis[p.Partition] = p.Metadata, p.CommitMillis
			}
		}
	}
	return response, err
}
