package gateway

import (
	"context"
	"sync"
	"time"
)

const (
	// slotsMax bounds the waiting fetches to one node, and separately its other calls. Each takes a connection of
	// the peer port, which consensus and replication need too.
	slotsMax = 128
	// pollPause is how often a waiting read without a slot asks the leader.
	pollPause = 500 * time.Millisecond
)

// slots is a semaphore.
type slots chan struct{}

func (s slots) take(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s slots) tryTake() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func (s slots) give() { <-s }

type nodeSlots struct{ calls, waits slots }

// forwarding bounds the calls to each other node.
type forwarding struct {
	mu    sync.Mutex
	nodes map[int32]nodeSlots
}

func (f *forwarding) to(node int32) nodeSlots {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.nodes == nil {
		f.nodes = map[int32]nodeSlots{}
	}
	if _, ok := f.nodes[node]; !ok {
		f.nodes[node] = nodeSlots{make(slots, slotsMax), make(slots, slotsMax)}
	}
	return f.nodes[node]
}
