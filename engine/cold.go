package engine

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	"ringlog/buffer"
	"ringlog/engine/plan"
	"ringlog/engine/readcache"
	"ringlog/engine/segment"
	"ringlog/internal/base/limits"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

// Cold reads fetch the records that are no longer in the tail.
//
// Invariants:
//
//   - What they read never enters the tail cache, so a lagging consumer cannot evict the records of a current one.
//   - Segments are read within a view (view.go), so a read that a truncation or compaction has overtaken is discarded.
//     Only a piece of an earlier response is read again from a segment that has left the log (piece.go).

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
	scout   stream    // see readahead.go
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

// errNoMemory is returned to a read that has something already when there is no
// memory for more: it is answered with what it has.
var errNoMemory = errors.New("engine: no memory for another part of a read")

// doubtsMax is how often a read that met other bytes than there should be is repeated when the segment
// turns out to be whole.
const doubtsMax = 2

// errDoubted is returned for bytes that are not what was written, in a segment that has no damage.
var errDoubted = errors.New("engine: transient read corruption")

// doubted is that error, which is ErrCorrupt to everybody else.
func (l *Log) doubted(f *segmentFile, position int64, bad error) error {
	return fmt.Errorf("%w: %w", errDoubted, &segment.CorruptError{File: f.path(), Offset: position, Reason: bad.Error()})
}

// readPart fills p, a part of the worker's read, from what was read ahead for it, or from disk.
func (w *coldWorker) readPart(p *ReadPart) error {
	c := &w.read.state.cold
	w.job.class = w.read.class()
	needsReadAhead := p.BytesMax >= plan.PieceBytes && w.job.shard.queue.policy.SlowTransfers() // such as an upload or a repair
	c.uncached = w.read.Aside && !needsReadAhead
	if w.read.Background && w.read.Aside {
		p.Log.uploadsUntil = w.job.shard.now + uploadMemory
	}
	if w.read.restores() {
		return w.readAgain(p)
	}
	q := &w.readers.cold.streams
	var s *stream
	if !c.uncached {
		s = q.find(p.Log, p.Offset)
	}
	if s == nil {
		return w.readDisk(p, c, nil)
	}
	q.name(s, p, w.read)
	s.busy, c.sequential = true, c.sequential || s.sequential
	q.sendScouts(s)
	err := w.readStream(p, c, s)
	s.busy, s.served = false, s.served || p.Bytes > 0
	switch {
	case s.dropped:
		q.free(s)
	case s.place.offset >= s.log.coldEnd():
		q.drop(s)
	case c.sequential:
		q.want(s, forStream)
	}
	return err
}

// readDisk fills p, a part of c, from disk with up to what both may take; one batch
// may exceed that when c has nothing yet. While it waits for memory it holds nothing of
// the log. A consumer that goes on where it stopped has a stream s: that knows the place,
// and takes what is read beyond the limit.
func (w *coldWorker) readDisk(p *ReadPart, c *coldRead, s *stream) error {
	l, j := p.Log, w.job
	limit := min(p.BytesMax, c.left)
	if w.readCached(p, c, s, limit) {
		return nil
	}
	size := readSize{bytes: max(s.readBytes(limit), 2*plan.BlockBytes)}
	if s == nil || s.place.position == unlocated { // the read begins at an index entry before the batch
		size.bytes += int64(l.config.IndexIntervalBytes)
	}
	want := coldBuffer(size.bytes)
	if j.shard.owns(l) && !l.closed() && !l.passed(p.Offset) { // a small segment must not take a large buffer into the cache
		want = min(want, plan.RoundUp(l.segmentOf(p.Offset).Bytes))
	}
	for doubts := 0; ; {
		b, err := w.memory(c, want)
		switch {
		case errors.Is(err, errNoMemory):
			c.full = true
			return nil // no bytes and no error: the client asks again
		case err != nil:
			return err
		case !j.shard.owns(l):
			b.Release()
			return nil // it has moved
		}
		ofLog := l.view()
		need, err := w.readDiskInto(p, c, s, b, limit, size)
		b.Release()
		if errors.Is(err, errOvertaken) {
			if !ofLog.overtaken() && j.shard.owns(l) {
				continue // only the segment has changed
			}
			_, err := p.readable()
			return err
		}
		if errors.Is(err, errDoubted) && doubts < doubtsMax {
			doubts++
			continue
		}
		if need <= size.need || err != nil {
			return err
		}
		want, size.need = need, need
	}
}

