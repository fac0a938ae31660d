package engine

import (
	"fmt"
	"io"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/journal"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
)

// logJournal is what the journal keeps of a log.
type logJournal struct {
	journaled mark             // everything below is in a frame, or flushed in the segments
	entries   deque[entryMark] // those that reach above S

	// The run of entries that ends at journaled: where it begins, and how far it is
	// written and durable (J). Without an entry all three are at journaled.
	entriesFrom, entriesWritten, entriesDurable int64

	back logBack
}

// entryMark is one entry: the log's end behind it, and its frame.
type entryMark struct {
	end      int64
	sequence uint64
}

// frame is one frame on its way to the device.
type frame struct {
	ops      []frameWrite // the pieces that it is written in, side by side
	left     int          // of them
	err      error        // of one of them
	buffer   *frameBuffer // nil once it is written
	position uint64
	sequence uint64
	flushBy  time.Duration // when it is to be flushed at the latest
	entries  []framed
	written  bool
	durable  bool // itself; it counts only when all earlier frames are durable too
	next     *frame

	measured scheduler.Operation
}

// frameBuffer is memory for consecutive frames. It is reused when all of them are written.
type frameBuffer struct {
	bytes        []byte
	used, frames int
}

// frameWrite is one piece of a frame on its way to the device.
type frameWrite struct {
	op    disk.Operation
	frame *frame
	short int // times in a row that it moved less than a block
}

// framed is an entry of a frame: the log's end behind it.
type framed struct {
	log *Log
	gen uint64
	end int64
}

// frameMark is where a frame that is still needed lies, and since when.
type frameMark struct {
	position uint64
	at       time.Duration
}

// commitJournal is the journal of a shard: one ring of frames, several of which can be in flight. It is why a commit of
// ten thousand logs costs one write and one fsync.
//
//	append ─▶ write queue ─▶ frame: bytes are copied from the tail ─▶ write ─▶ durable, in order ─▶ J rises
//
// Positions are virtual: they only rise, and lie in the file at their remainder by
// its size. The segments get their bytes later: writeback.go.
type commitJournal struct {
	shard *shard
	file  disk.File
	inode uint64 // of file
	size  int64  // of the ring; 0: there is no journal
	store [16]byte
	run   uint64

	durableWrites bool // the disk supports disk.Durable
	// runBlocking runs an operation of file on the calling thread. It is nil if the disk is no disk.BlockingRunner.
	runBlocking func(*disk.Operation)

	builder    journal.Builder
	frameBytes int64
	building   *frame // or nil
	framed     int64  // bytes of its heavy logs' batches
	buffers    []frameBuffer
	memory     []*buffer.Buffer

	head     uint64 // position of the next frame
	from     uint64 // position of the oldest frame that is needed, as the checkpoint on disk has it
	sequence uint64 // of the next frame
	live     []frameMark
	liveFrom uint64 // sequence of live[0]

	first, last  *frame // not flushed yet, oldest first
	idle         *frame // for reuse
	writing      int    // frames being written
	writingLight int    // those of them that have only light logs
	writtenTo    uint64 // all frames up to this sequence are written
	flushedTo    uint64 // and durable
	lastPlain    uint64 // the last frame that was due and written without disk.Durable

	flush        disk.Operation
	flushing     bool
	flushBy      time.Duration // when one of the frames is to be flushed at the latest
	flushTimer   timer
	flushCovers  uint64
	flushStarted time.Duration

	closed bool // no frame follows

	pace writeBack
	trim trimmer
}

func (q *commitJournal) enabled() bool { return q.size > 0 }

// used is how many bytes of the ring cannot be overwritten.
func (q *commitJournal) used() int64 { return int64(q.head - q.from) }

// ring describes the journal to those who decide.
func (q *commitJournal) ring() plan.Ring {
	s := q.shard
	backlogHoldsMemory := s.saturated() && s.unanswered > q.used() // a trim would only delay the writes that free it
	r := plan.Ring{Bytes: q.size, Used: q.used(), Hungry: (s.starved.count > 0 || s.owed > 0) && !backlogHoldsMemory}
	if len(q.live) > 0 {
		r.AgeOfOldest = q.shard.since(q.live[0].at)
	}
	return r
}

// fileOffset is where a position lies in the file.
func (q *commitJournal) fileOffset(position uint64) int64 {
	return segment.RingHeadBytes + int64(position%uint64(q.size))
}

// full says that the appends of heavy logs wait for a trim.
func (q *commitJournal) full() bool { return q.enabled() && q.ring().Full() }

// pending is how many bytes of the log are on no way yet.
func (l *Log) pending() int64 { return l.next.total - l.journaled.total }

// takeFlushed begins a new run of entries where the segments end, if they have
// overtaken the last one.
func (l *Log) takeFlushed() {
	if l.flushed.offset > l.journaled.offset {
		l.restartRun(l.flushed)
	}
}

func (l *Log) restartRun(at mark) {
	l.journaled = at
	l.entriesFrom, l.entriesWritten, l.entriesDurable = at.offset, at.offset, at.offset
}

