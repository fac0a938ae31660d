package engine

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"sort"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/journal"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
)

// The commit journal is a write-ahead log that the logs of a shard share. docs/internals/journal.md is its design.
//
// Invariants:
//
//   - Frames complete in any order, and count as written or durable in order.
//   - An entry counts only for the generation of the log that made it, so a truncation voids it.
//   - The space of a frame is reused only after the segments or a spill have its entries durably, and a checkpoint records that.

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
// its size. The segments get their bytes later, by write-back.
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

// ringWriteBytes is the size of one write of zeros into a new ring, and ringWrites
// how many are in flight.
const (
	ringWriteBytes = 1 << 20
	ringWrites     = 8
)

// openRing makes the journal ready: nothing that lies in the file counts, because the
// checkpoint has a run that no frame in it is of. REQUIRES: the file has been merged.
func (q *commitJournal) openRing(j *job) error {
	o := &q.shard.options
	if o.JournalBytes == 0 {
		return nil
	}
	if q.shard.slot == 0 && o.FirstJournalBytes > o.JournalBytes && q.firstRingFits(j) {
		if err := q.openRingOf(j, plan.RoundDown(o.FirstJournalBytes)); !errors.Is(err, ErrNoJournalSpace) {
			return err
		}
	}
	return q.openRingOf(j, plan.RoundDown(o.JournalBytes))
}

// firstRingFits reports whether the larger ring of a first shard exists, or leaves the free-space minimum and room for the
// rings that the other shards may be creating.
func (q *commitJournal) firstRingFits(j *job) bool {
	s := q.shard
	growth := segment.RingHeadBytes + plan.RoundDown(s.options.FirstJournalBytes)
	if file, bytes, err := j.open(segment.JournalName(s.slot), disk.ReadOnly); err == nil {
		growth -= bytes
		_ = j.close(file) // nothing was written
	}
	space := disk.Operation{Kind: disk.FreeSpace}
	if growth <= 0 || j.do(&space) != nil {
		return true
	}
	others := int64(len(s.volume.shards)-1) * (segment.RingHeadBytes + s.options.JournalBytes)
	return space.Length-growth-others >= s.space.minimumOf(space.TotalBytes)
}

func (q *commitJournal) openRingOf(j *job, size int64) error {
	s := q.shard
	name := segment.JournalName(s.slot)
	file, bytes, err := q.openFile(j, name, 0)
	there, whole := err == nil, false
	if there && bytes == segment.RingHeadBytes+size {
		if whole, err = q.knowsHead(j, file, size); err != nil {
			return fmt.Errorf("engine: read the commit journal %s: %w", name, err)
		}
	}
	switch {
	case whole:
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("engine: open the commit journal %s: %w", name, err)
	default:
		if there {
			// Of another size, or with a damaged head. It is merged, so its space can serve for the new one.
			err := j.close(file)
			if err == nil {
				err = j.simple(disk.Unlink, name)
			}
			if err != nil {
				return fmt.Errorf("engine: remove the commit journal %s: %w", name, err)
			}
		}
		began := s.options.Monotonic()
		if file, err = q.makeRing(j, name, size); err != nil {
			_ = j.simple(disk.Unlink, name+segment.NewSuffix) // its space is needed more than it
			if isFull(err) {
				err = fmt.Errorf("%w: %w", ErrNoJournalSpace, err)
			}
			return fmt.Errorf("engine: create the commit journal %s of %d bytes: %w", name, size, err)
		}
		s.logger.Info("commit journal created and zero-filled", "file", name, "bytes", size, "took", s.options.Monotonic()-began)
	}
	q.file, q.size = file, size
	if runner, ok := q.shard.disk.(disk.BlockingRunner); ok {
		q.runBlocking = runner.Blocking(file)
	}
	q.frameBytes = plan.FrameBytes(size)
	q.takeBuffers()
	return q.writeFirst(j)
}

// openFile is job.open for the file that is to be the ring.
func (q *commitJournal) openFile(j *job, name string, flags disk.Flags) (disk.File, int64, error) {
	op := disk.Operation{Kind: disk.Open, Path: name, Flags: flags}
	if err := j.do(&op); err != nil {
		return 0, 0, err
	}
	q.inode = op.Inode
	return op.File, op.Length, nil
}