// readDiskInto is readDisk with memory; need is 0, or what the first batch needs.
func (w *coldWorker) readDiskInto(p *ReadPart, c *coldRead, s *stream, b *buffer.Buffer, limit int, size readSize) (need int64, err error) {
	l, j := p.Log, w.job
	if _, err := p.readable(); err != nil || l.passed(p.Offset) {
		return 0, err // closed, or deleted by retention, while the read waited
	}
	f := l.segmentOf(p.Offset)
	err = j.within(l.viewOf(f), func() (err error) {
		need, err = w.readSegment(p, c, s, f, b, limit, size)
		return err
	})
	return need, err
}

// readSegment is readDiskInto within a view of f, the segment that holds the offset of p.
func (w *coldWorker) readSegment(p *ReadPart, c *coldRead, s *stream, f *segmentFile, b *buffer.Buffer, limit int, size readSize) (need int64, err error) {
	l, j := p.Log, w.job
	known, began := s != nil && !s.dropped, readStart{version: l.cached.version, end: p.end()}
	if known {
		s.settle()
		known = s.place.segment == f && s.place.position > 0 // its segment may have been replaced; see also locate
	}
	if err := l.openToRead(j, f); err != nil {
		return 0, err
	}
	from := mark{segment: f}
	if known {
		from = s.place
	} else {
		x, err := l.indexOf(j, f)
		if err != nil {
			return 0, err
		}
		if err := l.corruptionAt(p.Offset); err != nil {
			return 0, err // building the index has met it
		}
		from.position, from.offset = x.Find(p.Offset)
	}
	if !c.uncached {
		if err := w.awaitLoads(from, p.Offset); err != nil || w.readCached(p, c, s, limit) {
			return 0, err
		}
	}
	if err := l.openToRead(j, f); err != nil {
		return 0, err // building the index may have taken its place among the open files
	}
	start, room := plan.RoundDown(from.position), int64(len(b.Bytes()))
	end := start + size.need
	if size.need == 0 {
		end = s.readEnd(f, from.position, min(from.position+size.bytes, start+room))
		firstBatchExceeds := end-from.position > max(size.bytes, int64(limit))+record.PrefixBytes
		if firstBatchExceeds && !c.empty && w.readers.cold.streams.crowded() {
			return 0, nil
		}
		if end-start > room && end-start <= spanBytesMax {
			return plan.RoundUp(end) - start, nil
		}
	}
	return w.readDiskAt(p, s, b, min(plan.RoundUp(end)-start, room), from, limit, began)
}

// readSize is how much readDiskInto reads.
type readSize struct {
	bytes int64 // about so many, from the first batch
	need  int64 // or exactly so many from its block, as an earlier attempt has found
}

// readStart is the state of a log when a read chose its segment.
type readStart struct {
	version uint64
	end     int64 // a later patch lifts a quarantine, but not for the file that it replaces
}

// segmentOf returns the segment that holds offset, or, when there is a gap, the first batch behind it.
func (l *Log) segmentOf(offset int64) *segmentFile {
	i := l.segmentAt(offset)
	for offset >= l.segments[i].NextOffset && i+1 < len(l.segments) {
		i++
	}
	return l.segments[i]
}

