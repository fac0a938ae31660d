package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	wire "ringlog/internal/nativewire"
)

// Position is a place in a partition. The zero value is Earliest().
type Position struct {
	kind  positionKind
	value int64
}

type positionKind uint8

const (
	atEarliest positionKind = iota
	atLatest
	atTime
	atOffset
	atCommitted
	atNearestEnd // the end of the log that is nearest to an offset outside it
)

// Earliest is the oldest retained record.
func Earliest() Position { return Position{} }

// Latest is the end of the partition. As a start, it is before the records of open transactions, so that none is missed.
func Latest() Position { return Position{kind: atLatest} }

// AtOffset is the record with that offset. Calls reject a negative one with ErrInvalidRequest.
func AtOffset(offset int64) Position { return Position{atOffset, offset} }

// AtTime is the first record with a timestamp of t or later, or the end if there is none.
func AtTime(t time.Time) Position { return Position{atTime, max(t.UnixMilli(), 0)} }

// check rejects a negative offset, which a group would take for none.
func (p Position) check() error {
	if p.kind == atOffset && p.value < 0 {
		return fmt.Errorf("%w: offset %d is negative; the ends of a partition are Earliest() and Latest()", ErrInvalidRequest, p.value)
	}
	return nil
}

// timestamp is the position as a ListOffsets query.
func (p Position) timestamp() int64 {
	switch p.kind {
	case atEarliest, atNearestEnd:
		return -2
	case atLatest:
		return -1
	}
	return p.value
}

// Offsets returns the offset of a position in every partition of a topic, indexed by partition.
//
// For Latest() that is the high watermark, and a time is looked up in all records below it. A consumer that reads up to
// those offsets therefore waits for open transactions, and misses none of the committed records that follow them.
func (c *Client) Offsets(ctx context.Context, topic string, at Position) ([]int64, error) {
	if err := at.check(); err != nil {
		return nil, err
	}
	return c.lookUp(ctx, topic, at, c.resolveEnds)
}

// resolveEnds is resolve for the positions at which reads end. See package logend.
func (c *Client) resolveEnds(ctx context.Context, cursors []*cursor) error {
	return c.resolveWith(ctx, wire.ReadUncommitted, cursors)
}

// StableOffsets returns the last stable offset of every partition of a topic: where its oldest open transaction begins,
// or else its end. Consumers without ReadUncommitted cannot read further yet.
func (c *Client) StableOffsets(ctx context.Context, topic string) ([]int64, error) {
	return c.lookUp(ctx, topic, Latest(), func(ctx context.Context, cursors []*cursor) error {
		return c.resolveWith(ctx, wire.ReadCommitted, cursors)
	})
}

// CommittedOffsets returns a group's offset in every partition of a topic, or -1 where it has none.
func (c *Client) CommittedOffsets(ctx context.Context, group, topic string) ([]int64, error) {
	coordinator := &coordinator{client: c, conns: c.conns, group: group}
	return c.lookUp(ctx, topic, Position{}, coordinator.fetchOffsets)
}

func (c *Client) lookUp(ctx context.Context, topic string, at Position, resolve func(context.Context, []*cursor) error) ([]int64, error) {
	t, err := c.topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	cursors := make([]*cursor, len(t.Leaders))
	for i := range cursors {
		cursors[i] = newCursor(t, int32(i), at)
	}
	if err := c.retryWhileTopicsExist(ctx, cursors, resolve); err != nil {
		return nil, err
	}
	offsets := make([]int64, len(cursors))
	for i := range offsets {
		offsets[i] = cursors[i].next.value
	}
	return offsets, nil
}

// retryWhileTopicsExist is retry for a request about partitions. It stops if one was deleted, as no leader will appear.
func (c *Client) retryWhileTopicsExist(ctx context.Context, cursors []*cursor, attempt func(context.Context, []*cursor) error) error {
	return c.retry(ctx, func(ctx context.Context) error {
		view := c.metadata.current.Load()
		for _, cur := range cursors {
			if view.topicByID(cur.id.Topic) == nil {
				return fmt.Errorf("%w: %s", view.whyMissing(cur.Topic), cur.Topic)
			}
		}
		return attempt(ctx, cursors)
	})
}

// logBounds are the first offset and the high watermark of a partition.
type logBounds struct{ start, end *cursor }

func newLogBounds(t *wire.Topic, partition int32) logBounds {
	return logBounds{newCursor(t, partition, Earliest()), newCursor(t, partition, Latest())}
}

// offsets returns -1 for a bound that is not resolved.
func (b logBounds) offsets() (start, end int64) {
	start, end = -1, -1
	if b.start.resolved() {
		start = b.start.next.value
	}
	if b.end.resolved() {
		end = b.end.next.value
	}
	return start, end
}

// resolveBounds resolves as many bounds as it can. It reads the starts first, so that none is past its end.
func (c *Client) resolveBounds(ctx context.Context, logs []logBounds) error {
	starts, ends := make([]*cursor, len(logs)), make([]*cursor, len(logs))
	for i, log := range logs {
		starts[i], ends[i] = log.start, log.end
	}
	return c.retryWhileTopicsExist(ctx, starts, func(ctx context.Context, _ []*cursor) (first error) {
		for _, all := range [][]*cursor{starts, ends} {
			for cursors := range slices.Chunk(all, startPartitionsMax) {
				first = cmp.Or(first, c.resolveEnds(ctx, cursors))
			}
		}
		return first
	})
}