// knowsHead says whether the head of a ring is what makeRing would write. Should the checkpoint be lost, only the head tells which frames are
// of this store.
func (q *commitJournal) knowsHead(j *job, file disk.File, size int64) (bool, error) {
	block := disk.AlignedBytes(segment.RingHeadBytes)
	if _, err := j.readAll(file, block, 0); err != nil {
		return false, err
	}
	head, err := segment.DecodeRing(block)
	return err == nil && *head == segment.Ring{Store: q.store, Bytes: size}, nil
}

// startRun sets where the frames of this run begin: at the begin of the ring, of
// which nothing counts any more.
func (q *commitJournal) startRun(store [16]byte, run, sequence uint64) {
	q.store, q.run, q.sequence = store, run, sequence
	q.head, q.from, q.liveFrom = 0, 0, sequence
	q.writtenTo, q.flushedTo = sequence-1, sequence-1
}

// Startup repeats the first frame, unchanged, to time a commit. A load of large batches would never show that time.
const (
	tripSamples    = 8
	tripSampleTime = 100 * time.Millisecond
)

// writeFirst makes the first frame of the run, an empty one, durable before
// anything else of it: should the checkpoint be lost, what an older run left in the
// ring cannot be taken for the last word.
func (q *commitJournal) writeFirst(j *job) error {
	q.builder.Begin(q.buffers[0].bytes)
	data := q.builder.Finish(journal.Header{Store: q.store, Run: q.run, Sequence: q.sequence, Flushed: q.flushedTo, From: q.sequence})
	s := q.shard
	for n, began := 0, s.now; n == 0 || n < tripSamples && s.now > began && s.since(began) < tripSampleTime; n++ {
		at := s.now
		if err := j.writeAll(q.file, data, q.fileOffset(q.head)); err != nil {
			return fmt.Errorf("engine: write the commit journal: %w", err)
		}
		if err := j.flush(q.file); err != nil {
			return fmt.Errorf("engine: fsync the commit journal: %w", err)
		}
		s.queue.policy.Calibrate(s.since(at))
	}
	q.head += uint64(len(data))
	q.from, q.writtenTo, q.flushedTo = q.head, q.sequence, q.sequence
	q.sequence++
	q.liveFrom = q.sequence
	return nil
}

// makeRing writes a new ring through with zeros and gives it its name: its blocks
// are then allocated and written, so that a flush of it never waits for the file
// system's own journal.
func (q *commitJournal) makeRing(j *job, name string, size int64) (disk.File, error) {
	file, _, err := q.openFile(j, name+segment.NewSuffix, disk.Create|disk.Truncate)
	if err != nil {
		return 0, err
	}
	if err = q.fillRing(j, file, size); err == nil {
		err = j.rename(name+segment.NewSuffix, name)
	}
	if err == nil {
		err = j.simple(disk.SyncDirectory, ".")
	}
	if err != nil {
		_ = j.close(file) // the first error is the one that tells
	}
	return file, err
}

// fillRing writes a new ring and flushes it.
func (q *commitJournal) fillRing(j *job, file disk.File, size int64) error {
	j.one = disk.Operation{Kind: disk.Preallocate, File: file, Length: segment.RingHeadBytes + size}
	if err := j.do(&j.one); err != nil {
		return err
	}
	zeros := disk.AlignedBytes(int(min(size, ringWriteBytes)))
	var failed error
	writers, next := ringWrites, int64(0)
	err := j.parallel(writers, writers, func(j *job, _ int) {
		for next < size && failed == nil {
			at := next
			next += int64(len(zeros))
			if err := j.writeCounted(file, zeros[:min(int64(len(zeros)), size-at)], segment.RingHeadBytes+at, &j.shard.counters.preparedBytes); err != nil {
				failed = err
			}
		}
	})
	if err == nil {
		err = failed
	}
	if err == nil {
		head := segment.Ring{Store: q.store, Bytes: size}
		block := disk.AlignedBytes(segment.RingHeadBytes)
		copy(block, head.Encode())
		err = j.writeAll(file, block, 0)
	}
	if err == nil {
		err = j.flush(file)
	}
	return err
}

