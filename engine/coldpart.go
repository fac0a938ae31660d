package engine

import (
	"errors"
	"fmt"

	"ringlog/buffer"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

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
