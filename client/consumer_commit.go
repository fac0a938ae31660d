package client

// A record that Poll has returned is unconfirmed until the application calls Poll again or commits it. Automatic
// commits happen inside Poll, where everything is confirmed, and in Close, which stops before the first unconfirmed
// record of each partition. A deferred Close after an error or a panic therefore skips nothing.

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	wire "ringlog/internal/nativewire"
)

// Commit confirms the records that Poll has returned and stores the group's position after them.
func (s *Consumer) Commit(ctx context.Context) error { return s.CommitOffsets(ctx, s.Offsets()) }

// CommitOffsets stores, for assigned partitions, the offset of the next record that the group has to process. Without
// ManualCommit, the next Poll still confirms the remaining records. If a partition is not assigned, nothing is committed.
func (s *Consumer) CommitOffsets(ctx context.Context, offsets map[TopicPartition]int64) error {
	if s.member == nil {
		return fmt.Errorf("%w: committing needs ConsumerConfig.Group", ErrInvalidRequest)
	}
	if err := s.client.retry(ctx, func(ctx context.Context) error { return s.commitOnce(ctx, offsets) }); err != nil {
		return err
	}
	for _, c := range s.unconfirmed {
		if offset, ok := offsets[c.TopicPartition]; ok {
			c.firstUnconfirmed = offset
		}
	}
	return nil
}

func (s *Consumer) commitOnce(ctx context.Context, offsets map[TopicPartition]int64) error {
	named := s.cursorsWhere(func(c *cursor) bool { _, ok := offsets[c.TopicPartition]; return ok })
	if len(named) < len(offsets) {
		return ErrNotAssigned
	}
	view, changed := s.client.metadata.current.Load(), map[*cursor]*cursor{}
	for _, c := range named {
		// A deleted topic needs no offset. A denied one fails the commit, unless only the pattern selected it.
		subscribed := view.topicByID(c.id.Topic) != nil || s.named(c) && view.isDenied(c.Topic)
		if offset := offsets[c.TopicPartition]; offset != c.committed && subscribed {
			changed[&cursor{TopicPartition: c.TopicPartition, id: c.id, next: AtOffset(offset), history: c.historyBefore(offset)}] = c
			c.committed = -1 // unknown if the request fails
		}
	}
	s.lastCommit = time.Now()
	err := s.member.exchangeOffsets(ctx, wire.KindCommit, slices.Collect(maps.Keys(changed)), func(c *cursor, offset int64) { changed[c].committed = offset })
	if err != nil {
		s.client.counters.commitFailures.Add(1)
	}
	return err
}

// commitInPoll makes one attempt at an automatic commit.
func (s *Consumer) commitInPoll(ctx context.Context) error {
	err := s.commitOnce(ctx, s.Offsets())
	switch {
	case err == nil:
		s.commitStall = stallTimer{}
	case s.commitStall.failed(time.Now(), s.client.config.BrokerTimeout):
		s.client.log.warn("cannot commit offsets; still trying", "group", s.config.Group, "error", err)
	}
	return err
}

// commitInClose also logs a failure, because Close is usually deferred.
func (s *Consumer) commitInClose(ctx context.Context) error {
	if s.config.ManualCommit {
		return nil
	}
	err := s.CommitOffsets(ctx, s.confirmedOffsets())
	if err != nil {
		s.client.log.warn("cannot commit offsets on close; the group will repeat records", "group", s.config.Group, "error", err)
	}
	return err
}

func (s *Consumer) confirmAll() {
	for _, c := range s.unconfirmed {
		c.unconfirmed = false
	}
	s.unconfirmed = s.unconfirmed[:0]
}

// confirmedOffsets is Offsets without the unconfirmed records. A Seek can move it back, but not past them.
func (s *Consumer) confirmedOffsets() map[TopicPartition]int64 {
	offsets := s.Offsets()
	for _, c := range s.unconfirmed {
		if next, ok := offsets[c.TopicPartition]; ok {
			offsets[c.TopicPartition] = min(next, c.firstUnconfirmed)
		}
	}
	return offsets
}