// takeBuffers gets the memory that frames are built in: from the tail's pool, which
// has large pages, or, where that is too small, from the heap.
func (q *commitJournal) takeBuffers() {
	allShards := q.frameBytes * plan.FramesMax * q.shard.engine.tailUsers(q.shard.options.Tail)
	for range plan.FramesMax {
		if b := q.shard.options.Tail.TryGet(int(q.frameBytes)); b != nil && allShards*4 <= q.shard.options.Tail.LimitBytes() {
			q.memory = append(q.memory, b)
			q.buffers = append(q.buffers, frameBuffer{bytes: b.Bytes()[:q.frameBytes]})
			continue
		} else if b != nil {
			b.Release()
		}
		q.buffers = append(q.buffers, frameBuffer{bytes: disk.AlignedBytes(int(q.frameBytes))})
	}
}

// end gives the memory back. The disk has nothing of it any more.
func (q *commitJournal) end() {
	for _, b := range q.memory {
		b.Release()
	}
	q.memory, q.buffers, q.size = nil, nil, 0
}

// newStore makes the secret that the frames of a data directory bear.
func newStore() (store [16]byte) {
	_, _ = rand.Read(store[:]) // it never fails
	return store
}

// A frame becomes durable in one of two ways. On ext4 and XFS, a frame that is due is written with RWF_DSYNC if it is small or
// commits are quick (scheduler.Journal.CombinesFlush). That covers only this write, and
// ringlog_engine_journal_flush_seconds then includes the write. Any other frame needs an fsync
// that starts after its write has completed. Frames get there in any order, but replay ends at the first missing one, so
// a frame is acknowledged, and named in Flushed, only when all earlier frames are durable too.

// flushBy is until when an entry of the log is to be flushed: at once, but of a
// relaxed log when flush.messages and flush.ms say so, or somebody waits for it.
func (l *Log) flushBy() time.Duration {
	s := l.shard
	if !l.config.relaxed() || l.lazy.wanted || l.next.offset-l.durable >= l.config.FlushMessages {
		return s.now
	}
	if l.config.FlushMillis > 0 {
		return l.stagedSince() + time.Duration(l.config.FlushMillis)*time.Millisecond
	}
	return s.now + plan.RelaxedFlushAge
}

// flushNow sees that what is written is flushed: somebody waits for more than the
// log's configuration asks for.
func (q *commitJournal) flushNow() {
	if q.last != nil {
		q.flushBy, q.last.flushBy = 0, 0
	}
}

// expire only makes the shard turn: a flush is due.
func (q *commitJournal) expire(*shard) {}

// startJournalFlush flushes what is written, if no flush is in flight and one is due. It
// covers the frames whose write, and that of all before them, had completed (rule 2).
func (s *shard) startJournalFlush() {
	q := &s.journal
	if q.flushing || q.writtenTo <= q.flushedTo || s.err != nil {
		return
	}
	if q.flushBy > s.now {
		if q.flushTimer.index == 0 || q.flushTimer.at > q.flushBy {
			s.timers.set(&q.flushTimer, q.flushBy, q)
		}
		return
	}
	s.timers.clear(&q.flushTimer)
	q.flushing, q.flushCovers, q.flushStarted = true, q.writtenTo, s.now
	if s.faults.flushCoversInFlight.on() {
		q.flushCovers = q.sequence - 1
	}
	q.flush = disk.Operation{Kind: disk.Flush, File: q.file, Owner: q}
	s.submit(&q.flush)
}

// flushed takes a flush of the journal that the disk has finished.
func (q *commitJournal) flushed() {
	s := q.shard
	took := s.since(q.flushStarted)
	q.flushing = false
	q.countCommit(took)
	s.queue.policy.Flushed(took)
	if err := q.flush.Err; err != nil {
		s.poison(fmt.Errorf("cannot fsync the commit journal: %w", err))
		return
	}
	for f := q.first; f != nil && f.sequence <= q.flushCovers; f = f.next {
		f.durable = true
	}
	q.acknowledge()
}

