package buffer

import (
	"sync"
	"sync/atomic"

	"ringlog/internal/base/stripe"
)

const (
	// A processor keeps at most this much of each block size below a huge page.
	cachedBytesMax  = 2 << 20
	cachedBlocksMax = 32
)

// caches keep released blocks for the processor that asked for them, so that most calls do not take Pool.mu. The
// allocator and Pool.inUseBytes count those blocks as held.
//
// Invariant: closed caches are empty, and they are closed before any caller is rejected or has to wait.
type caches struct {
	open    atomic.Bool // changes under Pool.mu
	stripes stripe.Of[cache]
}

type cache struct {
	sync.Mutex // taken after Pool.mu
	newest     [orderHuge]*Buffer
	blocks     [orderHuge]int
}

// EnableCaches lets each processor reuse blocks of up to 1 MiB without the pool's lock, while at most half of the pool is
// taken. It changes neither the budget nor the order of waiters. Call it before the pool is used.
func (p *Pool) EnableCaches() {
	p.caches = new(caches)
	p.caches.open.Store(true)
}

// takeCached returns a buffer from the caller's cache if reserveBytes are free, or nil.
func (p *Pool) takeCached(order int, reserveBytes int64) *Buffer {
	if p.caches == nil || order >= orderHuge || reserveBytes > p.LimitBytes()/2 { // half is free while the caches are open
		return nil
	}
	c := p.caches.stripes.Local()
	c.Lock()
	b := c.pop(order)
	c.Unlock()
	if b != nil {
		b.begin()
	}
	return p.handOut(b)
}

func (c *cache) pop(order int) *Buffer {
	b := c.newest[order]
	if b != nil {
		c.newest[order], b.next = b.next, nil
		c.blocks[order]--
	}
	return b
}

// putCached reports whether a cache has taken a released buffer.
func (p *Pool) putCached(b *Buffer) bool {
	c := b.home
	c.Lock()
	defer c.Unlock()
	if !p.caches.open.Load() || c.blocks[b.order] >= min(cachedBlocksMax, cachedBytesMax/len(b.memory)) {
		return false
	}
	c.push(b)
	return true
}

func (c *cache) push(b *Buffer) {
	c.newest[b.order], b.next = b, c.newest[b.order]
	c.blocks[b.order]++
}

// drainLocked returns the blocks of a locked cache to the allocator.
func (p *Pool) drainLocked(c *cache) {
	for order := range orderHuge {
		for b := c.pop(order); b != nil; b = c.pop(order) {
			p.freeLocked(b)
		}
	}
}

// quarantineHeader moves a released block to another header, so that a checked pool still detects uses of the old one.
func (p *Pool) quarantineHeader(old *Buffer) *Buffer {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.mu.headers.pop(p)
	b.memory, b.page, b.order, b.home, b.local = old.memory, old.page, old.order, old.home, old.local
	old.memory = nil
	p.mu.headers.push(old)
	return b
}

// closeCachesLocked returns all cached blocks to the allocator, and reports whether there may have been any.
func (p *Pool) closeCachesLocked() bool {
	if drained := p.closeLocalsLocked(); p.caches == nil || !p.caches.open.Load() {
		return drained
	}
	p.caches.open.Store(false)
	for c := range p.caches.stripes.All {
		c.Lock()
		p.drainLocked(c)
		c.Unlock()
	}
	return true
}

func (p *Pool) closeCaches() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeCachesLocked()
}

// reopenCachesLocked opens the caches well below the level that closes them. REQUIRES: nobody waits in Get, and those
// whom TryGet has rejected are notified.
func (p *Pool) reopenCachesLocked() {
	if p.caches != nil && !p.caches.open.Load() && p.mu.sparing.head == nil && p.inUseBytes.Load() <= p.LimitBytes()/8*3 {
		p.caches.open.Store(true)
	}
}

// uncachedBytes is what the holders of buffers have at one instant.
func (p *Pool) uncachedBytes() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	bytes := p.inUseBytes.Load()
	for c := range p.caches.stripes.All {
		c.Lock()
		for order, blocks := range c.blocks {
			bytes -= int64(blocks) * pageBytes << order
		}
	}
	for c := range p.caches.stripes.All {
		c.Unlock()
	}
	return bytes
}
