package client

// Lag runs on any goroutine, so the consumer publishes its positions: one atomic store for each section that it decodes,
// and the list of partitions in each reconcile. The ends come from the brokers, because those that arrive with records
// stand still exactly when lag matters: while the application is stuck or a partition is paused.

import (
	"context"
	"slices"
	"sync/atomic"

	wire "ringlog/internal/nativewire"
)

// progress is the part of a cursor that other goroutines may read.
type progress struct {
	TopicPartition
	id   wire.Partition
	next atomic.Int64
}

func (c *cursor) publish() {
	if c != nil && c.progress != nil && c.resolved() {
		c.progress.next.Store(c.next.value)
	}
}

func (s *Consumer) publishPositions() {
	known := make([]*progress, 0, len(s.cursors))
	for _, c := range s.cursors {
		if !c.resolved() {
			continue
		}
		if c.progress == nil {
			c.progress = &progress{TopicPartition: c.TopicPartition, id: c.id}
		}
		c.publish()
		known = append(known, c.progress)
	}
	s.positions.Store(&known)
}

// Lag returns, for each assigned partition whose position is known, how many offsets lie between the last record that
// Poll has returned and the high watermark, so it is not 0 at an open transaction. Any goroutine may call it, also
// during Poll. It asks the leaders, and if some fail, it returns the other partitions together with the error. It leaves
// out deleted topics.
func (s *Consumer) Lag(ctx context.Context) (map[TopicPartition]int64, error) {
	if s.ctx.Err() != nil {
		return nil, ErrClosed
	}
	positions := *s.positions.Load()
	ends := make([]*cursor, len(positions))
	for i, p := range positions {
		ends[i] = &cursor{TopicPartition: p.TopicPartition, id: p.id, next: Latest()}
	}
	err := s.client.retry(ctx, func(ctx context.Context) error {
		view := s.client.metadata.current.Load()
		return s.client.resolveEnds(ctx, slices.DeleteFunc(slices.Clone(ends), func(c *cursor) bool { return view.topicByID(c.id.Topic) == nil }))
	})
	lag := make(map[TopicPartition]int64, len(positions))
	for i, p := range positions {
		if ends[i].resolved() {
			lag[p.TopicPartition] = max(ends[i].next.value-p.next.Load(), 0)
		}
	}
	return lag, err
}
