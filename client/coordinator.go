package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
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
	if isGroupGone(err) && hasJoined(request) {
		return fmt.Errorf("%w: %v", ErrFenced, err)
	}
	return err
}

// isGroupGone recognizes a group that the broker does not have. The protocol has no code for that.
func isGroupGone(err error) bool {
	return errors.Is(err, ErrInvalidRequest) && strings.Contains(err.Error(), "there is no group of that id")
}

// hasJoined reports whether a request comes from a member of a group.
func hasJoined(request wire.Message) bool {
	var member wire.Member
	switch r := request.(type) {
	case *wire.Heartbeat:
		member = r.Member
	case *wire.HeartbeatV2:
		member = r.Member
	case *wire.QueueHeartbeat:
		member = r.Member
	case *wire.GroupOffsets:
		member = r.Member
	case *wire.GroupOffsetsV2:
		member = r.Member
	case *wire.TxnCommit:
		member = r.Offsets.Member
	}
	return member.Epoch > joinEpoch
}

// withEpochs maps Commit and Committed to the kinds that also carry leader epochs.
var withEpochs = map[wire.Kind]wire.Kind{wire.KindCommit: wire.KindCommitV2, wire.KindCommitted: wire.KindCommittedV2}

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