// wroteDurably takes a frame that its own write has made durable.
func (q *commitJournal) wroteDurably(f *frame) {
	s := q.shard
	f.durable = true
	q.countCommit(s.since(f.measured.At))
	for earlier := q.first; s.faults.durableCoversEarlier.on() && earlier != f; earlier = earlier.next {
		earlier.durable = true
	}
	if s.faults.acknowledgeOutOfOrder.on() {
		for i := range f.entries {
			f.entries[i].log.entryDurable(&f.entries[i])
		}
		f.entries = f.entries[:0]
	}
	q.acknowledge()
}

func (q *commitJournal) countCommit(took time.Duration) {
	c := &q.shard.counters
	c.commits.Add(1)
	c.commitNanos.Add(int64(took))
	c.commitTimes.count(took)
}

// acknowledge releases the durable frames that no other frame precedes.
func (q *commitJournal) acknowledge() {
	for q.first != nil && q.first.durable && q.first.written {
		f := q.first
		q.flushedTo = f.sequence
		if awaited := f.flushBy <= f.measured.At; awaited {
			q.shard.queue.policy.Committed(q.shard.since(f.measured.At))
		}
		if q.first = f.next; q.first == nil {
			q.last = nil
		}
		for i := range f.entries {
			e := &f.entries[i]
			e.log.entryDurable(e)
		}
		q.release(f)
	}
	q.flushBy = math.MaxInt64
	for f := q.first; f != nil; f = f.next {
		q.flushBy = min(q.flushBy, f.flushBy)
	}
}

func (q *commitJournal) inFlight() scheduler.Journal {
	return scheduler.Journal{Writing: q.writing, Flushing: q.flushing, Unsynced: q.lastPlain > q.flushedTo, QuickCommits: q.shard.queue.policy.QuickCommits()}
}

// combineFlush makes the write of f durable by itself if the policy wants that, and reports whether it did.
func (q *commitJournal) combineFlush(f *frame, bytes int64) bool {
	s := q.shard
	if !q.durableWrites || f.flushBy > s.now || !q.inFlight().CombinesFlush(bytes) {
		if f.flushBy <= s.now {
			q.lastPlain = f.sequence
		}
		return false
	}
	flags := disk.Durable
	var pending time.Duration
	if oldest := q.first; oldest != nil && oldest.measured.Durable && !oldest.written {
		pending = s.since(oldest.measured.At)
	}
	if s.queue.policy.RisksBlocking(pending) {
		flags |= disk.MayBlock
	}
	for i := range f.ops {
		f.ops[i].op.Flags = flags
	}
	return true
}

// Between trims, write-back goes in pieces of 32 to 256 KiB per log. It starts at once if the journal has at least 1
// MiB per log, and otherwise at 10% usage.
//
// A deleted log keeps its entries until the deletion is durable, and its LOGID.deleted directory stays until they are
// trimmed. Replay discards entries only with that proof.

const (
	// trimRetry is how long a trim that failed waits before the next one.
	trimRetry = time.Second
	// trimRepeat is how often it is said again that trims fail.
	trimRepeat = time.Minute
)

// trimmer makes room in the journal (rule 8): it sees that segments have what the
// oldest frames hold, flushes them all at once, records that in the checkpoint, and only
// then lets the space be used again.
//
//	bytes due ─▶ written back (paced) ─▶ one syncfs ─▶ checkpoint ─▶ from rises
type trimmer struct {
	running  bool
	notUntil time.Duration // after a failure
	sayFrom  time.Duration // when a failure may be said again
	age      timer
	logs     logList // that the running trim waits for
}

// expire only makes the shard turn: the oldest frame is old now.
func (t *trimmer) expire(*shard) {}

// expectAge sees that the shard wakes up when the oldest frame gets old.
func (t *trimmer) expectAge(s *shard) {
	if t.age.index == 0 && len(s.journal.live) > 0 {
		s.timers.set(&t.age, max(s.journal.live[0].at+plan.TrimAge, s.now+trimRetry), t)
	}
}

