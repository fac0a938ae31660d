package client

// The application hears of a partition that goes while the member still owns it: after the automatic commit, and before
// the heartbeat that releases it. No step between the callback and the release can fail, so the callback runs once, and
// Poll returns no record of the partition after it.

import (
	"context"
	"errors"
	"fmt"
	"time"

	wire "ringlog/internal/nativewire"
)

// PartitionsFunc is the type of ConsumerConfig.OnRevoked and OnLost. It runs inside Poll or Close, and may call the
// consumer's other methods.
type PartitionsFunc func(ctx context.Context, consumer *Consumer, partitions []TopicPartition)

var errInCallback = fmt.Errorf("%w: OnRevoked and OnLost cannot call Poll or Close", ErrInvalidRequest)

// revokeInPoll announces the partitions that an update takes away.
func (s *Consumer) revokeInPoll(polling context.Context, update assignmentUpdate) {
	kept := make(map[wire.Partition]bool, len(update.target))
	for _, id := range update.target {
		kept[id] = true
	}
	// A short deadline only bounds the wait for records, and must not fail the callback's commit.
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(polling), s.config.MaxPollInterval, ErrTimeout)
	defer cancel()
	defer context.AfterFunc(polling, func() {
		if errors.Is(polling.Err(), context.Canceled) {
			time.AfterFunc(closeGrace, cancel)
		}
	})()
	s.announce(ctx, s.cursorsWhere(func(c *cursor) bool { return !kept[c.id] }), update.lost)
	if err := s.followTransaction(); err != nil { // the callback has failed to end one
		s.errs = append(s.errs, err)
	}
}

// revokeInClose announces all partitions. It first moves them back before the unconfirmed records, so that a callback
// that calls Commit skips nothing when Close follows an error or a panic.
func (s *Consumer) revokeInClose(ctx context.Context) {
	if s.config.OnRevoked == nil && s.config.OnLost == nil {
		return
	}
	_ = s.followTransaction() // if its outcome is still open, its records count as unconfirmed
	for _, c := range s.unconfirmed {
		if c.polled && c.resolved() && c.firstUnconfirmed < c.next.value {
			c.next.value = c.firstUnconfirmed
			s.lostPolled = true // an open transaction may hold the output of those records, so it must not commit
		}
	}
	_, lost := s.member.identity()
	s.announce(ctx, s.cursors, lost || s.ctx.Err() != nil)
}

func (s *Consumer) announce(ctx context.Context, cursors []*cursor, lost bool) {
	callback := s.config.OnRevoked
	if lost && s.config.OnLost != nil {
		callback = s.config.OnLost
	}
	if callback == nil || len(cursors) == 0 {
		return
	}
	s.inCallback = true
	defer func() { s.inCallback = false }()
	callback(ctx, s, partitionsOf(cursors))
}
