package engine

import (
	"sort"
	"time"

	"ringlog/buffer"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/internal/base/limits"
	"ringlog/record"
)

// Read-ahead reads for a consumer before its next fetch arrives.
//
// Invariants:
//
//   - A slot has only whole, verified batches.
//   - A stream keeps a view, and is not used any more once that is overtaken.

const (
	// streamsMax and logStreamsMax bound the streams of a shard and of a log. Further consumers read without read-ahead.
	streamsMax    = 1 << 16
	logStreamsMax = 256
	// streamIdle is how long one is remembered that does not come again.
	streamIdle = 5 * time.Second
	// slotsMax is how many buffers of coldBytesMax are read ahead for one consumer: the next one is on
	// its way while it is served from the one before.
	slotsMax = 2
)

// stream is a consumer's position in one log on disk, with what has been read ahead from there. It begins where a response
// ends, or where a fetch of several parts names a log.
type stream struct {
	log   *Log
	view  view // of the log
	place mark // of the batch that is asked for next
	ahead mark // where reading ahead goes on

	slots [slotsMax]slot // the first count of them, in order from place to ahead
	count int

	fetchBytes         int          // that the consumer takes of this log at a time
	batchBytes         int64        // of its last slot; sizes reads while the index is not in memory
	served, sequential bool         // it has taken some, and it has come back for more
	urgency            aheadUrgency // while it is listed or read ahead
	reserved           int64        // its part of streams.loading

	class   scheduler.Class // of its last read
	busy    bool            // a worker serves from it
	reading bool            // a worker reads ahead for it
	listed  bool            // it waits for that
	scout   bool            // it only fills the cache
	dropped bool            // it is nobody's any more
	waiter  *job            // of the worker that serves and waits for the one that reads

	used                       time.Duration
	older, newer               *stream
	nextOfLog                  *stream
	previousWanted, nextWanted *stream
	previousOfLog              *stream
}

// slot is whole, verified batches that were read from disk: memory.Bytes()[at:end], from offset on.
type slot struct {
	memory     *buffer.Buffer
	file       *segmentFile
	start      int64 // position of memory.Bytes()[0]
	at         int64
	end        int64
	offset     int64
	batchBytes int64 // of the batch at end if its header was read, or else of the one before
	scouted    bool  // read ahead into the cache, and not taken from it yet
	cached     bool  // taken from the cache, so it cost no disk read
}

// streams is all of a shard, in order of their last use, and those that want to be read ahead for.
type streams struct {
	readers        *readers
	count          int
	held           int64 // bytes of memory in slots
	oldest, newest *stream
	lists          [urgencies]streamList
	loaders        int     // workers that read ahead
	loading        int64   // bytes of their buffers
	idle           *stream // for reuse, linked by nextOfLog
	timer          timer
}

// find returns the stream of whoever asks for this offset of l, or nil.
func (q *streams) find(l *Log, offset int64) *stream {
	for s := l.streams; s != nil; s = s.nextOfLog {
		if s.place.offset == offset && !s.busy {
			if s.view.overtaken() || s.place.segment.gone {
				q.drop(s)
				return nil
			}
			return s
		}
	}
	return nil
}

// begin returns a stream at place, or nil if that is in the tail or there are too many.
func (q *streams) begin(l *Log, place mark) *stream {
	if s := q.find(l, place.offset); s != nil {
		return s
	}
	if place.offset >= l.coldEnd() || limits.ReadAheadStreams.CountIf(q.count >= streamsMax || l.streamCount >= logStreamsMax) {
		return nil
	}
	s := q.idle
	if s == nil {
		s = new(stream)
	} else {
		q.idle = s.nextOfLog
	}
	*s = stream{log: l, view: l.view(), place: place, ahead: place, nextOfLog: l.streams}
	if l.streams != nil {
		l.streams.previousOfLog = s
	}
	l.streams = s
	l.streamCount++
	q.count++
	q.link(s)
	if q.timer.index == 0 {
		q.readers.shard.timers.set(&q.timer, s.used+streamIdle, q)
	}
	return s
}

// expire forgets streams that nobody has asked for.
func (q *streams) expire(s *shard) {
	for q.oldest != nil && q.oldest.used+streamIdle <= s.now {
		if !q.dropOldest() {
			q.touch(q.oldest) // it is being served
		}
	}
	if q.oldest != nil {
		s.timers.set(&q.timer, q.oldest.used+streamIdle, q)
	}
}

