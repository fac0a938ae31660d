package readcache

import (
	"slices"
	"sync"
	"time"

	"ringlog/buffer"
)

const (
	// offersMax bounds the queue. Each Offer also bounds its bytes.
	offersMax = 4096
	// trimAfter is how long empty slabs keep their pages once the copier has nothing to do.
	trimAfter = 10 * time.Second
)

// Offer is bytes of a file that the cache may copy.
type Offer struct {
	Source   Source
	File     *File
	Position int64
	// Data lies in Buffer, and must not change while anybody holds that.
	Data   []byte
	Buffer *buffer.Buffer
	// Verified says that the caller has checked Data, so that a reader need not.
	Verified bool
	// QueueBytesMax is how much memory the waiting offers of this source may hold, with this one.
	QueueBytesMax int64
}

// Offer queues a copy, and retains the buffer until it is made. It never waits: it ignores the offer if the queue is
// full or the CPUs are busy.
func (c *Cache) Offer(o Offer) {
	if c.options.Synchronous {
		c.copier.copy(o)
		return
	}
	c.copier.enqueue(o)
}

// copier is the only writer of slabs.
type copier struct {
	cache   *Cache
	offers  chan Offer
	woken   chan struct{}
	stopped chan struct{}

	mu           sync.Mutex // guards the fields below
	stopping     bool
	admission    admission
	queuedBytes  [sources]int64
	offeredBytes int64
	windowStart  time.Duration

	// Owned by the goroutine.
	open    [sources]openSlab
	idle    idleMeter
	copying time.Duration
	failed  bool // the kernel has rejected MADV_FREE, as it does for locked memory
}

// openSlab is a slab that is being filled.
type openSlab struct {
	slab *slab
	end  int64
}

func (p *copier) start(c *Cache) {
	p.cache, p.woken = c, make(chan struct{}, 1)
	if c.options.Synchronous {
		return
	}
	p.offers, p.stopped = make(chan Offer, offersMax), make(chan struct{})
	p.admission, p.windowStart, p.idle = newAdmission(), c.options.Now(), newIdleMeter(c.options.Cores)
	go p.run()
}

func (p *copier) stop() {
	if p.offers == nil {
		return
	}
	p.mu.Lock()
	if !p.stopping {
		p.stopping = true
		close(p.offers)
	}
	p.mu.Unlock()
	<-p.stopped
}

func (p *copier) wake() {
	select {
	case p.woken <- struct{}{}:
	default:
	}
}

func (p *copier) enqueue(o Offer) {
	now, held := p.cache.options.Now(), int64(len(o.Buffer.Bytes()))
	p.mu.Lock()
	defer p.mu.Unlock()
	p.offeredBytes += int64(len(o.Data))
	if now-p.windowStart >= p.admission.period {
		p.wake()
	}
	full := len(p.offers) == offersMax || p.queuedBytes[o.Source]+held > o.QueueBytesMax
	if full || p.stopping || !p.admission.admit(o.Source, int64(len(o.Data))) {
		return
	}
	p.queuedBytes[o.Source] += held
	o.Buffer.Retain()
	p.offers <- o
}

func (p *copier) run() {
	defer close(p.stopped)
	trim := time.NewTimer(trimAfter)
	defer trim.Stop()
	for {
		select {
		case o, open := <-p.offers:
			if !open {
				return
			}
			p.serve(o)
		case <-p.woken:
			p.activateReread()
			p.endWindow()
			trim.Reset(trimAfter)
		case <-trim.C:
			p.trim()
		}
	}
}

func (p *copier) serve(o Offer) {
	if !p.admission.revoked(o.Source) { // only this goroutine changes the decision
		began := p.cache.options.Now()
		p.copy(o)
		p.copying += p.cache.options.Now() - began
	}
	p.mu.Lock()
	p.queuedBytes[o.Source] -= int64(len(o.Buffer.Bytes()))
	p.mu.Unlock()
	o.Buffer.Release()
}

// endWindow renews the admission if it is due.
func (p *copier) endWindow() {
	c := p.cache
	now := c.options.Now()
	w := window{length: now - p.windowStart, copying: p.copying} // only this goroutine changes windowStart and period
	if w.length < p.admission.period {
		return
	}
	w.idle, p.copying = p.idle.sinceLast(w.length), 0
	c.mu.Lock()
	w.grows = c.grows()
	c.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	w.offeredBytes = p.offeredBytes
	p.offeredBytes, p.windowStart = 0, now
	p.admission.update(w)
}

// copy stores the parts of an offer that the cache lacks.
func (p *copier) copy(o Offer) {
	c, open := p.cache, &p.open[o.Source]
	for from, end := o.Position, o.Position+int64(len(o.Data)); ; {
		c.mu.Lock()
		gapFrom, gapTo := o.File.firstGap(from, end)
		dropped := o.File.dropped
		c.mu.Unlock()
		if dropped || gapFrom >= gapTo || open.slab == nil && !p.openSlab(o.Source) {
			return
		}
		bytes := int64(copy(open.slab.memory[open.end:], o.Data[gapFrom-o.Position:gapTo-o.Position]))
		from = gapFrom + bytes
		c.mu.Lock()
		c.addSpan(o.File, span{from: gapFrom, to: from, slab: open.slab, at: open.end, verified: o.Verified})
		if o.Source == Loaded {
			open.slab.readBytes += bytes
		}
		spans := len(open.slab.owners)
		c.mu.Unlock()
		open.end += bytes
		if open.end == slabBytes || spans == slabSpansMax {
			p.sealSlab(o.Source)
		}
	}
}

func (p *copier) openSlab(source Source) bool {
	if p.failed {
		return false
	}
	c := p.cache
	now := c.options.Now()
	c.mu.Lock()
	s := c.takeSlab(source, now)
	c.mu.Unlock()
	if s == nil {
		return false
	}
	populate(s.memory)
	p.open[source] = openSlab{slab: s}
	return true
}

func (p *copier) sealSlab(source Source) {
	c, s := p.cache, p.open[source].slab
	p.open[source] = openSlab{}
	s.seal()
	p.failed = p.failed || markFree(s.memory) != nil
	deactivate(s.memory)
	now := c.options.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	s.used = now
	c.filled[source].push(s)
	c.noteIfReread(s)
	c.noteIfEmpty(s)
}

func (p *copier) activateReread() {
	c := p.cache
	c.mu.Lock()
	slabs := slices.DeleteFunc(c.reread, func(s *slab) bool { return !s.active || s.liveBytes == 0 }) // reused or dropped since
	c.reread = nil
	c.mu.Unlock()
	for _, s := range slabs {
		activate(s.memory)
	}
}

// trim returns the pages of empty slabs to the system, so that deleted data does not count as resident.
func (p *copier) trim() {
	c := p.cache
	for len(p.offers) == 0 {
		c.mu.Lock()
		s := c.empty.oldestIdle()
		if s != nil {
			c.unused.push(s)
		}
		c.mu.Unlock()
		if s == nil {
			return
		}
		discard(s.memory)
	}
}