// startTrim starts a trim when one is due.
func (s *shard) startTrim() {
	q := &s.journal
	t := &q.trim
	if !q.enabled() || t.running || s.err != nil || s.closed || s.ending || s.now < t.notUntil {
		return
	}
	if bytes := q.ring().Trim(); bytes > 0 {
		s.trimTo(q.from + uint64(bytes))
	}
}

// trimTo starts the job that makes everything below a position superfluous.
func (s *shard) trimTo(position uint64) {
	q := &s.journal
	q.trim.running = true
	s.start("trim the journal", func(j *job) {
		s.activity.Begin(stages.Trim, s.now) // its write-back and fsync are not operations of the job
		defer func() { s.activity.End(stages.Trim, s.now) }()
		err := q.runTrim(j, position)
		q.trim.running = false
		if err != nil && !isClosed(err) && s.err == nil {
			q.trim.notUntil = s.now + trimRetry
			s.timers.set(&q.trim.age, q.trim.notUntil, &q.trim)
			if s.now >= q.trim.sayFrom {
				q.trim.sayFrom = s.now + trimRepeat
				s.logger.Error("no space to trim the journal: appends are rejected once it is full", "shard", s.number, "error", err)
			}
			s.shortOf(err)
			return
		}
		q.trim.expectAge(s)
	})
}

// shortOf takes that a lack of space keeps the journal from being trimmed: whoever waits for
// that is refused, and may try again, until a checkpoint is written.
func (s *shard) shortOf(err error) {
	if isShortage(err) {
		s.short = err
		s.tail.released = true // those that starve hear of it
	}
}

func (q *commitJournal) runTrim(j *job, position uint64) error {
	s := q.shard
	began := s.now
	if s.short != nil {
		// What is written back may wait for the checkpoint that found no space.
		if err := s.checkpointer.checkpointNow(j); err != nil {
			return err
		}
	}
	i := sort.Search(len(q.live), func(i int) bool { return q.live[i].position >= position })
	below := q.liveFrom + uint64(i)
	logs := &q.trim.logs
	defer logs.clear()
	for l := range s.logs.all {
		if l.entries.count > 0 && l.entries.front().sequence < below {
			logs.push(l)
			q.pace.demand(l, l.journaled.offset)
		}
	}
	for l := range logs.all {
		err := j.until(func() bool {
			done := !s.holds(l) || l.completed.offset >= l.back.due || l.usable() != nil
			return done || s.err != nil || s.short != nil
		})
		if err != nil {
			return err
		}
	}
	if s.short != nil {
		return s.short
	}
	for l := range logs.all {
		if l.failed != nil && !l.closed() && s.err == nil {
			// What is read back has to be there first.
			err := j.until(func() bool {
				q.flushNow() // nothing else may ask for the fsync of a relaxed log's frames
				return !l.held(holdFrame) || s.err != nil
			})
			if err != nil {
				return err
			}
			if s.err != nil {
				break
			}
			if s.faults.forgetSpill.on() {
				l.entries = deque[entryMark]{}
			} else if err := q.spill(j, l); err != nil {
				return err
			}
		}
	}
	if s.err != nil {
		return s.err
	}
	if s.faults.trimBeforeSync.on() {
		for l := range logs.all {
			l.flushedTo(l.completed)
		}
	} else if err := s.syncEverything(j); err != nil {
		return err
	}
	if err := s.checkpointer.checkpointNow(j); err != nil {
		return err
	}
	s.counters.trims.Add(1)
	s.counters.trimNanos.Add(int64(s.now - began))
	return nil
}

// oldest is the sequence of the oldest frame that some log needs, or of the next
// frame when none does.
func (q *commitJournal) oldest() uint64 {
	oldest := q.sequence
	for _, logs := range [...]*logList{&q.shard.logs, &q.shard.deleting} {
		for l := range logs.all {
			if l.entries.count > 0 {
				oldest = min(oldest, l.entries.front().sequence)
			}
		}
	}
	return oldest
}

// oldestUnwritten is oldest with the segments' writes in the place of their flushes: the
// rule that is broken for a test.
func (q *commitJournal) oldestUnwritten() uint64 {
	oldest := q.sequence
	for l := range q.shard.logs.all {
		for i := range l.entries.count {
			if e := l.entries.at(i); e.end > l.completed.offset {
				oldest = min(oldest, e.sequence)
				break
			}
		}
	}
	return oldest
}