func (l *Log) unsubmitted() int64 { return l.next.total - l.writes.submitted.total }

// lightRingShare is the part of the ring that only light logs may use.
const lightRingShare = 8

// hasRoom reports whether another frame fits into the ring.
func (q *commitJournal) hasRoom(light bool) bool {
	return q.fitsAfter(q.from) && (light || q.used() < q.size-q.size/lightRingShare)
}

// fitsAfter reports whether another frame leaves everything from a position on intact, even if it skips the ring's end.
func (q *commitJournal) fitsAfter(position uint64) bool {
	return q.size-int64(q.head-position) >= 2*q.frameBytes
}

// beginFrame starts to build a frame that has room for any entry, and reports whether it could.
func (q *commitJournal) beginFrame(light bool) bool {
	s := q.shard
	starts := q.inFlight().StartsFrame(s.queue.bytes)
	if light {
		starts = scheduler.Journal{Writing: q.writingLight, Flushing: q.flushing}.StartsFrame(0)
	}
	if s.err != nil || !starts {
		return false
	}
	if q.first != nil && !q.fitsAfter(q.first.position) {
		// A trim has freed a frame that is not durable. Its write could still land on top of a newer one.
		q.flushNow()
		return false
	}
	b := &q.buffers[0]
	for i := range q.buffers {
		if q.buffers[i].used < b.used {
			b = &q.buffers[i]
		}
	}
	if int64(b.used) > q.frameBytes/2-plan.BlockBytes {
		return false
	}
	f := q.newFrame()
	f.buffer, f.sequence, f.flushBy = b, q.sequence, s.now+plan.RelaxedFlushAge
	q.building = f
	q.builder.Begin(b.bytes[b.used:])
	q.pace.pieceBytes = plan.BackBytes(q.size, s.logs.count)
	return true
}

// finishFrame submits the frame that is being built, if there is one.
func (q *commitJournal) finishFrame() {
	f := q.building
	if f == nil {
		return
	}
	f.measured.Light = q.framed == 0
	q.building, q.framed = nil, 0
	h := journal.Header{Store: q.store, Run: q.run, Sequence: f.sequence, Flushed: q.flushedTo, From: q.liveFrom}
	if q.shard.faults.claimFlushed.on() {
		h.Flushed = f.sequence - 1
	}
	data := q.builder.Finish(h)
	f.buffer.used += len(data)
	f.buffer.frames++
	q.submit(f, data)
}

// add puts the log's pending bytes into a frame. It returns false if they have to wait for one.
func (q *commitJournal) add(l *Log, light bool) bool {
	pending := l.pending()
	if q.building != nil && int64(q.builder.Room()) < pending {
		q.finishFrame()
	}
	if !q.hasRoom(light) || q.building == nil && !q.beginFrame(light) {
		return false
	}
	f := q.building
	if !light {
		q.framed += pending
	}
	q.builder.Entry(journal.Entry{
		LogID: l.id, Gen: l.gen, PreviousEnd: l.journaled.offset, FirstOffset: l.journaled.offset, LastOffset: l.next.offset - 1,
		Epoch: l.lastEpoch(), Durable: min(l.durable, l.journaled.offset), HighWatermark: min(l.highWatermark, l.journaled.offset),
	})
	l.copyFrom(l.journaled, &q.builder)
	q.shard.counters.journalAppends.Add(l.next.batches - l.journaled.batches)
	q.shard.counters.journalAppendBytes.Add(pending)
	l.journaled = l.next
	l.hold(holdFrame)
	l.entries.push(entryMark{end: l.next.offset, sequence: f.sequence})
	f.flushBy = min(f.flushBy, l.flushBy())
	f.entries = append(f.entries, framed{log: l, gen: l.gen, end: l.next.offset})
	if l.journaled.total-l.writes.submitted.total >= q.pace.pieceBytes {
		q.pace.add(l)
	}
	return true
}

// copyFrom appends the log's bytes from start on to the entry begun last.
func (l *Log) copyFrom(start mark, b *journal.Builder) {
	held := l.tail.held()
	for i := l.tail.find(start.offset); i < len(held); i++ {
		c := held[i]
		from := c.dataStart
		if c.segment == start.segment {
			from = max(from, start.position)
		}
		if from < c.dataEnd {
			b.Append(c.at(from, c.dataEnd))
		}
	}
}

// submit writes a finished frame behind the last one. A frame does not straddle the
// end of the file: what is left there is skipped.
func (q *commitJournal) submit(f *frame, data []byte) {
	s := q.shard
	size := uint64(q.size)
	if rest := size - q.head%size; rest < uint64(len(data)) {
		q.head += rest
	}
	f.cut(data, q.file, q.fileOffset(q.head))
	f.position = q.head
	q.live = append(q.live, frameMark{position: q.head, at: s.now})
	q.head += uint64(len(data))
	q.sequence++
	f.measured.Bytes, f.measured.Durable = int64(len(data)), q.combineFlush(f, int64(len(data)))
	if q.writing++; f.measured.Light {
		q.writingLight++
	}
	if q.last == nil {
		q.first = f
	} else {
		q.last.next = f
	}
	q.last = f
	s.counters.frames.Add(1)
	s.counters.frameEntries.Add(int64(len(f.entries)))
	s.counters.frameBytes.Add(int64(len(data)))
	if q.first == f {
		q.flushBy = f.flushBy
	}
	q.flushBy = min(q.flushBy, f.flushBy)
	q.pace.frameAt, q.pace.idleTurns = s.now, 0
	q.trim.expectAge(s)
	s.queue.submitted(s, &f.measured, fromTurns)
	for i := range f.ops {
		s.submit(&f.ops[i].op)
	}
}

