package buffer

import "slices"

// Under one lock, a Local takes at most localRefillMax blocks, and its limit divided by localRefillShare.
const (
	localRefillMax   = 256
	localRefillShare = 4
)

// Local takes blocks of up to 1 MiB from a pool, and returns them, many at a time, so that its owner rarely needs the
// pool's lock. Unlike the caches of EnableCaches it works in a nearly full pool, and its blocks count in InUseBytes.
// The pool takes them back before TryGet fails or Get waits, without the owner's help.
type Local struct {
	pool *Pool
	// refill is the number of extra blocks that the next miss takes, by order. It doubles with each miss, so that an
	// owner that needs little holds little. Guarded by Pool.mu.
	refill [orderHuge]int

	free              cache // its mutex guards the next two as well
	bytes, limitBytes int
}

// NewLocal returns a Local that keeps at most limitBytes of free blocks. Close it when done.
func (p *Pool) NewLocal(limitBytes int) *Local {
	l := &Local{pool: p, limitBytes: limitBytes}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.locals = append(p.mu.locals, l)
	return l
}

// Close returns the free blocks. Buffers that are still held go to the pool when they are released.
func (l *Local) Close() {
	p := l.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	l.free.Lock()
	l.limitBytes = 0
	l.free.Unlock()
	l.drainLocked()
	p.mu.locals = slices.DeleteFunc(p.mu.locals, func(other *Local) bool { return other == l })
}

// TryGetWarm is Pool.TryGetWarm. Any goroutine may release the buffer.
func (l *Local) TryGetWarm(sizeBytes int) *Buffer {
	p, order := l.pool, orderFor(sizeBytes)
	if order > p.orderLimit {
		return nil
	}
	b := l.take(order)
	if b != nil {
		b.begin()
		return p.handOut(b)
	}
	p.mu.Lock()
	if b = p.tryTakeWarmLocked(order); b == nil && l.drainLocked() {
		b = p.tryTakeWarmLocked(order)
	}
	if b == nil && p.drainSurplusLocked() {
		b = p.tryTakeWarmLocked(order)
	}
	if b != nil && order < orderHuge && l.limitBytes > 0 {
		b.local = l
		l.refillLocked(order)
	}
	p.mu.Unlock()
	return p.handOut(b)
}

func (l *Local) refillLocked(order int) {
	p := l.pool
	if p.mu.refused || p.mu.sparing.head != nil {
		return
	}
	p.localsOpen.Store(true)
	size, count := pageBytes<<order, l.refill[order]
	l.refill[order] = min(2*count+1, localRefillMax, l.limitBytes/localRefillShare/size)
	l.free.Lock()
	full := l.bytes+count*size > l.limitBytes
	l.free.Unlock()
	if full { // of other sizes
		l.drainLocked()
	}
	for range count {
		b := p.tryTakeWarmLocked(order)
		if b == nil {
			return
		}
		b.state.Add(^uint64(0)) // no reference until it is handed out
		if b.local = l; !l.put(b) {
			p.freeLocked(b)
			return
		}
	}
}

func (l *Local) take(order int) *Buffer {
	if order >= orderHuge {
		return nil
	}
	l.free.Lock()
	defer l.free.Unlock()
	b := l.free.pop(order)
	if b != nil {
		l.bytes -= len(b.memory)
	}
	return b
}

// put reports whether l has taken a free block.
func (l *Local) put(b *Buffer) bool {
	l.free.Lock()
	defer l.free.Unlock()
	if !l.pool.localsOpen.Load() || l.bytes+len(b.memory) > l.limitBytes {
		return false
	}
	l.free.push(b)
	l.bytes += len(b.memory)
	return true
}

// drainLocked returns the free blocks to the allocator, and reports whether there were any.
func (l *Local) drainLocked() bool {
	l.free.Lock()
	defer l.free.Unlock()
	l.pool.drainLocked(&l.free)
	had := l.bytes > 0
	l.bytes = 0
	return had
}

// drainSurplusLocked drains each Local that has more than a refill, and reports whether there was one. Otherwise a busy
// cache would evict recent data while idle ones keep the blocks that they evicted for it.
func (p *Pool) drainSurplusLocked() (drained bool) {
	for _, l := range p.mu.locals {
		l.free.Lock()
		surplus := l.bytes > l.limitBytes/localRefillShare
		l.free.Unlock()
		drained = surplus && l.drainLocked() || drained
	}
	return drained
}

// closeLocalsLocked drains every Local, and reports whether any had blocks. Releases then go to the pool, which serves
// and notifies its callers. A refill reopens them once nobody waits.
func (p *Pool) closeLocalsLocked() (drained bool) {
	if !p.localsOpen.Load() {
		return false
	}
	p.localsOpen.Store(false)
	for _, l := range p.mu.locals {
		drained = l.drainLocked() || drained
	}
	return drained
}