// dropOldest forgets the stream that was used longest ago; false when a worker serves from it.
func (q *streams) dropOldest() bool {
	if q.oldest == nil || q.oldest.busy {
		return false
	}
	q.drop(q.oldest)
	return true
}

// giveUp gives back the memory of one stream, of the one that was used longest ago; false when none has any.
func (q *streams) giveUp() bool {
	for s := q.oldest; s != nil; s = s.newer {
		if s.count > 0 && !s.busy {
			q.releaseAll(s)
			s.ahead = s.place
			return true
		}
	}
	return false
}

// releaseAll gives back the slots of s unused.
func (q *streams) releaseAll(s *stream) {
	for s.count > 0 {
		if x := &s.slots[0]; !x.cached {
			q.readers.shard.counters.aheadWasted.Add(x.end - x.at)
		}
		q.release(s, 0)
	}
}

// release gives back slot i, and moves those behind it up.
func (q *streams) release(s *stream, i int) {
	b := s.slots[i].memory
	q.held -= int64(len(b.Bytes()))
	b.Release()
	copy(s.slots[i:s.count], s.slots[i+1:s.count])
	s.count--
	s.slots[s.count] = slot{}
}

// drop forgets s. One that a worker has in hand is only marked.
func (q *streams) drop(s *stream) {
	if s.dropped {
		return
	}
	s.dropped = true
	q.releaseAll(s)
	q.unlink(s)
	q.unwant(s)
	if s.previousOfLog == nil {
		s.log.streams = s.nextOfLog
	} else {
		s.previousOfLog.nextOfLog = s.nextOfLog
	}
	if s.nextOfLog != nil {
		s.nextOfLog.previousOfLog = s.previousOfLog
	}
	s.previousOfLog, s.nextOfLog = nil, nil
	s.log.streamCount--
	q.count--
	q.free(s)
}

// free keeps a dropped stream for reuse when no worker has it in hand any more.
func (q *streams) free(s *stream) {
	if !s.busy && !s.reading {
		*s = stream{dropped: true, nextOfLog: q.idle}
		q.idle = s
	}
}

func (q *streams) end() {
	for q.oldest != nil {
		q.drop(q.oldest)
	}
}

// link puts s at the young end.
func (q *streams) link(s *stream) {
	s.used = q.readers.shard.now
	s.older, s.newer = q.newest, nil
	if q.newest == nil {
		q.oldest = s
	} else {
		q.newest.newer = s
	}
	q.newest = s
}

func (q *streams) unlink(s *stream) {
	if s.older == nil {
		q.oldest = s.newer
	} else {
		s.older.newer = s.newer
	}
	if s.newer == nil {
		q.newest = s.older
	} else {
		s.newer.older = s.older
	}
	s.older, s.newer = nil, nil
}

func (q *streams) touch(s *stream) {
	q.unlink(s)
	q.link(s)
}

// name notes that p, a part of read, asks for s.
func (q *streams) name(s *stream, p *ReadPart, read *Read) {
	q.touch(s)
	s.class, s.sequential = read.class(), s.served
	s.fetchBytes = max(min(p.BytesMax, max(read.BytesMax, read.state.wholeBytesMax)), 1)
}

// settle moves the places of s from the end of a segment to the start of the next one. Retention and compaction change the
// segment list before their manifest is durable, so a place stays if its successor has been removed or merged.
func (s *stream) settle() {
	s.place, s.ahead = s.log.nextSegmentAtEnd(s.place), s.log.nextSegmentAtEnd(s.ahead)
}

func (l *Log) nextSegmentAtEnd(at mark) mark {
	if f := at.segment; f != l.active && at.position >= f.Bytes && !l.passed(at.offset) {
		if next := l.segmentOf(at.offset); next != f && next.BaseOffset >= at.offset {
			return mark{segment: next, offset: next.BaseOffset}
		}
	}
	return at
}