// readDiskAt reads from a batch that is indexed on, skips to the one that holds
// the offset of p, and puts batches into p. need is 0, or the size of the buffer that would
// hold the first batch.
func (w *coldWorker) readDiskAt(p *ReadPart, s *stream, b *buffer.Buffer, bytes int64, from mark, limit int, began readStart) (need int64, err error) {
	l, f := p.Log, from.segment
	start, end := plan.RoundDown(from.position), f.Bytes
	below := l.coldEnd()
	data := b.Bytes()[:min(bytes, plan.RoundUp(end)-start)]
	source, err := w.load(f, data, start)
	if errors.Is(err, errOvertaken) {
		return 0, err
	}
	l.noteRead(p.Offset, err)
	if err != nil {
		// A hit would reset the count of read errors.
		if w.readers.cold.cache.find(l, p.Offset) != nil {
			l.dropExtents()
		}
		f.dropCopy()
		return 0, unreadable(f, start, err)
	}
	if _, err := p.readable(); err != nil || l.passed(p.Offset) {
		return 0, err // trimmed or quarantined during the read
	}
	data = data[:min(int64(len(data)), end-start)]
	x := window{
		log: l, data: data, at: from.position - start, next: from.offset, rest: end - start - int64(len(data)),
		offset: p.Offset, below: min(p.end(), began.end, f.NextOffset), limit: limit, first: w.read.state.cold.empty,
		verified: source.checked() > 0,
	}
	at, to, need, bad := x.choose()
	if bad != nil {
		f.dropCopy() // it may have these bytes, and the next attempt must read the device
		if s != nil && !s.dropped {
			w.readers.cold.streams.drop(s) // its place may be what is wrong
		}
		if err := l.findCorruption(w.job, f, p.Offset); err != nil {
			return 0, err
		}
		return 0, l.doubted(f, start+at, bad)
	}
	if to == at {
		return need, nil
	}
	batches := slot{memory: b, file: f, start: start, at: at, offset: record.Batch(data[at:]).BaseOffset()}
	next := int64(0)
	if !w.read.state.cold.uncached && !w.borrowed {
		next = batches.verify(data, max(to, source.checked()), below)
		if s != nil || len(data) >= copyOffloadBytes { // a point read stays one span, of which a slab holds only few
			source.device.offer(l.shard, b, from.position-start, batches.end, true)
		}
		if s == nil { // no next read may supply the rest, without which this one would miss again
			source.device.offer(l.shard, b, 0, int64(len(data)), false)
		}
		w.readers.cold.cache.add(batches.skipTo(from.position-start, from.offset), next, began.version) // choose verified what it skipped
	}
	if source.cached() {
		batches.cached = true
		w.countTaken(&batches, to-at)
	}
	w.deliver(p, s, batches, to, next)
	return need, nil
}

// lastOffset is the last one of whole batches.
func lastOffset(batches []byte) int64 {
	last := int64(-1)
	for len(batches) > 0 {
		batch := record.Batch(batches)
		last = batch.LastOffset()
		batches = batches[batch.SizeBytes():]
	}
	return last
}

// addCold appends the bytes [from, to) of b, which holds the segment f from position start on, a
// piece at a time.
func (p *ReadPart) addCold(f *segmentFile, b *buffer.Buffer, start, from, to int64) {
	data := b.Bytes()
	for from < to {
		offset, end := record.Batch(data[from:]).BaseOffset(), from
		for end < to {
			size := int64(record.Batch(data[end:]).SizeBytes())
			if end > from && end-from+size > pieceBytesMax {
				break
			}
			end += size
		}
		p.add(piece{memory: b, from: int32(from), to: int32(end), cold: true, file: f, position: start + from, offset: offset})
		from = end
	}
}

// window is a piece of a segment in which a read looks for its batches.
type window struct {
	log    *Log
	data   []byte
	at     int64 // where in data a batch begins
	next   int64 // its offset
	rest   int64 // bytes of the segment behind data
	offset int64 // the first one wanted
	below  int64 // batches must end below this offset
	limit  int   // bytes
	first  bool  // one batch may exceed the limit

	verified bool // the checksums were checked before
}