// cut prepares the pieces of a frame: one large write alone leaves most of a
// device idle.
func (f *frame) cut(data []byte, file disk.File, offset int64) {
	pieces := plan.FramePieces(len(data))
	if cap(f.ops) < plan.FramePiecesMax {
		f.ops = make([]frameWrite, plan.FramePiecesMax)
	}
	f.ops, f.left = f.ops[:pieces], pieces
	size := int(plan.RoundUp(int64((len(data) + pieces - 1) / pieces)))
	for i := range f.ops {
		from := min(i*size, len(data))
		to := min(from+size, len(data))
		f.ops[i] = frameWrite{frame: f}
		f.ops[i].op = disk.Operation{Kind: disk.Write, File: file, Buffer: data[from:to], Offset: offset + int64(from), Owner: &f.ops[i]}
	}
}

// wrote takes a piece of a frame that the disk has written.
func (q *commitJournal) wrote(w *frameWrite) {
	s, f := q.shard, w.frame
	if w.op.Err == nil && w.op.Done < len(w.op.Buffer) && q.rewrite(w) {
		return
	}
	if w.op.Err != nil && f.err == nil {
		f.err = w.op.Err
	}
	w.op.Buffer = nil
	if f.left--; f.left > 0 {
		return
	}
	if q.writing--; f.measured.Light {
		q.writingLight--
	}
	if f.buffer.frames--; f.buffer.frames == 0 {
		f.buffer.used = 0
	}
	f.buffer = nil
	s.queue.completed(s, f.measured, false)
	if err := f.err; err != nil {
		s.poison(fmt.Errorf("cannot write the commit journal: %w", err))
		return
	}
	f.written = true
	if s.faults.acknowledgeWritten.on() {
		q.releaseWritten(f)
	}
	for f := q.first; f != nil && f.written; f = f.next {
		if f.sequence > q.writtenTo {
			q.writtenTo = f.sequence
			q.releaseWritten(f)
		}
	}
	if f.measured.Durable {
		q.wroteDurably(f)
	}
}

// releaseWritten lets relaxed logs go on: what is written is enough for them. The
// others would only be told twice.
func (q *commitJournal) releaseWritten(f *frame) {
	for i := range f.entries {
		e := &f.entries[i]
		if l := e.log; l.gen == e.gen && l.usable() == nil && (l.config.relaxed() || q.shard.faults.acknowledgeWritten.on()) {
			l.entriesWritten = max(l.entriesWritten, e.end)
			l.advance()
		}
	}
}

// rewrite submits what a short write left; false when that makes no progress.
func (q *commitJournal) rewrite(w *frameWrite) bool {
	done := w.op.Done &^ (disk.BlockBytes - 1)
	if done > 0 {
		w.short = 0
	} else if w.short++; w.short > shortWritesMax {
		w.op.Err = fmt.Errorf("engine: write of the journal at %d: %w", w.op.Offset, io.ErrShortWrite)
		return false
	}
	w.op.Buffer = w.op.Buffer[done:]
	w.op.Offset += int64(done)
	q.shard.counters.shortWrites.Add(1)
	q.shard.submit(&w.op)
	return true
}

// entryDurable takes that an entry of the log is flushed.
func (l *Log) entryDurable(e *framed) {
	l.release(holdFrame)
	if l.gen != e.gen || l.usable() != nil {
		return
	}
	before := l.entriesDurable
	l.entriesDurable = max(before, e.end)
	if l.completed.offset > before {
		l.tail.cleaned(l)
	}
	l.advance()
	l.shard.checkpointer.dirty = true
	if len(l.flushWaiters) > 0 {
		l.wakeFlushWaiters()
	}
	if !l.held(holdFrame) && l.path == scheduler.Draining {
		l.wantWrites()
	}
}

// dropEntries forgets entries that the segments have made superfluous.
func (l *Log) dropEntries() {
	for l.entries.count > 0 && l.entries.front().end <= l.flushed.offset {
		l.entries.pop()
	}
}

func (q *commitJournal) newFrame() *frame {
	f := q.idle
	if f == nil {
		f = new(frame)
	} else {
		q.idle = f.next
	}
	*f = frame{entries: f.entries[:0], ops: f.ops[:0]}
	return f
}

func (q *commitJournal) release(f *frame) {
	clear(f.entries)
	*f = frame{entries: f.entries[:0], ops: f.ops[:0], next: q.idle}
	q.idle = f
}
