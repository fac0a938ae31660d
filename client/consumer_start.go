package client

// A start such as Latest() means another offset each time it is resolved, so a member commits it before it reads.
// It does so for all partitions of its topics, whether it owns them or not. A partition without an offset, in a topic
// where the group has some, was therefore added later, and is read from its beginning. The same goes for a topic
// among those of a TopicPattern.

import (
	"cmp"
	"context"
	"errors"
	"slices"

	wire "ringlog/internal/nativewire"
)

// startPartitionsMax is how many partitions fit into one request and one batch of the offsets topic.
const startPartitionsMax = 5000

// commitsStart reports whether a member may begin anywhere but at the earliest record.
func (c *ConsumerConfig) commitsStart() bool { return c.Start != Earliest() || len(c.Partitions) > 0 }

// loadCommitted gives newly assigned partitions their positions.
func (s *Consumer) loadCommitted(ctx context.Context) error {
	missing, err := s.fetchCommitted(ctx)
	if err != nil || missing == 0 {
		return err
	}
	identity, lost := s.member.identity()
	if lost {
		return ErrFenced
	}
	commitErr := s.commitStart(ctx, s.member.coordinator, identity)
	missing, err = s.fetchCommitted(ctx)
	if err != nil || missing == 0 {
		return err
	}
	return cmp.Or(commitErr, ErrUnavailable) // the metadata may not have the partition yet
}

// fetchCommitted returns how many cursors still wait for their start to be committed.
func (s *Consumer) fetchCommitted(ctx context.Context) (missing int, err error) {
	fresh := s.cursorsWhere(func(c *cursor) bool { return c.next.kind == atCommitted })
	err = s.member.exchangeOffsets(ctx, wire.KindCommitted, fresh, func(c *cursor, offset int64) {
		switch {
		case offset >= 0:
			c.next, c.committed = AtOffset(offset), offset
		case s.config.commitsStart():
			missing++
		default:
			c.next = Earliest()
		}
	})
	return missing, err
}

// commitStartBeforeJoining fixes the start of a group without members at the time of NewConsumer. If that fails,
// Poll tries again as a member and reports the error.
func (s *Consumer) commitStartBeforeJoining(ctx context.Context) {
	s.firstTopics = map[[16]byte]bool{}
	for _, t := range s.subscribedTopics() {
		s.firstTopics[t.ID] = true
	}
	to := &coordinator{client: s.client, conns: s.client.conns, group: s.config.Group}
	_ = s.client.retry(ctx, func(ctx context.Context) error {
		return s.commitStart(ctx, to, wire.Member{Group: s.config.Group, Epoch: -1})
	})
}

// commitStart makes one attempt to commit a start for each subscribed partition that has no offset.
func (s *Consumer) commitStart(ctx context.Context, to *coordinator, identity wire.Member) error {
	var all, unstarted []*cursor
	for _, t := range s.subscribedTopics() {
		for i := range int32(len(t.Leaders)) {
			all = append(all, newCursor(t, i, Position{kind: atCommitted}))
		}
	}
	for cursors := range slices.Chunk(all, startPartitionsMax) {
		err := to.exchangeOffsets(ctx, wire.KindCommitted, identity, cursors, func(c *cursor, offset int64) {
			if offset < 0 {
				c.next = Earliest()
				unstarted = append(unstarted, c)
			}
		})
		// An offset is unavailable while a transaction is about to change it. That partition needs no start.
		if p, ok := errors.AsType[*PartitionError](err); err != nil && (!ok || p.Err != ErrUnavailable) {
			return err
		}
	}
	started, patternStarted := map[string]bool{}, false
	for _, c := range all {
		if c.next.kind == atCommitted {
			started[c.Topic] = true
			patternStarted = patternStarted || !s.named(c)
		}
	}
	for _, c := range unstarted {
		_, overridden := s.config.Partitions[c.TopicPartition]
		addedLater := started[c.Topic] || !s.firstTopics[c.id.Topic] || patternStarted && !s.named(c)
		if overridden || !addedLater {
			c.next = s.config.startOf(c.TopicPartition)
		}
	}
	for cursors := range slices.Chunk(unstarted, startPartitionsMax) {
		if err := s.client.resolve(ctx, cursors); err != nil {
			return err
		}
	}
	for cursors := range slices.Chunk(unstarted, startPartitionsMax) {
		if err := to.exchangeOffsets(ctx, wire.KindCommit, identity, cursors, func(*cursor, int64) {}); err != nil {
			return err
		}
	}
	return nil
}

// subscribedTopics returns the existing topics of Topics and TopicPattern.
func (s *Consumer) subscribedTopics() (topics []*wire.Topic) {
	view, names := s.client.metadata.current.Load(), s.config.Topics
	if s.pattern != nil {
		names = append(view.matching(s.pattern), names...)
		slices.Sort(names)
		names = slices.Compact(names)
	}
	for _, name := range names {
		if t := view.topic(name); t != nil {
			topics = append(topics, t)
		}
	}
	return topics
}