// choose returns the bytes [from, to) of data that answer the read. need, when
// not 0, says how long data would have to be to hold the first batch. bad says
// why the bytes at from, which should be that batch, are not.
func (w *window) choose() (from, to, need int64, bad error) {
	from = -1
	for to = w.at; to < int64(len(w.data)); {
		batch, _, err := record.Next(w.data[to:])
		if errors.Is(err, record.ErrShort) && from < 0 {
			if need := w.needed(to); need > 0 {
				return 0, 0, need, nil
			}
		}
		if err == nil && !w.verified {
			err = batch.Check()
		}
		if err == nil {
			err = w.log.follows(batch, w.next)
		}
		size := int64(len(batch))
		switch {
		case err != nil && from < 0:
			return to, to, 0, err
		case err != nil:
			return from, to, 0, nil // what is before it is good; the next read meets it first
		case batch.LastOffset() < w.offset:
			to += size
			w.next = batch.LastOffset() + 1
			continue
		case batch.LastOffset() >= w.below && from < 0:
			return to, to, 0, nil
		case batch.LastOffset() >= w.below:
			return from, to, 0, nil
		case from < 0 && size > int64(w.limit):
			if !w.first {
				size = 0
			}
			return to, to + size, 0, nil
		case from >= 0 && to+size-from > int64(w.limit):
			return from, to, 0, nil
		}
		if from < 0 {
			from = to
		}
		to += size
		w.next = batch.LastOffset() + 1
	}
	if from < 0 && w.rest > 0 {
		// Indexed more sparsely than the configuration says: look further.
		return 0, 0, plan.RoundUp(int64(len(w.data)) + min(int64(len(w.data)), w.rest)), nil
	}
	if from < 0 {
		from = to
	}
	return from, to, 0, nil
}

// needed returns how long data would have to be to hold the batch at position at,
// or 0 when no batch can be that long.
func (w *window) needed(at int64) int64 {
	size := int64(record.HeaderBytes)
	if int64(len(w.data))-at >= record.PrefixBytes {
		size = max(size, int64(record.Batch(w.data[at:]).SizeBytes()))
	}
	if size > walkBytesMax || at+size > int64(len(w.data))+w.rest {
		return 0
	}
	if rest := record.Batch(w.data[at:]); at > w.at && (len(rest) < record.HeaderBytes || rest.LastOffset() < w.offset) {
		size = max(size, min(at, int64(len(rest))+w.rest)) // the wanted batch may be far from the entry of a thinned index
	}
	return plan.RoundUp(at + size)
}

// extentIdle is how long an unused extent is kept, so that an idle broker can return the memory to the system.
const extentIdle = 10 * time.Minute

// extent is the verified batches of one disk read. Its bytes never change, so any number of responses can share them.
type extent struct {
	slot
	next   int64 // the offset after its last batch
	cursor int64 // where in memory the last seek ended

	used         time.Duration
	older, newer *extent
}

// seek returns the extent from the batch that holds offset on.
func (x *extent) seek(offset int64) slot {
	data := x.memory.Bytes()
	if record.Batch(data[x.cursor:]).BaseOffset() > offset {
		x.cursor = x.at
	}
	rest := x.skipTo(x.cursor, offset)
	rest.cached, x.cursor = !x.scouted, rest.at
	x.scouted = false
	return rest
}

// logExtents is the cached extents of one log.
type logExtents struct {
	sorted  []*extent // by offset; they may overlap, but none contains another
	version uint64    // counts invalidations, so that a read that spans one is not cached
}

// after returns the index of the first extent that ends after offset.
func (e *logExtents) after(offset int64) int {
	return sort.Search(len(e.sorted), func(i int) bool { return e.sorted[i].next > offset })
}

// coldCache keeps what a shard has read from disk for consumers, until the cold pool needs the memory. It evicts the
// least recently used extent. The scrubber, compaction, repair and reads with coldRead.uncached bypass it.
type coldCache struct {
	oldest, newest *extent
	idle           *extent // for reuse, linked by newer
	timer          timer
}

