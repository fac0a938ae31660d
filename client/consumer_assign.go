package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	wire "ringlog/internal/nativewire"
)

const autoCommitInterval = 5 * time.Second

// initialCursors checks that the topics exist and resolves the start positions of a direct consumer.
func (c *Client) initialCursors(ctx context.Context, config *ConsumerConfig) (cursors []*cursor, err error) {
	for _, name := range config.Topics {
		t, err := c.topic(ctx, name)
		if err != nil {
			return nil, err
		}
		for i := 0; config.Group == "" && i < len(t.Leaders); i++ {
			cursors = append(cursors, newCursor(t, int32(i), config.startOf(TopicPartition{name, int32(i)})))
		}
	}
	for p, start := range config.Partitions {
		t, err := c.topic(ctx, p.Topic)
		if err != nil {
			return nil, err
		}
		if uint(p.Partition) >= uint(len(t.Leaders)) {
			return nil, &PartitionError{p, ErrUnknownTopic}
		}
		if config.readsDirectly(p) {
			cursors = append(cursors, newCursor(t, p.Partition, start))
		}
	}
	return cursors, c.retry(ctx, func(ctx context.Context) error { return c.resolve(ctx, cursors) })
}

// reconcile brings the assignment, positions and subscriptions up to date. It tries each step once and
// schedules another run if one fails, so that an unavailable partition does not hold up the others.
func (s *Consumer) reconcile(ctx context.Context) error {
	if s.interrupted { // or an application that polls with short deadlines would never make progress
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(context.WithoutCancel(ctx), time.Second, ErrTimeout)
		defer cancel()
	}
	s.view = s.client.metadata.current.Load()
	var assignErr error
	if s.member != nil {
		assignErr = cmp.Or(s.followGroup(ctx), s.loadCommitted(ctx))
	} else {
		s.followTopics()
	}
	err := cmp.Or(assignErr, s.client.resolve(ctx, s.cursors), s.subscribe())
	s.interrupted = errors.Is(err, context.DeadlineExceeded)
	if err == nil {
		s.timer.Reset(autoCommitInterval / 5)
		return nil
	}
	s.timer.Reset(retryBackoff)
	if retriable(err) || errors.Is(err, ErrFenced) {
		s.client.metadata.invalidate()
		return nil
	}
	return err
}

// followTopics reads partitions that appear later from their beginning, and reports deleted ones.
func (s *Consumer) followTopics() {
	var wanted []wire.Partition
	for _, name := range s.config.Topics {
		for t, i := s.view.topics[name], 0; t != nil && i < len(t.Leaders); i++ {
			wanted = append(wanted, wire.Partition{Topic: t.ID, Number: int32(i)})
		}
	}
	for p := range s.config.Partitions {
		if t := s.view.topics[p.Topic]; t != nil && s.config.readsDirectly(p) {
			wanted = append(wanted, wire.Partition{Topic: t.ID, Number: p.Partition})
		}
	}
	for _, c := range s.assign(wanted, Earliest()) {
		s.errs = append(s.errs, &PartitionError{c.TopicPartition, ErrUnknownTopic})
	}
}

// assign replaces the cursors, keeping those that are still wanted, and returns the others.
func (s *Consumer) assign(wanted []wire.Partition, start Position) map[wire.Partition]*cursor {
	old := make(map[wire.Partition]*cursor, len(s.cursors))
	for _, c := range s.cursors {
		old[c.id] = c
	}
	s.cursors = nil
	for _, id := range wanted {
		if c := old[id]; c != nil {
			s.cursors = append(s.cursors, c)
			delete(old, id)
		} else if t := s.view.byID[id.Topic]; t != nil {
			s.cursors = append(s.cursors, newCursor(t, id.Number, start))
		}
	}
	for _, c := range old {
		c.feed, s.lostPolled = nil, s.lostPolled || c.polled
	}
	return old
}

// followGroup applies the coordinator's assignment. It runs inside Poll, when the application has finished
// with all earlier records, so a revoked partition can be committed and handed over without duplicates.
func (s *Consumer) followGroup(ctx context.Context) error {
	update := s.member.claim()
	if update.err != nil {
		s.errs = append(s.errs, update.err)
	}
	if !s.config.ManualCommit && !update.lost && (update.revokes || time.Since(s.lastCommit) >= autoCommitInterval) {
		if err := s.commitOnce(ctx, s.Offsets()); err != nil {
			return err
		}
	}
	s.assign(update.target, Position{kind: atCommitted})
	s.member.acknowledge(update)
	return nil
}

func (s *Consumer) loadCommitted(ctx context.Context) error {
	fresh := s.cursorsWhere(func(c *cursor) bool { return c.next.kind == atCommitted })
	return s.member.exchangeOffsets(ctx, wire.KindCommitted, fresh, func(c *cursor, offset int64) {
		if c.next, c.committed = AtOffset(offset), offset; offset < 0 {
			c.next = s.config.startOf(c.TopicPartition)
		}
	})
}
