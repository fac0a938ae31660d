package broker

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"ringlog/internal/base/limits"
	"ringlog/internal/base/stripe"
	"ringlog/record"
)

const (
	// inPlaceBytesMax is how much of a request is decompressed in the goroutine that
	// starts it: some 50 µs of work. An event loop has other connections to serve; and
	// what is handed over costs a wake-up, which is as dear as those 64 KiB.
	inPlaceBytesMax = 64 << 10
	// A request with more partitions or records could take many milliseconds, above all if they are rejected.
	inPlacePartsMax   = 1000
	inPlaceRecordsMax = 16 << 10
	// validationWorkersMin is how many checkers there are at least on one processor, so that one
	// large batch does not keep all others waiting.
	validationWorkersMin = 2
	// inPlaceMin is how many decompressions may be under way in place at least.
	inPlaceMin = 4
)

// validationWorkers are the goroutines that go on with what was too much to check in place. They
// take one produce of one sequence in turn, so that a connection with a hundred bombs
// has as much of them as one with a single large batch. A goroutine ends when nothing is
// queued, and is started by the next.
//
// What decompressors take is bounded: a batch is begun in place only with a slot of
// inPlace, as many that were moved keep theirs while they wait, and a
// checker has at most one more; and blocks of any size (record.CostBlock) are made one at a time, and
// never in place. What is moved when there are enough begins anew, which costs 64 KiB at most: else a few bombs
// would keep the small batches of everybody else from being checked in place, and they would wait for them.
//
// The queue and its lock are used only while all checkers are busy.
type validationWorkers struct {
	broker  *Broker
	inPlace stripe.Slots // batches that are being decompressed in place
	moved   stripe.Slots // batches that were begun in place and wait, or are at a checker, with their decompressor
	running stripe.Slots // goroutines
	workers []checker    // one for each slot of running

	queued  atomic.Bool // mu.head is set
	awaited atomic.Bool // wait has been called

	mu struct {
		sync.Mutex
		head, tail *Sequence // queued, linked by Sequence.next
		verifying  int       // produces that wait for their transaction coordinator
	}
	idle  sync.Cond  // a checker or a verification has ended
	block sync.Mutex // held while a block of any size is made
}

type checker struct {
	first *Sequence
	run   func() // bound once: a go statement with it allocates nothing
}

// mayBeginInPlace tells from the batch headers whether the checks could be short enough for an event loop.
// Compressed bytes count too, because they can take long without producing any output.
func (p *Produce) mayBeginInPlace() bool {
	if len(p.Parts) > inPlacePartsMax {
		return false
	}
	var records, compressedBytes int64
	for i := range p.Parts {
		batch, _, err := record.Next(p.Parts[i].Records)
		if err != nil {
			continue // check rejects it at once
		}
		records += max(int64(batch.RecordCount()), 0)
		if batch.Codec() != record.CodecNone {
			compressedBytes += int64(len(batch))
		}
	}
	return records <= inPlaceRecordsMax && compressedBytes <= inPlaceBytesMax
}

func (o *Options) codecWorkers() int {
	processors := runtime.GOMAXPROCS(0)
	return min(processors, cmp.Or(o.CodecWorkersMax, processors))
}

func (c *validationWorkers) init(b *Broker) {
	processors := b.options.codecWorkers()
	most, inPlaceMax := max(processors, validationWorkersMin), max(processors, inPlaceMin)
	c.broker, c.inPlace, c.moved = b, make(stripe.Slots, inPlaceMax), make(stripe.Slots, inPlaceMax)
	c.running, c.workers = make(stripe.Slots, most), make([]checker, most)
	for slot := range c.workers {
		c.workers[slot].run = func() { c.work(slot) }
	}
	c.idle.L = &c.mu
}

// submit hands a sequence that was lent to a free checker, or queues it.
func (c *validationWorkers) submit(s *Sequence) {
	if limits.ValidationWorkers.CountIf(c.queued.Load() || !c.start(s)) {
		c.push(s)
		c.start(nil) // a checker may have ended before the push
	}
}

// start runs a checker if one is free. It begins with first, or with the queue if that is nil.
func (c *validationWorkers) start(first *Sequence) bool {
	slot, free := c.running.TryAcquire()
	if free {
		c.workers[slot].first = first
		go c.workers[slot].run()
	}
	return free
}

func (c *validationWorkers) push(s *Sequence) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.next = nil
	if c.mu.tail == nil {
		c.mu.head = s
		c.queued.Store(true)
	} else {
		c.mu.tail.next = s
	}
	c.mu.tail = s
}

// take returns the first sequence that is queued, or nil.
func (c *validationWorkers) take() *Sequence {
	if !c.queued.Load() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.mu.head
	if s == nil {
		return nil
	}
	if c.mu.head = s.next; c.mu.head == nil {
		c.mu.tail = nil
		c.queued.Store(false)
	}
	s.next = nil
	return s
}

// work is the checker of a slot.
func (c *validationWorkers) work(slot int) {
	if s := c.workers[slot].first; s != nil {
		c.workers[slot].first = nil
		c.serve(s)
	}
	for s := c.take(); s != nil; s = c.take() {
		c.serve(s)
	}
	if c.running.Release(slot); c.queued.Load() {
		c.start(nil) // submit may have found this slot taken
	}
	if c.awaited.Load() {
		c.mu.Lock()
		c.idle.Broadcast()
		c.mu.Unlock()
	}
}

// serve checks one produce of s, and more while no other sequence is queued.
func (c *validationWorkers) serve(s *Sequence) {
	for more := true; more; more = !c.queued.Load() {
		p := s.pop()
		c.check(p)
		if producer, opens := p.opensTransaction(); opens {
			p.launchVerified(producer)
			return
		}
		p.launch() // p may be somebody else's from here on
		if s.giveBack() {
			return
		}
	}
	c.push(s)
}

// check goes on with p to the end. What a client sent may hit a fault of ours, or of a
// codec: that costs the request and not the process.
func (c *validationWorkers) check(p *Produce) {
	defer func() {
		if cause := recover(); cause != nil {
			c.broker.node.LimitedLogger.Error("batch validation panicked", "cause", cause, "stack", string(debug.Stack()))
			p.abandon(fmt.Errorf("%w: %v", ErrCheckFailed, cause))
		}
	}()
	p.check(false)
}

// wait returns when nothing is queued and nobody works.
func (c *validationWorkers) wait() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.awaited.Store(true)
	for c.running.Busy() || c.mu.head != nil || c.mu.verifying > 0 {
		c.idle.Wait()
	}
}
