package buffer

import (
	"iter"
	"sync"
	"time"
)

// A page that is touched for the first time costs its zeroing there and then:
// measured here, 2 ms for a huge page, which holds up whoever appends and
// makes a pool that grows with its load three times slower than one that was
// touched before. So a pool can be kept warm: a goroutine touches free memory
// ahead of those who will need it, and those who have another choice than cold
// memory, such as giving up the oldest page of a cache, ask by TryGetWarm first.
//
// The tail's lead is half of what is in use, between 16 and 256 MiB. Each shard also keeps up to 8 MiB of free chunks,
// or a sixteenth of its share, in a Local.

const (
	// warmPieceBytes is touched at a time.
	warmPieceBytes = hugePageBytes
	// warmLeadMax bounds the free memory that is touched ahead of a growing load.
	warmLeadMax = 256 << 20
	// warmPauses is how many times as long as a piece took the warmer pauses after it, while it has at least half of
	// its lead. With less it does not pause, because a cache evicts data when touched memory runs out.
	warmPauses = 4
	// warmPauseMax keeps one slow page from leaving the next ones to those who append.
	warmPauseMax = 16 * time.Millisecond
)

// warmth is the state of a pool that is kept warm; guarded by Pool.mu.
type warmth struct {
	aheadBytes int64         // touched and free memory to keep ready; 0 is a pool that is not kept warm
	wanted     chan struct{} // has one element when there is less
	exposed    chan *Buffer  // see queueReplacement
}

// KeepWarm touches free memory of the pool ahead of its use until stop is closed:
// aheadBytes at once, and more as the pool fills (see leadLocked). Trim
// leaves that much. A pool has at most one call of KeepWarm or KeepWarmParallel at a time.
func (p *Pool) KeepWarm(stop <-chan struct{}, aheadBytes int64) {
	p.KeepWarmParallel(stop, aheadBytes, 1)
}

// KeepWarmParallel is KeepWarm for a pool that several cores fill: up to workers goroutines touch memory at once.
func (p *Pool) KeepWarmParallel(stop <-chan struct{}, aheadBytes int64, workers int) {
	w := warmth{aheadBytes: aheadBytes, wanted: make(chan struct{}, 1), exposed: make(chan *Buffer, aheadBytes/hugePageBytes)}
	w.wake()
	p.mu.Lock()
	p.mu.warmth = w
	p.mu.Unlock()
	var warming, replacing sync.WaitGroup
	for range max(workers, 1) {
		warming.Go(func() { p.warmWhenWanted(stop, w) })
		replacing.Go(func() { p.replaceQueued(w.exposed) })
	}
	warming.Wait()
	p.mu.Lock()
	p.mu.warmth = warmth{}
	p.mu.Unlock()
	close(w.exposed)
	replacing.Wait()
}

// wake starts an idle worker, if there is one.
func (w warmth) wake() {
	select {
	case w.wanted <- struct{}{}:
	default:
	}
}

func (p *Pool) warmWhenWanted(stop <-chan struct{}, w warmth) {
	pause := time.NewTimer(0)
	defer pause.Stop()
	for {
		select {
		case <-stop:
			return
		case <-w.wanted:
		}
		for short, urgent := p.shortOfWarm(); short || p.hasEmptied(); short, urgent = p.shortOfWarm() {
			began := time.Now()
			if !p.warm() {
				break
			}
			if urgent {
				w.wake()
				select {
				case <-stop:
					return
				default:
					continue
				}
			}
			pause.Reset(min(warmPauses*time.Since(began), warmPauseMax))
			select {
			case <-stop:
				return
			case <-pause.C:
			}
		}
	}
}

// tryGetWarm is TryGet for those who can do without cold memory: it returns nil
// also when no free block of that size was touched. In a pool that is not kept
// warm it is TryGet.
func (p *Pool) tryGetWarm(sizeBytes int) *Buffer {
	order := orderFor(sizeBytes)
	if order > p.orderLimit {
		return nil
	}
	p.mu.Lock()
	b := p.tryTakeWarmLocked(order)
	p.mu.Unlock()
	return p.handOut(b)
}

// tryTakeWarmLocked does not note a failure as a rejection: the caller falls back to TryGet, which notes it.
func (p *Pool) tryTakeWarmLocked(order int) *Buffer {
	switch {
	case p.mu.waiters.head != nil || p.mu.closed:
		return nil
	case p.mu.warmth.aheadBytes == 0:
		return p.takeLocked(order)
	}
	return p.takeWarmLocked(order)
}