// find returns the extent that holds offset, or nil.
func (c *coldCache) find(l *Log, offset int64) *extent {
	i := l.cached.after(offset)
	if i == len(l.cached.sorted) || l.truncating() {
		return nil
	}
	x := l.cached.sorted[i]
	if x.offset > offset || x.file != l.segmentOf(offset) { // compaction swaps segments before it invalidates
		return nil
	}
	c.unlink(x)
	c.link(x)
	return x
}

// add caches batches that end before the offset next. version is the log's from before they were read.
func (c *coldCache) add(batches slot, next int64, version uint64) {
	l := batches.file.log
	s, e := l.shard, &l.cached
	if batches.end <= batches.at || version != e.version {
		return
	}
	if s.engine.tailUsers(s.options.Cold) > 0 || len(batches.memory.Bytes()) > s.options.Cold.MaxBytes() {
		return // appends, or the next oversized batch, would wait for this memory
	}
	if i := e.after(next - 1); i < len(e.sorted) && e.sorted[i].offset <= batches.offset {
		return
	}
	if !c.makeRoom(s, int64(len(batches.memory.Bytes()))) {
		return
	}
	i := e.after(next)
	for ; i > 0 && e.sorted[i-1].offset >= batches.offset; i-- {
		c.remove(e, i-1, i)
	}
	x := c.idle
	if x == nil {
		x = new(extent)
	} else {
		c.idle = x.newer
	}
	*x = extent{slot: batches, next: next, cursor: batches.at}
	s.counters.coldCacheBytes.Add(int64(len(x.memory.Retain().Bytes())))
	e.sorted = slices.Insert(e.sorted, i, x)
	c.link(x)
	if c.timer.index == 0 {
		s.timers.set(&c.timer, x.used+extentIdle, c)
	}
}

// makeRoom evicts until the shard may cache bytes more, and reports whether it may. A shard that is blocked on a hung
// disk cannot evict, so with several disks the shards of each share half of the pool.
func (c *coldCache) makeRoom(s *shard, bytes int64) bool {
	if !s.engine.several() {
		return true
	}
	share := s.options.Cold.LimitBytes() / 2 / s.share.disk
	if bytes > share {
		return false
	}
	s.evictBytes(coldKind, s.counters.coldCacheBytes.Load()+bytes-share)
	return true
}

// expire evicts the extents that were not used for extentIdle.
func (c *coldCache) expire(s *shard) {
	for c.oldest != nil && c.oldest.used+extentIdle <= s.now {
		c.evict()
	}
	if c.oldest != nil {
		s.timers.set(&c.timer, c.oldest.used+extentIdle, c)
	}
}

// remove releases the extents [from, to) of a log.
func (c *coldCache) remove(e *logExtents, from, to int) {
	for _, x := range e.sorted[from:to] {
		c.unlink(x)
		x.file.log.shard.counters.coldCacheBytes.Add(-int64(len(x.memory.Bytes())))
		x.memory.Release()
		*x = extent{newer: c.idle}
		c.idle = x
	}
	e.sorted = slices.Delete(e.sorted, from, to)
}

func (c *coldCache) victim() (at time.Duration, bytes int64) {
	if c.oldest == nil {
		return 0, 0
	}
	return c.oldest.used, int64(len(c.oldest.memory.Bytes()))
}

func (c *coldCache) evict() bool {
	if c.oldest == nil {
		return false
	}
	e := &c.oldest.file.log.cached
	i := e.after(c.oldest.next - 1)
	c.remove(e, i, i+1)
	return true
}

func (c *coldCache) link(x *extent) {
	x.used, x.older, x.newer = x.file.log.shard.now, c.newest, nil
	if c.newest == nil {
		c.oldest = x
	} else {
		c.newest.newer = x
	}
	c.newest = x
}

func (c *coldCache) unlink(x *extent) {
	fromOlder, fromNewer := &c.oldest, &c.newest
	if x.older != nil {
		fromOlder = &x.older.newer
	}
	if x.newer != nil {
		fromNewer = &x.newer.older
	}
	*fromOlder, *fromNewer = x.newer, x.older
}

