package engine

import (
	"ringlog/buffer"
	"ringlog/engine/plan"
	"ringlog/internal/base/limits"
	"ringlog/internal/base/stages"
)

const (
	// coldWorkersMax bounds the reads that are served from disk at a time; the others wait in order.
	coldWorkersMax = 48
	// aheadWorkersMax of them may read ahead.
	aheadWorkersMax = 32
	// coldBytesMax bounds what is read from disk at a time, and what one part takes so: enough for
	// the device's full rate, little enough that many laggards fit into memory.
	coldBytesMax = 1 << 20
	// coldShareMin is what a read may hold however many others there are.
	coldShareMin = 2 * coldBytesMax
)

// coldRead is what the shard keeps of a read one of whose parts lies behind the tail.
type coldRead struct {
	part  int // the first part that is not served yet
	left  int // bytes that the read may still take
	empty bool
	held  int64 // bytes of the cold memory that its batches lie in
	next  *Read // in the queue

	begun bool // a worker has planned it, and it counts in spareReads.filling
	full  bool // it takes nothing more from disk

	sequential bool // it continues a stream, so its consumer will probably continue the new ones too

	uncached bool // the current part uses neither a stream nor the cache

	trimmed int // bytes that trimLast has copied
}

// coldQueue is the reads that wait for the disk, and who serves them. What is
// read never enters the tail cache, so that a consumer that lags by days cannot
// push one at the tail onto the disk.
type coldQueue struct {
	head, tail *Read
	workers    []*coldWorker
	idle       []*coldWorker
	hungry     []*job // wait for memory
	streams    streams
	cache      coldCache
}

// coldWorker serves one read at a time, or reads ahead. Its job stays when there is nothing to do,
// so that a fetch behind the tail allocates nothing.
type coldWorker struct {
	readers *readers
	job     *job
	read    *Read     // that it serves
	stream  *stream   // that it reads ahead for
	loading fileRange // see load
	scout   stream    // see readahead_scout.go
	sharers []*job    // wait for that

	hitBytes int64 // of the current part, from the cache
	borrowed bool  // its last buffer came from borrow
}

func (q *coldQueue) push(read *Read) {
	read.state.cold.next = nil
	if q.tail == nil {
		q.head = read
	} else {
		q.tail.state.cold.next = read
	}
	q.tail = read
}

func (q *coldQueue) pop() *Read {
	read := q.head
	if read != nil {
		if q.head = read.state.cold.next; q.head == nil {
			q.tail = nil
		}
		read.state.cold.next = nil
	}
	return read
}

// queueCold queues a read for a worker. While workers wait for memory, a read that has data is completed from the tail
// instead. It may hold the memory that they need, here or on another shard, and would then never get a worker.
func (r *readers) queueCold(read *Read) {
	c := &read.state.cold
	if c.empty || len(r.cold.hungry) == 0 {
		r.cold.push(read)
		return
	}
	for i := c.part; i < len(read.Parts); i++ {
		if p := &read.Parts[i]; r.shard.owns(p.Log) && !p.gatherTail(&c.left, &c.empty) && p.mayHaveFillers() {
			p.release() // only a worker can drop fillers
			p.Bytes = 0
		}
	}
	r.done(read)
}

// requeueCold applies queueCold to the reads that were queued before a worker began to wait for memory.
func (r *readers) requeueCold() {
	read := r.cold.head
	r.cold.head, r.cold.tail = nil, nil
	for read != nil {
		next := read.state.cold.next
		r.queueCold(read)
		read = next
	}
}

// startCold gives waiting reads, and after them streams, to workers.
func (r *readers) startCold() {
	q := &r.cold
	if r.released {
		r.released = false
		q.hungry = r.wakeAll(q.hungry)
	}
	for q.head != nil || q.streams.wanted() != nil {
		w := r.freeWorker()
		if w == nil {
			return
		}
		if !w.take() {
			q.idle = append(q.idle, w)
			return
		}
		r.shard.wakeJob(w.job)
	}
}

func (r *readers) wakeAll(jobs []*job) []*job {
	for i, j := range jobs {
		jobs[i] = nil
		r.shard.wakeJob(j)
	}
	return jobs[:0]
}

