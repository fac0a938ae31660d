package buffer

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// orderOversized marks a Buffer that lies outside of its pool's arena.
const orderOversized = -1

// oversized is the one buffer that a pool may hand out in addition to its budget, so that a small
// budget slows down a rare large request instead of making it impossible. The buffer has a
// mapping of its own, which goes back to the system on release.
type oversized struct {
	slot    chan struct{} // full while the buffer is out; guards arena
	arena   arena
	waiters atomic.Int32
	// unmapping frees the previous buffer. That takes milliseconds, and it is usually a shard that releases it.
	unmapping sync.WaitGroup
}

// TryGetOversized returns a page-aligned buffer of exactly sizeBytes outside of the budget, or nil
// while another one is held or the system has no room. Functions given to Notify are called when
// it is released.
func (p *Pool) TryGetOversized(sizeBytes int) *Buffer {
	select {
	case p.oversized.slot <- struct{}{}:
		b, _ := p.mapOversized(sizeBytes)
		return b
	default:
		return nil
	}
}

// GetOversized is TryGetOversized that waits for the release of the previous buffer.
func (p *Pool) GetOversized(ctx context.Context, sizeBytes int) (*Buffer, error) {
	p.oversized.waiters.Add(1)
	defer p.oversized.waiters.Add(-1)
	select {
	case p.oversized.slot <- struct{}{}:
		return p.mapOversized(sizeBytes)
	case <-ctx.Done():
		return nil, fmt.Errorf("waiting for an oversized buffer of %d bytes of pool %s: %w", sizeBytes, p.name, context.Cause(ctx))
	}
}

// Contended reports whether any caller is waiting for memory.
func (p *Pool) Contended() bool {
	arena, oversized := p.Awaited()
	return arena || oversized
}

// Awaited reports whether any caller is waiting for memory of the arena, and for the oversized buffer.
func (p *Pool) Awaited() (arena, oversized bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.waiters.head != nil || p.mu.sparing.head != nil, p.oversized.waiters.Load() > 0
}

// Oversized reports whether b is its pool's oversized buffer.
func (b *Buffer) Oversized() bool { return b.order == orderOversized }

// mapOversized creates the buffer. REQUIRES: the caller has filled the slot.
func (p *Pool) mapOversized(sizeBytes int) (*Buffer, error) {
	p.oversized.unmapping.Wait()
	if err := ProbeAddressSpace(int64(sizeBytes) + hugePageBytes); err != nil {
		<-p.oversized.slot
		return nil, err
	}
	p.oversized.arena = newArena(sizeBytes)
	b := &Buffer{pool: p, memory: p.oversized.arena.bytes, order: orderOversized}
	b.begin()
	return b, nil
}

func (p *Pool) giveBackOversized(b *Buffer) {
	released := p.oversized.arena
	p.oversized.unmapping.Go(func() { _ = released.close() }) // fails only for an invalid range
	b.memory, p.oversized.arena = nil, arena{}
	<-p.oversized.slot
	p.mu.Lock()
	notify := p.mu.notify
	p.mu.Unlock()
	call(notify)
}
