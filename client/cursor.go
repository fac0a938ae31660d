package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	wire "ringlog/internal/nativewire"
)

// cursor is a consumer's place in one partition.
type cursor struct {
	TopicPartition
	id        wire.Partition
	next      Position // of the first record that Poll has not returned
	committed int64    // the offset last committed, or -1
	feed      *feed    // the subscription that delivers it, or nil
	lookup    *lookup  // that is finding its position, or nil
	retryAt   time.Time
	retries   backoff
	paused    bool
	history   epochHistory // of the records before next
	route     route
	// leaderUntil is how long the partition is read from its leader, after a follower has failed.
	leaderUntil time.Time
	// readUntil is the furthest position that reading has reached. A Seek leaves it, and a loss of records lowers it.
	readUntil int64
	// polled says that Poll has returned records, from firstPolled on, since the last transaction ended.
	polled      bool
	firstPolled int64
	// unconfirmed says that Poll has returned records, from firstUnconfirmed on, that may not have been processed.
	unconfirmed      bool
	firstUnconfirmed int64
	// sought says that Seek has set a position that no transaction has committed yet.
	sought bool
	// inDoubt says that a transaction with an unknown outcome may have committed sentOffset.
	inDoubt    bool
	sentOffset int64
	// rewoundFrom is where the cursor was when a transaction was last aborted.
	rewoundFrom int64
	// outOfRange is reported when the new position is known, so that Commit can then accept the loss.
	outOfRange  error
	skipped     bool // ErrOffsetOutOfRange has moved it, which the application has not confirmed
	unstored    bool // next is a start that has to be committed before reading begins
	unannounced bool // OnAssigned has not returned for it
	recreated   bool // the member has read an earlier topic of that name
	passedOver  bool // the last commit did not send its offset, because the topic was deleted or hidden
	revoked     bool // the member no longer has it

	progress    *progress // nil until the position is first known
	stall       stallTimer
	olderLeader stallTimer // of checks that found a leader with an epoch below that of history
	lastErr     error      // why the partition last lost its feed
}

func newCursor(t *wire.Topic, partition int32, at Position) *cursor {
	return &cursor{TopicPartition: TopicPartition{t.Name, partition}, id: wire.Partition{Topic: t.ID, Number: partition}, next: at, committed: -1}
}

func (c *cursor) resolved() bool { return c.next.kind == atOffset }

func (c *cursor) moveTo(offset int64) {
	c.next, c.history, c.lookup, c.outOfRange = AtOffset(offset), epochHistory{}, nil, nil
}

func partitionsOf(cursors []*cursor) []TopicPartition {
	partitions := make([]TopicPartition, len(cursors))
	for i, c := range cursors {
		partitions[i] = c.TopicPartition
	}
	return partitions
}

func positionsOf(cursors []*cursor) []wire.Position {
	positions := make([]wire.Position, len(cursors))
	for i, c := range cursors {
		positions[i] = wire.Position{Partition: c.id, Offset: c.next.timestamp()}
	}
	return positions
}

// applyPositions calls apply for each partition that succeeded and returns the first error of the others.
func applyPositions(cursors []*cursor, response *wire.Positions, apply func(c *cursor, offset int64)) (err error) {
	if len(response.Positions) != len(cursors) {
		return fmt.Errorf("%w: %d positions for %d partitions", wire.ErrMalformed, len(response.Positions), len(cursors))
	}
	for i, p := range response.Positions {
		if p.Code == 0 {
			apply(cursors[i], p.Offset)
		} else if err == nil {
			err = &PartitionError{cursors[i].TopicPartition, p.Code}
		}
	}
	return err
}

// resolve makes one attempt to turn the cursors' positions into offsets.
func (c *Client) resolve(ctx context.Context, cursors []*cursor) error {
	return c.resolveWith(ctx, c.config.isolation(), cursors)
}

// resolveWith asks all leaders at once.
func (c *Client) resolveWith(ctx context.Context, isolation uint8, cursors []*cursor) (first error) {
	view, byLeader := c.metadata.current.Load(), map[string][]*cursor{}
	for _, cur := range cursors {
		if !cur.resolved() && cur.next.kind != atCommitted {
			leader := view.leader(cur.id)
			byLeader[leader] = append(byLeader[leader], cur)
		}
	}
	results := make(chan error, len(byLeader))
	for leader, cursors := range byLeader {
		go func() { results <- c.resolveAt(ctx, leader, isolation, cursors) }()
	}
	for range byLeader {
		first = cmp.Or(first, <-results)
	}
	return first
}

// resolveAt is resolveWith for the cursors of one leader.
func (c *Client) resolveAt(ctx context.Context, leader string, isolation uint8, cursors []*cursor) error {
	var response wire.Positions
	if err := c.conns.call(ctx, leader, wire.KindListOffsets, &wire.ListOffsets{Isolation: isolation, Positions: positionsOf(cursors)}, &response); err != nil {
		return err
	}
	var pastEnd []*cursor
	err := applyPositions(cursors, &response, func(cur *cursor, offset int64) {
		if cur.next.kind == atNearestEnd && cur.next.value >= offset {
			cur.next = Latest()
			pastEnd = append(pastEnd, cur)
		} else {
			cur.moveTo(offset)
		}
	})
	if len(pastEnd) > 0 {
		return cmp.Or(err, c.resolveAt(ctx, leader, isolation, pastEnd))
	}
	return err
}