// freeWorker returns a worker without work, or nil.
func (r *readers) freeWorker() *coldWorker {
	q := &r.cold
	if n := len(q.idle); n > 0 {
		w := q.idle[n-1]
		q.idle = q.idle[:n-1]
		return w
	}
	if limits.DiskReadWorkers.CountIf(len(q.workers) == coldWorkersMax) {
		return nil
	}
	w := &coldWorker{readers: r}
	q.workers = append(q.workers, w)
	w.job = r.shard.startWork(stages.ColdRead, "cold read", w.run)
	return w
}

// take gives the worker what is to be done next; false when there is nothing.
func (w *coldWorker) take() bool {
	q := &w.readers.cold
	if w.read = q.pop(); w.read == nil {
		w.stream = q.streams.popWanted()
	}
	return w.read != nil || w.stream != nil
}

// run serves until the shard ends.
func (w *coldWorker) run(j *job) {
	for {
		switch {
		case w.read != nil:
			w.serve()
		case w.stream != nil:
			w.readAhead(w.stream)
			w.stream = nil
		}
		if j.abandoned {
			return // what it served is answered by the queue's end
		}
		if w.take() {
			continue
		}
		w.readers.cold.idle = append(w.readers.cold.idle, w)
		for w.read == nil && w.stream == nil {
			if j.park() != nil {
				return
			}
		}
	}
}

// end answers all cold reads with ErrClosed.
func (q *coldQueue) end(r *readers) {
	q.streams.end()
	for q.cache.evict() {
	}
	var left []*Read
	for _, w := range q.workers {
		if w.read != nil {
			left = append(left, w.read)
			w.read = nil
		}
	}
	for read := q.pop(); read != nil; read = q.pop() {
		left = append(left, read)
	}
	q.workers, q.idle = nil, nil
	for _, read := range left {
		for i := read.state.cold.part; i < len(read.Parts); i++ {
			if p := &read.Parts[i]; p.Err == nil {
				p.Err = ErrClosed
			}
		}
		r.done(read)
	}
}

// serve fills the parts of the worker's read in order, up to the end, and answers it; or up to one that
// came from disk, when others wait: then it goes behind them.
func (w *coldWorker) serve() {
	r, read := w.readers, w.read
	c := &read.state.cold
	if !c.begun {
		c.begun = true
		r.shard.engine.spare.filling.Add(1)
		if !read.Aside && c.part+1 < len(read.Parts) {
			r.cold.streams.planFetch(read, r.shareBytes())
			r.startCold()
		}
	}
	for c.part < len(read.Parts) {
		p := &read.Parts[c.part]
		if !r.shard.owns(p.Log) {
			c.part++
			continue // it has moved while the read waited: the client asks again
		}
		fromDisk := w.fillSurviving(p)
		if w.job.abandoned {
			return
		}
		c.part++
		if fromDisk && c.part < len(read.Parts) && r.cold.head != nil {
			w.read = nil
			r.queueCold(read)
			return
		}
	}
	w.read = nil
	r.done(read)
}

// fillPart fills p with stored batches, from the tail or from disk.
func (w *coldWorker) fillPart(p *ReadPart) (fromDisk bool) {
	read := w.read
	c := &read.state.cold
	if !read.restores() && !p.gatherTail(&c.left, &c.empty) {
		return false
	}
	if crumb := c.left < min(p.BytesMax, plan.PieceBytes/2) && w.readers.cold.streams.crowded(); !c.empty && (c.full || crumb) {
		return false
	}
	w.hitBytes = 0
	if p.Err = w.readPart(p); w.job.abandoned {
		return true
	}
	p.took(&c.left, &c.empty)
	if outOfRoom := p.Bytes == 0 && p.Err == nil && !c.empty && c.left < p.BytesMax; outOfRoom {
		c.full = true
	}
	if counters := &w.readers.shard.counters; !read.Aside {
		if w.hitBytes > 0 && w.hitBytes == int64(p.Bytes) {
			counters.tailReads.Add(1)
		} else {
			counters.coldReads.Add(1)
		}
		counters.coldReadBytes.Add(int64(p.Bytes) - w.hitBytes)
		counters.tailReadBytes.Add(w.hitBytes)
		counters.coldHitBytes.Add(w.hitBytes)
	}
	return true
}

