package client

import (
	"context"
	"sync/atomic"

	wire "ringlog/internal/nativewire"
)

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
		err = c.conns.call(ctx, c.client.metadata.source(), wire.KindFindCoordinator, &wire.FindCoordinator{Type: c.keyType, Key: c.group}, broker)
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

func (c *coordinator) exchangeOffsets(ctx context.Context, kind wire.Kind, identity wire.Member, cursors []*cursor, apply func(*cursor, int64)) error {
	var response wire.Positions
	if err := c.call(ctx, kind, &wire.GroupOffsets{Member: identity, Positions: positionsOf(cursors)}, &response); err != nil {
		return err
	}
	return applyPositions(cursors, &response, apply)
}