// invalidateCold drops all that was read from the log's files: cached, read ahead or in flight.
func (l *Log) invalidateCold() {
	l.dropExtents()
	for _, f := range l.segments {
		f.dropCopy()
	}
}

// dropExtents is invalidateCold for a log whose remaining segments have not changed.
func (l *Log) dropExtents() {
	q := &l.shard.reads.cold
	for l.streams != nil {
		q.streams.drop(l.streams)
	}
	q.cache.remove(&l.cached, 0, len(l.cached.sorted))
	l.cached.version++
}

// trimCold releases the extents below the log's start.
func (l *Log) trimCold() { l.shard.reads.cold.cache.remove(&l.cached, 0, l.cached.after(l.start)) }

// fileRange is the positions [from, to) of a segment.
type fileRange struct {
	file     *segmentFile
	from, to int64
}

// loaded says where the bytes of a load came from.
type loaded struct {
	memory readcache.Result
	device deviceRead // after a miss
}

func (l loaded) cached() bool { return l.memory != readcache.Missed }

// checked returns the index before which the checksums are known to be right.
func (l loaded) checked() int64 {
	if l.memory == readcache.Verified {
		return math.MaxInt64
	}
	return 0
}

// load reads data from position start of f. Workers that need the same bytes from the device wait in awaitLoads.
func (w *coldWorker) load(f *segmentFile, data []byte, start int64) (from loaded, err error) {
	r, j := w.readers, w.job
	if w.read == nil || !w.read.Aside || w.read.Background {
		if from.memory, err = j.readMemory(f, data, start); from.cached() || err != nil {
			return from, err
		}
	}
	if err := j.shard.files.openReadable(j, f); err != nil { // it may have been closed during a miss
		return from, err
	}
	if w.read != nil && w.read.state.cold.uncached {
		return from, j.readPieces(f.file, data, start)
	}
	from.device = f.beginDeviceRead(start, int64(len(data)))
	w.loading = fileRange{f, start, start + int64(len(data))}
	err = j.readPieces(f.file, data, start)
	w.loading = fileRange{}
	w.sharers = r.wakeAll(w.sharers)
	r.shard.counters.coldDeviceBytes.Add(int64(len(data)))
	return from, err
}

// awaitLoads waits while another worker reads the given place and offset is not cached. The number of waits is bounded,
// because reads that fail cache nothing.
func (w *coldWorker) awaitLoads(at mark, offset int64) error {
	q := &w.readers.cold
	for range coldWorkersMax {
		i := slices.IndexFunc(q.workers, func(other *coldWorker) bool {
			x := other.loading
			return x.file == at.segment && x.from <= at.position && at.position < x.to
		})
		if i < 0 || q.cache.find(at.segment.log, offset) != nil {
			break
		}
		q.workers[i].sharers = append(q.workers[i].sharers, w.job)
		if err := w.job.park(); err != nil {
			return err
		}
	}
	return nil
}

// readCached serves p from the cache, and reports false on a miss. A hit leaves p empty if the read has no room.
func (w *coldWorker) readCached(p *ReadPart, c *coldRead, s *stream, limit int) bool {
	l := p.Log
	if c.uncached || !w.job.shard.owns(l) {
		return false
	}
	if readable, _ := p.readable(); !readable {
		return false
	}
	cached := w.readers.cold.cache.find(l, p.Offset)
	if cached == nil {
		return false
	}
	x := cached.seek(p.Offset)
	size := int64(len(x.memory.Bytes()))
	if w.exceedsShare(c, size) {
		c.full = true
		return true
	}
	to, bad := x.choose(p, limit, c.empty)
	if bad != nil {
		l.invalidateCold() // the log's epochs have changed
		return false
	}
	if to > x.at {
		l.noteRead(p.Offset, nil)
		w.countTaken(&x, to-x.at)
		w.deliver(p, s, x, to, cached.next)
	}
	return true
}