// positionOf is where the frame of a sequence lies.
func (q *commitJournal) positionOf(sequence uint64) uint64 {
	if sequence >= q.sequence {
		return q.head
	}
	return q.live[sequence-q.liveFrom].position
}

// releaseTo gives the space below a frame back to the ring. REQUIRES: the checkpoint on
// disk says that nothing below it is needed.
func (q *commitJournal) releaseTo(sequence uint64) {
	if sequence <= q.liveFrom {
		return
	}
	q.from = q.positionOf(sequence)
	left := copy(q.live, q.live[sequence-q.liveFrom:])
	q.live = q.live[:left]
	q.liveFrom = sequence
	q.shard.tail.released = true // appends that waited for room try again
}

// trimBelow returns when the checkpoint on disk needs no frame below sequence.
func (q *commitJournal) trimBelow(j *job, sequence uint64) error {
	s := q.shard
	for q.enabled() && q.liveFrom < sequence {
		switch {
		case s.err != nil:
			return s.err
		case s.closing:
			return ErrClosed
		case s.now < q.trim.notUntil:
			if err := j.sleep(trimRetry); err != nil {
				return err
			}
		case !q.trim.running:
			s.trimTo(q.positionOf(sequence))
		}
		if err := j.until(func() bool { return !q.trim.running || q.liveFrom >= sequence }); err != nil {
			return err
		}
	}
	return nil
}

// trimAll makes the journal empty, for a close in order.
func (q *commitJournal) trimAll(j *job) error {
	s := q.shard
	q.pace.hurry = true
	for q.used() > 0 && s.err == nil {
		// Together: while one is waited for the other must not begin again. What waits for a
		// frame goes first: it would need another round.
		err := j.until(func() bool {
			q.flushNow()
			return !q.trim.running && s.queue.queued() == 0 && q.first == nil || s.err != nil || s.short != nil
		})
		if err != nil {
			return err
		}
		if s.short != nil {
			return s.short // what is not in the journal goes to the segments
		}
		if q.used() == 0 || s.err != nil {
			break
		}
		q.trim.running = true
		err = q.runTrim(j, q.head)
		q.trim.running = false
		if err != nil {
			return err
		}
	}
	return nil
}

// allowance says what write-back may write of a log.
type allowance uint8

const (
	backNone allowance = iota
	backFull           // full blocks
	backAll            // up to logBack.due, the block that is not full too
)

// logBack is what write-back keeps of a log.
type logBack struct {
	allowed allowance
	due     int64 // offset up to which its bytes must reach the segments
}

// writeBack writes to the segments what the journal has made durable, in large pieces
// and no faster than needed: a flush is of the whole device, so whatever else the
// device has to do makes commits slower (rule 14).
type writeBack struct {
	queue   logList // have journaled bytes to write back; oldest first
	due     logList // those that a trim waits for
	waiting logList // may write, and found the allowance used up

	inFlight  int64 // bytes of write-back being written
	allowance int64 // bytes that may be written now
	at        time.Duration
	timer     timer

	now        plan.Pace // as of the last turn, and what follows from it
	limits     scheduler.WriteBack
	pieceBytes int64 // of a log gather before they are written back, as of the last frame
	hurry      bool  // the shard closes

	frameAt   time.Duration // when the last frame was submitted
	idleTurns int           // since then

	rate      int64 // bytes/s that enter the journal
	rateAt    time.Duration
	rateBytes int64
}

// rateWindow is the time over which the journal's rate is measured.
const rateWindow = 50 * time.Millisecond

// expire only makes the shard turn.
func (p *writeBack) expire(*shard) {}

// add queues a log that has got an entry.
func (p *writeBack) add(l *Log) { p.queue.push(l) }

// forget takes a log out of the queue once its segments have everything. While the journal is nearly empty, nothing else would.
func (p *writeBack) forget(l *Log) { p.queue.remove(l) }