// keep takes x, which begins at s.ahead and ends before the offset next, as the next slot if there is room.
func (s *stream) keep(x slot, next int64) bool {
	q := &s.log.shard.reads.cold.streams
	s.batchBytes = x.batchBytes
	if x.end <= x.at || s.count == slotsMax || q.held+int64(len(x.memory.Bytes())) > q.limit(forFetch) {
		return false
	}
	s.slots[s.count] = x
	s.count++
	q.held += int64(len(x.memory.Retain().Bytes()))
	s.ahead = mark{segment: x.file, position: x.start + x.end, offset: next}
	return true
}

// verify sets x.end after the intact batches of data that end below an offset, and returns the offset after them.
// Checksums before position checked are known to be right.
func (x *slot) verify(data []byte, checked, below int64) (next int64) {
	for x.end, next = x.at, x.offset; x.end < int64(len(data)); {
		batch, _, err := record.Next(data[x.end:])
		if rest := record.Batch(data[x.end:]); len(rest) >= record.PrefixBytes {
			x.batchBytes = int64(rest.SizeBytes())
		}
		if err != nil || batch.LastOffset() >= below || x.end >= checked && (batch.Check() != nil || x.file.log.follows(batch, next) != nil) {
			break
		}
		x.end += int64(len(batch))
		next = batch.LastOffset() + 1
	}
	return next
}

// choose returns the end of the batches of x that p may take. See window.choose.
func (x *slot) choose(p *ReadPart, limit int, first bool) (to int64, bad error) {
	v := window{
		log: p.Log, data: x.memory.Bytes()[:x.end], at: x.at, next: x.offset, offset: x.offset, below: p.end(),
		limit: limit, first: first, verified: true,
	}
	_, to, _, bad = v.choose()
	return to, bad
}

// readAhead reads the next buffer of s, if there is memory and something to read. Errors are
// not told: whoever asks for the place meets them.
func (w *coldWorker) readAhead(s *stream) {
	q := &w.readers.cold.streams
	w.job.class = s.class
	more := w.readAheadInto(s)
	s.reading, q.loaders, q.loading = false, q.loaders-1, q.loading-s.reserved
	if s.waiter != nil {
		w.readers.shard.wakeJob(s.waiter)
		s.waiter = nil
	}
	switch {
	case s.scout:
		w.endScout()
	case s.dropped:
		q.free(s)
	case more && s.count == 0:
		q.want(s, s.urgency)
	case more && s.sequential && !q.crowded():
		q.want(s, forStream)
	}
}

// readAheadInto says whether it got something.
func (w *coldWorker) readAheadInto(s *stream) bool {
	l, j := s.log, w.job
	if s.dropped || !j.shard.owns(l) || s.view.overtaken() || s.count == slotsMax {
		return false
	}
	if len(w.readers.cold.hungry) > 0 {
		return false
	}
	s.settle()
	more := false
	err := j.within(l.viewOf(s.ahead.segment), func() error {
		more = w.readAheadInSegment(s)
		return nil
	})
	return more && err == nil
}

// readAheadInSegment is readAheadInto within a view of the segment at s.ahead.
func (w *coldWorker) readAheadInSegment(s *stream) bool {
	l, q, j := s.log, &w.readers.cold.streams, w.job
	f, at, below := s.ahead.segment, s.ahead, l.coldEnd()
	if at.offset >= below || at.position >= f.Bytes {
		return false
	}
	cache, version := &w.readers.cold.cache, l.cached.version
	if x := cache.find(l, at.offset); x != nil && !s.scout {
		return x.file == f && s.keep(x.seek(at.offset), x.next)
	}
	from, ok := w.locate(at)
	if !ok || s.dropped {
		return false
	}
	start, end := plan.RoundDown(from.position), s.aheadEnd(f, from.position)
	size := plan.PowerOfTwo(plan.RoundUp(end) - start)
	if end-from.position > max(s.readBytes(s.fetchBytes), int64(s.fetchBytes))+plan.BlockBytes {
		s.urgency = forStream // a fetch takes such a batch only as its first
	}
	if end <= from.position || size > spanBytesMax || q.held+q.loading-s.reserved+size > q.limit(s.urgency) {
		return false
	}
	q.loading, s.reserved = q.loading-s.reserved+size, size
	b := w.readers.tryCold(size)
	if b == nil {
		return false
	}
	defer b.Release()
	if j.prefault(b) != nil || l.shard.files.openReadable(j, f) != nil || !s.scout && w.awaitLoads(from, at.offset) != nil || s.dropped {
		return false
	}
	if !s.scout && cache.find(l, at.offset) != nil {
		return true // another worker has read it; the next attempt takes it
	}
	data := b.Bytes()[:min(int64(len(b.Bytes())), plan.RoundUp(end)-start)]
	source, err := w.load(f, data, start)
	if err != nil || s.dropped {
		return false
	}
	cached := source.cached()
	if counters := &l.shard.counters; !cached {
		counters.aheadReads.Add(1)
		counters.aheadBytes.Add(int64(len(data)))
	}
	data = data[:min(int64(len(data)), end-start)]
	x := slot{memory: b, file: f, start: start, at: from.position - start, offset: from.offset, scouted: s.scout && !cached, cached: cached}
	next := x.verify(data, source.checked(), below)
	source.device.offer(l.shard, b, x.at, x.end, true)
	if !cached || s.scout { // otherwise the buffer is reused while the CPU's cache still has it
		cache.add(x, next, version)
	}
	if s.ahead != at || x.end <= x.at || next <= at.offset {
		return false
	}
	return s.keep(x.skipTo(x.at, at.offset), next)
}