// takeWarmLocked takes a touched block, even if an untouched one fits better. Emptied pages come last.
func (p *Pool) takeWarmLocked(order int) *Buffer {
	for have := order; have < orderHuge && p.orderLimit >= orderHuge; have++ {
		if p.mu.buddy.free[have].first() >= 0 {
			return p.takeLocked(order) // the rest of its huge page is in use
		}
	}
	if int(p.touchedCount.Load()) < len(p.hugePages) {
		p.mu.warmth.wake()
	}
	for _, emptied := range [...]bool{false, true} {
		for page, have := range p.warmBlocksLocked(max(order, orderHuge), emptied) {
			p.mu.buddy.split(page>>have<<have, have, page, order)
			return p.bufferAtLocked(page, order)
		}
	}
	return nil
}

// warmBlocksLocked yields the first page of each free, touched block of an order from orderHuge up, and the order of
// the free block that contains it.
func (p *Pool) warmBlocksLocked(order int, emptied bool) iter.Seq2[int, int] {
	return func(yield func(page, have int) bool) {
		for have := order; have <= p.orderLimit; have++ {
			free := &p.mu.buddy.free[have]
			for block := free.first(); block >= 0; block = free.next(block + 1) {
				if p.mu.touched.next(block<<have>>orderHuge) < 0 {
					break
				}
				for page := block << have; page < (block+1)<<have; page += 1 << order {
					if p.isWarmLocked(page, order, emptied) && !yield(page, have) {
						return
					}
				}
			}
		}
	}
}

// isWarmLocked reports whether all of a block was touched. emptied says whether emptied pages count.
func (p *Pool) isWarmLocked(page, order int, emptied bool) bool {
	for chunk := page >> orderHuge; chunk < (page+1<<order)>>orderHuge; chunk++ {
		if !p.mu.touched.has(chunk) || !emptied && p.mu.emptied.has(chunk) {
			return false
		}
	}
	return true
}

// leadLocked returns how many free huge pages to keep touched. The lead grows with the memory in use, so that it
// absorbs bursts and slow faults under load and costs an empty broker nothing.
func (p *Pool) leadLocked() int {
	if p.mu.warmth.aheadBytes == 0 {
		return 0
	}
	return int(max(p.mu.warmth.aheadBytes, min(p.inUseBytes.Load()/2, warmLeadMax)) / hugePageBytes)
}

// shortOfWarm reports whether less than the lead is ready, and whether less than half of it is. Only whole huge pages
// count: fragments are of no use to a busy log.
func (p *Pool) shortOfWarm() (short, urgent bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ready, lead := p.mu.warming, p.leadLocked()
	for range p.warmBlocksLocked(orderHuge, false) {
		if ready++; ready >= lead {
			break
		}
	}
	return ready < lead, 2*ready < lead
}

// warmFree is how much free memory has been touched: all that is held has.
func (p *Pool) warmFree() int64 {
	return p.touchedCount.Load()*hugePageBytes - p.inUseBytes.Load()
}

// warm touches the lowest free piece that never was, and returns false when there is none.
func (p *Pool) warm() bool {
	p.trimming.RLock()
	defer p.trimming.RUnlock()
	p.mu.Lock()
	page, found := p.takeToWarmLocked()
	if found {
		p.mu.warming++
	}
	p.mu.Unlock()
	if !found {
		return false
	}
	p.arena.touch(p.arena.bytes[page<<pageShift:][:warmPieceBytes])
	p.mu.Lock()
	p.mu.warming--
	p.touchLocked(page >> orderHuge)
	p.mu.buddy.give(page, orderHuge)
	notify := p.serveLocked()
	p.mu.Unlock()
	call(notify)
	return true
}

// takeToWarmLocked takes the lowest free block of a huge page that was not touched. It is
// held, unseen by InUseBytes, while its memory is touched without the lock.
func (p *Pool) takeToWarmLocked() (page int, found bool) {
	if p.mu.closed || p.orderLimit < orderHuge {
		return 0, false
	}
	if page, found := p.takeEmptiedLocked(); found {
		return page, true
	}
	for order := orderHuge; order <= orderMax; order++ {
		for block := p.mu.buddy.free[order].first(); block >= 0; block = p.mu.buddy.free[order].next(block + 1) {
			first := block << order >> orderHuge
			for chunk := first; chunk < first+1<<(order-orderHuge); chunk++ {
				if !p.mu.touched.has(chunk) {
					return chunk << orderHuge, p.mu.buddy.split(block<<order, order, chunk<<orderHuge, orderHuge)
				}
			}
		}
	}
	return 0, false
}