// idle says that nothing waits to be written back now.
func (p *writeBack) idle() bool { return p.due.count+p.waiting.count == 0 }

// demand makes everything of l below offset due.
func (p *writeBack) demand(l *Log, offset int64) {
	l.back.due = max(l.back.due, offset)
	if l.back.due > l.completed.offset {
		p.due.push(l)
	}
}

// writeBack lets logs write, as the pace allows.
func (s *shard) writeBack() {
	q := &s.journal
	p := &q.pace
	if p.queue.count+p.due.count+p.waiting.count == 0 || s.err != nil {
		return
	}
	p.idleTurns++
	now := &p.now
	*now = plan.Pace{Ring: q.ring(), JournalRate: p.measure(s), Trimming: p.due.count+p.waiting.count > 0, Hurry: p.hurry}
	now.KeepUp = p.pieceBytes >= plan.PieceBytes // waiting would not make the writes larger
	p.refill(s)
	p.serve(s, &p.waiting, func(*Log) {})
	p.serve(s, &p.due, func(l *Log) { l.back.allowed = backAll })
	if p.due.count == 0 {
		p.serve(s, &p.queue, func(l *Log) {
			if l.back.allowed == backNone && l.journaled.total-l.writes.submitted.total >= p.pieceBytes && !l.defersCheckpoint() {
				l.back.allowed = backFull
			}
		})
	}
	if p.due.count+p.waiting.count > 0 && p.allowance <= 0 {
		wait := time.Duration(float64(-p.allowance+p.pieceBytes) / float64(max(p.limits.Rate, 1)) * float64(time.Second))
		s.timers.set(&p.timer, s.now+max(wait, 200*time.Microsecond), p)
	}
}

// measure returns how fast bytes enter the journal.
func (p *writeBack) measure(s *shard) int64 {
	if dt := s.now - p.rateAt; dt >= rateWindow {
		bytes := s.counters.frameBytes.Load()
		rate := int64(float64(bytes-p.rateBytes) / dt.Seconds())
		p.rate = (p.rate + rate) / 2
		p.rateAt, p.rateBytes = s.now, bytes
	}
	return p.rate
}

// refill adds what the time since the last call allows.
func (p *writeBack) refill(s *shard) {
	p.limits = s.queue.policy.WriteBack(p.now)
	p.allowance += int64(float64(p.limits.Rate) * (s.now - p.at).Seconds())
	p.allowance = min(p.allowance, p.limits.Burst)
	p.at = s.now
}

// Beside no commit for this long, or for so many turns where the clock stands still,
// what a trim waits for is written back one write at a time whatever the allowance is.
const (
	quietTime  = 2 * time.Millisecond
	quietTurns = 64
)

// quiet says whether there is nobody whom a write would slow down. Between two commits
// of one producer there is: the next one is about to come.
func (p *writeBack) quiet(s *shard) bool {
	q := &s.journal
	return q.writing == 0 && !q.flushing && (s.now-p.frameAt >= quietTime || p.idleTurns >= quietTurns)
}

// spent says whether nothing more may be written now.
func (p *writeBack) spent(s *shard) bool {
	withinPace := p.allowance > 0 && p.inFlight < p.limits.InFlight
	disturbsNobody := p.inFlight == 0 && p.now.Trimming && p.quiet(s)
	return !withinPace && !disturbsNobody || !s.queue.admits(s, fromWriteBack)
}

// serve takes logs from a list, oldest first, while something may be written.
func (p *writeBack) serve(s *shard, list *logList, admit func(l *Log)) {
	for range list.count { // a log may add itself again, for the next call
		if p.spent(s) {
			return
		}
		l := list.pop()
		admit(l)
		if l.usable() == nil && l.back.allowed != backNone {
			l.submitWrites()
		}
	}
}

// allow reports whether the log may write back a piece now. Otherwise it is called again when it may.
func (p *writeBack) allow(l *Log) bool {
	if !p.spent(l.shard) {
		return true
	}
	p.waiting.push(l)
	return false
}

func (p *writeBack) spend(bytes int64) {
	p.allowance = max(p.allowance-bytes, -p.limits.Burst)
	p.inFlight += bytes
}