// locate returns where to read from to get the batch at a mark, whose segment the caller has pinned. It also loads the
// index at the start of a segment, for readEnd.
func (w *coldWorker) locate(at mark) (from mark, ok bool) {
	if at.position > 0 {
		return at, at.segment.log.corruptionAt(at.offset) == nil
	}
	f := at.segment
	if w.job.shard.files.openReadable(w.job, f) != nil {
		return at, false
	}
	x, err := f.log.indexOf(w.job, f)
	if err != nil || f.log.corruptionAt(at.offset) != nil {
		return at, false
	}
	at.position, at.offset = x.Find(at.offset)
	return at, true
}

// skipTo returns x from the batch that holds offset, which must be in x and not before the batch at from.
func (x slot) skipTo(from, offset int64) slot {
	data := x.memory.Bytes()
	for x.at = from; record.Batch(data[x.at:]).LastOffset() < offset; {
		x.at += int64(record.Batch(data[x.at:]).SizeBytes())
	}
	x.offset = record.Batch(data[x.at:]).BaseOffset()
	return x
}

// readStream fills p from what was read ahead, or is being read now, and from disk when that is nothing.
func (w *coldWorker) readStream(p *ReadPart, c *coldRead, s *stream) error {
	q := &w.readers.cold.streams
	for s.reading && s.count == 0 && !s.dropped {
		s.waiter = w.job
		if err := w.job.park(); err != nil {
			return err
		}
	}
	q.unwant(s)
	limit := min(p.BytesMax, c.left)
	for s.count > 0 && !s.dropped {
		x := &s.slots[0]
		size, bytes := int64(len(x.memory.Bytes())), int(x.end-x.at)
		// The rest of a buffer beyond the stream's share would block the budget until the consumer's next round.
		leavesRest := q.crowded() && size > q.share() && bytes > limit-p.Bytes && bytes <= s.fetchBytes
		if (p.Bytes > 0 || !c.empty) && (leavesRest || c.held+size > w.readers.shareBytes()) {
			c.full = p.Bytes == 0
			return nil
		}
		more, err := w.takeSlot(p, c, s, x, limit-p.Bytes)
		if err != nil || !more {
			return err
		}
	}
	if p.Bytes > 0 {
		return nil
	}
	if _, err := p.readable(); err != nil {
		return err
	}
	return w.readDisk(p, c, s)
}

// takeSlot puts batches of x, the first slot of s, into p; more says that the slot is used up, and p
// may have more.
func (w *coldWorker) takeSlot(p *ReadPart, c *coldRead, s *stream, x *slot, limit int) (more bool, err error) {
	l, q := p.Log, &w.readers.cold.streams
	if _, err := p.readable(); err != nil || l.passed(p.Offset) || s.view.overtaken() {
		return false, err
	}
	data, at := x.memory.Bytes(), x.at
	to, bad := x.choose(p, limit, c.empty && p.Bytes == 0)
	if bad != nil {
		if p.Bytes > 0 {
			return false, nil // the next read meets it first
		}
		q.drop(s) // it is read again, by itself
		return true, nil
	}
	if to == at {
		return false, nil
	}
	p.addCold(x.file, x.memory, x.start, at, to)
	w.countTaken(x, to-at)
	c.held += int64(len(x.memory.Bytes()))
	x.at, x.offset = to, lastOffset(data[at:to])+1
	s.place = mark{segment: x.file, position: x.start + to, offset: x.offset}
	if x.at < x.end {
		return false, nil
	}
	q.release(s, 0)
	return true, nil
}