// countTaken counts bytes that a part has got without a disk read of its own.
func (w *coldWorker) countTaken(x *slot, bytes int64) {
	if x.cached {
		w.hitBytes += bytes
	} else {
		w.job.shard.counters.aheadHits.Add(bytes)
	}
}

// deliver puts x up to position to into p, and leaves the rest, which ends before the offset next, to the stream.
func (w *coldWorker) deliver(p *ReadPart, s *stream, x slot, to, next int64) {
	q := &w.readers.cold.streams
	p.addCold(x.file, x.memory, x.start, x.at, to)
	w.read.state.cold.held += int64(len(x.memory.Bytes()))
	x.at, x.offset = to, lastOffset(x.memory.Bytes()[x.at:to])+1
	place := mark{segment: x.file, position: x.start + to, offset: x.offset}
	switch {
	case w.read.state.cold.uncached:
	case s == nil:
		if s = q.begin(p.Log, place); s != nil {
			s.served, s.batchBytes = true, x.batchBytes
		}
	case !s.dropped:
		q.releaseAll(s) // read ahead from the old place while this read waited
		s.place, s.ahead = place, place
		s.keep(x, next)
	}
}

// prefault touches b on another thread. Otherwise the shard would take the page faults when it submits a read into b.
func (j *job) prefault(b *buffer.Buffer) error {
	if !b.NeedsPrefault() {
		return nil
	}
	return j.offload(func() error {
		b.Prefault()
		return nil
	})
}

// Compaction keeps a segment's offsets contiguous with fillers: empty batches, and batches
// stretched past their last record. Several clients crash on the former and step through the
// latter one offset per fetch, so reads with SkipRemoved leave both out.

// mayHaveFillers reports, from batch headers alone, whether p needs dropFillers.
func (p *ReadPart) mayHaveFillers() bool {
	if !p.read.SkipRemoved {
		return false
	}
	for _, rest := range p.Batches {
		for ; len(rest) > 0; rest = rest[record.Batch(rest).SizeBytes():] {
			if batch := record.Batch(rest); batch.RecordCount() == 0 || mayEndBefore(batch, p.Offset) || p.mayHideEnd(batch) {
				return true
			}
		}
	}
	return false
}

// mayEndBefore reports whether the batch has so few records that all could precede offset.
func mayEndBefore(batch record.Batch, offset int64) bool {
	return batch.BaseOffset()+int64(batch.RecordCount()) <= offset
}

// fillSurviving is fillPart that, with SkipRemoved, reads on until it has a surviving record.
func (w *coldWorker) fillSurviving(p *ReadPart) (fromDisk bool) {
	c := &w.read.state.cold
	before, requested := *c, p.Offset
	defer func() { p.Offset = requested }()
	for {
		fromDisk = w.fillPart(p) || fromDisk
		if w.job.abandoned || p.Err != nil || !p.mayHaveFillers() {
			return fromDisk
		}
		next, epoch := p.dropFillers(w.firstEndsBefore(p))
		found := p.Bytes > 0
		if found && !w.job.abandoned {
			if end, complete := w.trimLast(p); complete && end < next && next >= p.Log.Frontiers().Stable {
				p.addEndMarker(next-1, epoch)
			}
		}
		c.left, c.empty = before.left, before.empty
		if p.took(&c.left, &c.empty); found || w.job.abandoned || !w.job.shard.owns(p.Log) {
			return fromDisk
		}
		p.Offset, c.held = next, before.held
		if readable, err := p.readable(); !readable && err == nil {
			p.addEndMarker(next-1, epoch)
			return fromDisk
		}
	}
}

// firstEndsBefore reports whether all records of p's first batch precede p.Offset. A batch that
// cannot be decoded is left to the client.
func (w *coldWorker) firstEndsBefore(p *ReadPart) bool {
	batch, _, err := record.Next(p.Batches[0])
	if err != nil || batch.RecordCount() == 0 || !mayEndBefore(batch, p.Offset) {
		return false
	}
	last, err := w.lastRecord(batch)
	return err == nil && last < p.Offset
}

