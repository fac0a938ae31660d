package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	wire "ringlog/internal/nativewire"
)

var errOffsetPending error = &Error{
	Code:    int16(wire.CodeUnavailable),
	Message: "the group's offset is pending in an open transaction, until that ends or times out",
}

// coordinator routes requests to the broker that coordinates a group or a transactional ID.
type coordinator struct {
	client  *Client
	conns   *pool
	group   string // or the transactional ID
	keyType uint8
	broker  atomic.Pointer[wire.Broker] // nil if it has to be looked up
}

// call makes one attempt at a request.
func (c *coordinator) call(ctx context.Context, kind wire.Kind, request, response wire.Message) (err error) {
	broker := c.broker.Load()
	if broker == nil {
		broker = new(wire.Broker)
		err = c.client.metadata.callAny(ctx, c.conns, wire.KindFindCoordinator, &wire.FindCoordinator{Type: c.keyType, Key: c.group}, broker)
	}
	if err == nil {
		c.broker.Store(broker)
		err = c.conns.call(ctx, broker.Address, kind, request, response)
	}
	if retriable(err) {
		c.broker.Store(nil)
		c.client.metadata.invalidate()
	}
	return err
}

// callAndRelease runs a call that ctx does not cancel, and releases inFlight when that ends. It returns early if ctx
// ends, and the lock then keeps the next request from overtaking this one.
func (c *coordinator) callAndRelease(ctx context.Context, inFlight waitLock, call func(context.Context) error) error {
	done := make(chan error, 1)
	go func() {
		defer inFlight.release()
		ctx, cancel := context.WithTimeoutCause(c.conns.ctx, c.client.config.RetryTimeout, ErrTimeout)
		defer cancel()
		done <- call(ctx)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// withEpochs maps Commit and Committed to the kinds that also carry leader epochs.
var withEpochs = map[wire.Kind]wire.Kind{wire.KindCommit: wire.KindCommitV2, wire.KindCommitted: wire.KindCommittedV2}

// fetchOffsets makes one attempt to move the cursors to the group's offsets, or to -1 where it has none.
func (c *coordinator) fetchOffsets(ctx context.Context, cursors []*cursor) (first error) {
	for chunk := range slices.Chunk(cursors, startPartitionsMax) {
		err := c.exchangeOffsets(ctx, wire.KindCommitted, wire.Member{Group: c.group, Epoch: -1}, chunk, (*cursor).moveTo)
		failed, partial := errors.AsType[*PartitionError](err)
		if err != nil && !partial {
			return err
		}
		if partial && failed.Err == ErrUnavailable { // the code has no other cause in one partition of this response
			failed.Err = errOffsetPending
		}
		first = cmp.Or(first, err)
	}
	return first
}

// exchangeOffsets commits or fetches offsets, together with their leader epochs if those fit into the request.
func (c *coordinator) exchangeOffsets(ctx context.Context, kind wire.Kind, identity wire.Member, cursors []*cursor, apply func(*cursor, int64)) error {
	request := &wire.GroupOffsetsV2{GroupOffsets: wire.GroupOffsets{Member: identity, Positions: positionsOf(cursors)}, Epochs: make([]int32, len(cursors))}
	for i, cur := range cursors {
		request.Epochs[i] = cur.history.latest()
	}
	var response wire.PositionsV2
	err := c.call(ctx, withEpochs[kind], request, &response)
	if errors.Is(err, ErrTooLarge) {
		err = c.call(ctx, kind, &request.GroupOffsets, &response.Offsets)
	}
	if err != nil {
		return err
	}
	err = applyPositions(cursors, &response.Offsets, apply)
	for i := range min(len(cursors), len(response.Epochs)) {
		if p := response.Offsets.Positions[i]; p.Code == 0 && p.Offset >= 0 && response.Epochs[i] >= 0 {
			cursors[i].history.note(response.Epochs[i], p.Offset)
		}
	}
	return err
}