// One worker fills the parts of a fetch in order, and read-ahead is what makes their disk reads parallel. A fetch lists
// the streams of its parts by urgency, and idle workers load them while the device and the budget have room. A stream
// that finds no room stays listed; if its part comes up first, the fetch reads it itself.
//
// Nothing is read twice. Read-ahead never displaces other read-ahead, and a stream lives as long as fetches name it.
// A read ends at a batch boundary, and exceeds what the consumer takes at a time only within the stream's share of the budget.

// aheadUrgency is why a stream is read ahead. Each leaves a part of the budget to the more urgent ones.
type aheadUrgency uint8

const (
	forFetch     aheadUrgency = iota // a fetch is about to take it
	forNextFetch                     // it comes after the parts that fit: clients rotate their partitions
	forStream                        // its consumer reads on sequentially
	urgencies
)

const (
	// aheadShare is the part of the cold pool, one in so many, that is the unit of the read-ahead budget.
	aheadShare = 10
	// nextFetchBytesMin is read ahead after a smaller fetch, to keep the device busy.
	nextFetchBytesMin = 4 << 20
	// spanBytesMax bounds a read that readEnd has extended. A longer gap in the index may be a quarantined range.
	spanBytesMax = 16 << 20
	// unlocated is the position of a stream that has not been looked up in the index.
	unlocated = -1
)

// limit returns up to how many held bytes the shard reads ahead with this urgency: four, three or two units.
func (q *streams) limit(u aheadUrgency) int64 {
	s := q.readers.shard
	unit := s.options.Cold.LimitBytes() / aheadShare
	return max(unit/s.share.engine, min(unit, coldBytesMax)) * int64(4-u)
}

// share returns the largest buffer that every stream could keep.
func (q *streams) share() int64 {
	return min(plan.PowerOfTwo(q.limit(forStream)/int64(max(q.count, 1))+1)/2, coldBytesMax)
}

// crowded reports that streams cannot keep the rest of a full buffer.
func (q *streams) crowded() bool { return q.count > 1 && q.share() < coldBytesMax }

// readBytes returns how much to read for a consumer that takes limit bytes at a time. s may be nil.
func (s *stream) readBytes(limit int) int64 {
	bytes := min(int64(limit), coldBytesMax)
	if s != nil && s.sequential && !s.dropped {
		return max(bytes, s.log.shard.reads.cold.streams.share()-plan.BlockBytes)
	}
	return bytes
}

// nextBytes estimates the stream's next read.
func (s *stream) nextBytes() int64 {
	f, position := s.ahead.segment, s.ahead.position
	if position == unlocated && f.index != nil {
		position, _ = f.index.Find(s.ahead.offset)
	}
	bytes := max(s.readBytes(s.fetchBytes), plan.BlockBytes)
	if rest := f.Bytes - position; rest > 0 {
		return min(bytes, rest)
	}
	return bytes
}

// planFetch lists the streams of the parts after the one that the read begins with. room is its share of the cold pool.
func (q *streams) planFetch(read *Read, room int64) {
	c, shard := &read.state.cold, q.readers.shard
	room = min(room, int64(c.left))
	following, returning := max(room, nextFetchBytesMin, shard.queue.policy.TransferDepth(read.class())), false
	for i := c.part; i < len(read.Parts); i++ {
		p := &read.Parts[i]
		if !shard.owns(p.Log) || p.Offset >= p.Log.coldEnd() || p.Log.truncating() {
			continue
		}
		if readable, _ := p.readable(); !readable {
			continue
		}
		s := q.find(p.Log, p.Offset)
		if returning = returning || s != nil; s == nil {
			if s = q.begin(p.Log, mark{segment: p.Log.segmentOf(p.Offset), position: unlocated, offset: p.Offset}); s == nil {
				continue
			}
		}
		q.name(s, p, read)
		switch {
		case s.count > 0, i == c.part:
		case room > 0:
			q.want(s, forFetch)
		case returning && room > -following:
			q.want(s, forNextFetch)
		}
		if room > -following {
			room -= min(s.nextBytes(), int64(s.fetchBytes))
		}
	}
}