// lastRecord returns the offset of the last record of a batch that has some.
func (w *coldWorker) lastRecord(batch record.Batch) (int64, error) {
	var last int64
	err := w.job.offload(func() error {
		var r record.Reader
		r.Skim(batch)
		defer r.Close()
		for r.Next() {
			last = r.Record().Offset
		}
		return r.Err()
	})
	if err != nil {
		return 0, err
	}
	return last, nil
}

// trimBytesMax bounds the copies that trimLast makes for one read. They cannot be given back while a response waits.
const trimBytesMax = 1 << 20

// mayHideEnd reports whether the batch covers the last readable offset and may have no record there.
func (p *ReadPart) mayHideEnd(batch record.Batch) bool {
	return mayEndBefore(batch, batch.LastOffset()) && !batch.Transactional() && batch.SizeBytes() <= trimBytesMax &&
		batch.LastOffset()+1 >= p.Log.Frontiers().Stable
}

// trimLast replaces a last batch that is stretched to the log end with a copy that ends at its last record. Otherwise
// the end marker would overlap it. It returns the offset after p's batches, or false if it had to leave that one out.
func (w *coldWorker) trimLast(p *ReadPart) (end int64, complete bool) {
	at := len(p.pieces) - 1
	batch := record.Batch(p.Batches[at])
	for batch.SizeBytes() < len(batch) {
		batch = batch[batch.SizeBytes():]
	}
	if !p.mayHideEnd(batch) {
		return batch.LastOffset() + 1, true
	}
	last, err := w.lastRecord(batch)
	if err != nil || last == batch.LastOffset() {
		return batch.LastOffset() + 1, true
	}
	var trimmed record.Batch
	if c := &w.read.state.cold; c.trimmed+len(batch) <= trimBytesMax { // else the next read gets it
		c.trimmed += len(batch)
		trimmed = slices.Clone(batch)
		trimmed.Extend(int32(last - batch.BaseOffset()))
	}
	x := &p.pieces[at]
	x.to -= int32(len(batch))
	p.Batches[at], p.Bytes = x.bytes(), p.Bytes-len(batch)+len(trimmed)
	if x.from == x.to {
		x.end()
		p.pieces, p.Batches[at], p.Batches = p.pieces[:at], nil, p.Batches[:at]
	}
	if trimmed != nil {
		p.Batches = append(p.Batches, trimmed)
	}
	return last + 1, trimmed != nil
}

// dropFillers removes the empty batches of p, and the first one if dropFirst is set, by splitting
// its pieces. It returns the offset after the last batch that p had, and that batch's epoch.
func (p *ReadPart) dropFillers(dropFirst bool) (next int64, epoch int32) {
	stored := slices.Clone(p.pieces)
	clear(p.pieces)
	clear(p.Batches)
	p.pieces, p.Batches, p.Bytes = p.pieces[:0], p.Batches[:0], 0
	for _, whole := range stored {
		run := whole
		for run.to = run.from; run.to < whole.to; dropFirst = false {
			batch := record.Batch(whole.memory.Bytes()[run.to:])
			end := run.to + int32(batch.SizeBytes())
			next, epoch = batch.LastOffset()+1, batch.LeaderEpoch()
			if dropFirst || batch.RecordCount() == 0 {
				p.keep(run)
				run.from, run.position, run.offset = end, whole.position+int64(end-whole.from), next
			}
			run.to = end
		}
		p.keep(run)
		whole.end()
	}
	return next, epoch
}

// addEndMarker ends the result with an empty batch at offset, which moves the reader past it.
func (p *ReadPart) addEndMarker(offset int64, epoch int32) {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: offset, LeaderEpoch: epoch})
	b.SetLastOffsetDelta(0)
	var marker record.Batch
	if marker, p.Err = b.Build(); p.Err == nil {
		p.Batches, p.Bytes = append(p.Batches, marker), p.Bytes+len(marker)
	}
}