// exceedsShare reports whether a read that has data already may not hold so many more bytes of the cold pool.
func (w *coldWorker) exceedsShare(c *coldRead, bytes int64) bool {
	return !c.empty && c.held+bytes > w.readers.shareBytes()
}

// shareBytes is how much of the cold pool a read may hold. Responses shrink as others are filled or wait for their
// sockets, so that together they stay near half of the pool, and none has to give its memory up and be read again.
func (r *readers) shareBytes() int64 {
	pool, spare := r.shard.options.Cold.LimitBytes(), &r.shard.engine.spare
	return max((pool/2-spare.bytes.Load())/(max(spare.filling.Load(), 1)+1), min(pool/4, coldShareMin))
}

// memory returns a resident buffer from allocate.
func (w *coldWorker) memory(c *coldRead, want int64) (*buffer.Buffer, error) {
	b, err := w.allocate(c, want)
	if err != nil {
		return nil, err
	}
	if err := w.job.prefault(b); err != nil {
		b.Release()
		return nil, err
	}
	return b, nil
}

// allocate gets a buffer of the cold pool, waiting until there is one. A read that has
// something already does not wait (errNoMemory), gets nothing before those who do,
// and no more than its share: what others hold is given back when they are answered, so
// readers that wait for each other, or one for itself, would wait for ever. Before anybody
// waits, answers give up what can be read again, and streams what was read ahead.
func (w *coldWorker) allocate(c *coldRead, want int64) (*buffer.Buffer, error) {
	r := w.readers
	q, spare := &r.cold, &r.shard.engine.spare
	w.borrowed = false
	if w.exceedsShare(c, want) {
		return nil, errNoMemory
	}
	if len(q.hungry) == 0 {
		if b := r.tryCold(want); b != nil {
			return b, nil
		}
	}
	if !c.empty {
		return nil, errNoMemory
	}
	spare.hungry.Add(1)
	defer spare.hungry.Add(-1)
	for waited := false; ; waited = true {
		for waited || len(q.hungry) == 0 {
			if b := r.tryCold(want); b != nil {
				return b, nil
			}
			if b := w.borrow(want); b != nil {
				return b, nil
			}
			if !spare.giveUp() && !q.streams.giveUp() {
				break
			}
		}
		if !waited {
			r.shard.counters.coldWaits.Add(1)
		}
		if q.hungry = append(q.hungry, w.job); len(q.hungry) == 1 {
			r.requeueCold()
		}
		if err := w.job.park(); err != nil {
			return nil, err
		}
	}
}

// borrow returns the pool's only oversized buffer while another disk is stalled, or nil. That disk's shards may hold or
// fragment the pool indefinitely. Neither the cache nor a stream may keep the buffer.
func (w *coldWorker) borrow(bytes int64) *buffer.Buffer {
	s := w.readers.shard
	if stalled, _ := s.engine.StalledDisks(); stalled == 0 || stalled.Has(s.volume.index) {
		return nil
	}
	b := s.options.Cold.TryGetOversized(int(plan.RoundUp(bytes)))
	w.borrowed = b != nil
	return b
}

// tryCold takes memory for a read, evicting cached extents if needed, or returns nil. A stored batch is served even if it is larger
// than the cold pool, which may have shrunk since the batch was written.
func (r *readers) tryCold(bytes int64) *buffer.Buffer {
	pool := r.shard.options.Cold
	if bytes > int64(pool.MaxBytes()) {
		return pool.TryGetOversized(int(bytes))
	}
	r.shard.keepHeadroom(coldKind, bytes)
	b := pool.TryGet(int(bytes))
	if b != nil {
		return b
	}
	for b == nil && r.cold.cache.evict() {
		b = pool.TryGet(int(bytes))
	}
	if b == nil {
		r.shard.requestColdFromAll(bytes)
	} else {
		r.shard.requestEviction(coldKind, bytes)
	}
	return b
}