// coldEnd is where streams end: what readers see and the segments have. The rest is at the tail.
func (l *Log) coldEnd() int64 { return min(l.highWatermark, l.tail.startOffset(l)) }

// aheadEnd returns where the stream's read-ahead from a position ends.
func (s *stream) aheadEnd(f *segmentFile, from int64) int64 {
	return s.readEnd(f, from, min(from+s.readBytes(s.fetchBytes), plan.RoundDown(from)+coldBytesMax))
}

// readEnd moves the end of a read that begins at the position from to a batch boundary, if a large batch would be cut.
// The result exceeds end if that batch is the first. s may be nil.
func (s *stream) readEnd(f *segmentFile, from, end int64) int64 {
	x := f.index
	if x == nil && s != nil && s.batchBytes > plan.BlockBytes { // loading an evicted index could cost more than the read
		batches := max((end-from-record.PrefixBytes)/s.batchBytes, 1)
		if s.batchBytes >= coldBytesMax/8 { // too large to guess the size of the second
			batches = 1
		}
		end = from + batches*s.batchBytes + record.PrefixBytes
	}
	if x == nil || end >= min(f.Bytes, x.Position) {
		return min(end, f.Bytes)
	}
	f.log.shard.indexes.touch(f)
	entry := func(i int) int64 {
		position, _, _ := x.Entry(i)
		return position
	}
	i := sort.Search(x.Entries(), func(i int) bool { return entry(i) > end })
	before, after := int64(0), min(f.Bytes, x.Position)
	if i > 0 {
		before = entry(i - 1)
	}
	if i < x.Entries() {
		after = min(after, entry(i))
	}
	isThinned := s != nil && s.batchBytes > 0 && 2*s.batchBytes <= min(end-from, after-before) // not one large batch
	switch smallBatches := after-before <= 2*int64(f.log.config.IndexIntervalBytes); {
	case smallBatches, isThinned && end-before > 2*s.batchBytes:
		return end
	case before > from:
		return before
	case isThinned:
		return end
	}
	return after
}

// streamList is the streams of one urgency, first come first served.
type streamList struct{ head, tail *stream }

// want lists s to be read ahead, unless it is listed as more urgent.
func (q *streams) want(s *stream, u aheadUrgency) {
	if s.listed && s.urgency <= u || s.reading || s.dropped || s.count == slotsMax || s.ahead.offset >= s.log.coldEnd() {
		return
	}
	q.unwant(s)
	list := &q.lists[u]
	s.listed, s.urgency, s.previousWanted = true, u, list.tail
	if list.tail == nil {
		list.head = s
	} else {
		list.tail.nextWanted = s
	}
	list.tail = s
}

func (q *streams) unwant(s *stream) {
	if !s.listed {
		return
	}
	fromPrevious, fromNext := &q.lists[s.urgency].head, &q.lists[s.urgency].tail
	if s.previousWanted != nil {
		fromPrevious = &s.previousWanted.nextWanted
	}
	if s.nextWanted != nil {
		fromNext = &s.nextWanted.previousWanted
	}
	*fromPrevious, *fromNext = s.nextWanted, s.previousWanted
	s.listed, s.previousWanted, s.nextWanted = false, nil, nil
}

// wanted returns the stream to read ahead next, or nil if there is none or no room.
func (q *streams) wanted() *stream {
	for u := range urgencies {
		s := q.lists[u].head
		if s == nil {
			continue
		}
		deviceFull := q.loading >= 2*max(q.readers.shard.queue.policy.TransferWindow(), coldBytesMax)
		if deviceFull || limits.ReadAheadBudget.CountIf(q.loaders == aheadWorkersMax || q.held+q.loading+coldBuffer(s.nextBytes()) > q.limit(u)) {
			return nil
		}
		return s
	}
	return nil
}

// popWanted reserves the budget for the stream that wanted returns.
func (q *streams) popWanted() *stream {
	s := q.wanted()
	if s != nil {
		q.unwant(s)
		s.reading, s.reserved = true, coldBuffer(s.nextBytes())
		q.loaders, q.loading = q.loaders+1, q.loading+s.reserved
	}
	return s
}

// coldBuffer returns the size of the buffer for a read of so many bytes that begins within a block.
func coldBuffer(bytes int64) int64 { return min(plan.PowerOfTwo(bytes+plan.BlockBytes), coldBytesMax) }

// A stream has one read in flight, because each begins where the batches of the last one end. On a slow device that is far
// less than the scheduler's window, so scouts read the following megabytes in parallel. A scout is a stream without a
// consumer: it begins at an index entry, reads once, and leaves its batches in the cold cache, where the stream finds them.
// Scouts count against the read-ahead budget while they read, and afterwards their memory can be evicted.

// sendScouts makes sure that the scheduler's depth after the stream's own next read is cached or being read.
func (q *streams) sendScouts(s *stream) {
	shard, l := q.readers.shard, s.log
	depth := shard.queue.policy.TransferDepth(s.class)
	caches := shard.engine.tailUsers(shard.options.Cold) == 0
	if depth == 0 || !s.sequential || !caches || q.crowded() || s.ahead.position == unlocated {
		return
	}
	at := l.nextSegmentAtEnd(s.ahead)
	first := at
	for left := min(depth+coldBytesMax, q.limit(forStream)/int64(q.count)); left > 0; {
		if at.offset >= l.coldEnd() || at.position >= at.segment.Bytes {
			return
		}
		next, covered := q.coveredUntil(s, at)
		if !covered && at != first && !q.startScout(s, at, depth) {
			return
		}
		if next.position <= at.position {
			return
		}
		left -= next.position - at.position
		at = l.nextSegmentAtEnd(next)
	}
}

// coveredUntil reports whether the batch at a mark is cached or being scouted. It returns where the read after that one, or
// else after a new one from the mark, begins. That is not after the mark if it is unknown.
func (q *streams) coveredUntil(s *stream, at mark) (next mark, covered bool) {
	cold := &q.readers.cold
	if x := cold.cache.find(s.log, at.offset); x != nil {
		if x.file != at.segment {
			return at, true
		}
		return mark{segment: x.file, position: x.start + x.end, offset: x.next}, true
	}
	for _, w := range cold.workers {
		from := w.scout.ahead
		if from.segment != at.segment || from.position > at.position {
			continue
		}
		if end := w.scout.scoutedUntil(from); at.position < end.position || from.position == at.position {
			return end, true
		}
	}
	return s.scoutedUntil(at), false
}

// scoutedUntil returns the last known batch boundary within a read from a mark.
func (s *stream) scoutedUntil(from mark) mark {
	f := from.segment
	end := s.aheadEnd(f, from.position)
	switch x := f.index; {
	case end >= f.Bytes:
		return mark{segment: f, position: f.Bytes, offset: f.NextOffset}
	case x == nil:
		return from
	default:
		_, offset, found := x.Behind(end)
		if !found {
			offset = f.NextOffset
		}
		position, offset := x.Find(offset - 1)
		return mark{segment: f, position: position, offset: offset}
	}
}

// startScout reports false if the device, the budget or the workers have no room for a scout.
func (q *streams) startScout(s *stream, at mark, depth int64) bool {
	if q.loading > depth || q.loaders == aheadWorkersMax || q.held+q.loading+coldBytesMax > q.limit(forStream) {
		return false
	}
	w := q.readers.freeWorker()
	if w == nil {
		return false
	}
	w.scout = stream{
		log: s.log, view: s.view, place: at, ahead: at, fetchBytes: s.fetchBytes, batchBytes: s.batchBytes, class: s.class,
		scout: true, sequential: true, reading: true, urgency: forStream, reserved: coldBytesMax,
	}
	w.stream = &w.scout
	q.loaders++
	q.loading += w.scout.reserved
	q.readers.shard.wakeJob(w.job)
	return true
}

// endScout leaves what the worker's scout has read to the cache alone.
func (w *coldWorker) endScout() {
	if w.scout.count > 0 {
		w.readers.cold.streams.release(&w.scout, 0)
	}
	w.scout = stream{}
}
