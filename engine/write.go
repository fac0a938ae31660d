package engine

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"ringlog/buffer"
	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
)

// This file writes the tail of a log to its segments.
//
// Invariants:
//
//   - Writes are submitted in order of position, complete in any order, and count in order.
//   - No write passes the segment's limit before a checkpoint with a higher one is durable.
//   - While a write of the last, partial block is in flight, no other write of the log starts.
//   - Each write counts a holdWrite and pins its segment.

// logWrites turns the bytes of one log's tail into writes and keeps track of
// what has completed. Writes are submitted in order of position, complete in
// any order, and count in order: completed rises over an unbroken run only (rule 2).
//
//	position   completed      submitted         next
//	  ────────────┼───────────────┼───────────────┼──▶
//	   written    │   in flight   │    gathers    │
type logWrites struct {
	ends      deque[mark] // ends of the batches between submitted and next; of those in one block the last
	submitted mark        // behind the last byte submitted; offset is not used
	boundary  mark        // the last batch end at or below submitted
	chunk     *chunk
	first     *write // in flight, oldest first
	last      *write
	open      *write // last, while submitWrites adds pieces to it
	tailBlock bool   // a write of the block that is not full is in flight: nothing else starts
	limited   bool   // the next one waits for a checkpoint with a higher limit

	// unrecorded: the log is new and no checkpoint lists it. Writes that bypass the journal wait
	// for one, so that a lost directory is never mistaken for a log that was not created yet.
	unrecorded bool

	unopened error        // the shortage that keeps a write from opening its segment, or nil
	epochs   epochVersion // what the shard's durable checkpoint has
}

// write is one write in flight.
type write struct {
	op       disk.Operation
	log      *Log
	segment  *segmentFile
	memory   []*buffer.Buffer    // of the chunks that it is written from
	parts    [][]byte            // op.Buffer and op.More
	bytes    int64               // of parts
	measured scheduler.Operation // has no bytes until it is issued
	source   source
	private  []byte // the copy of a tail block; nil otherwise
	boundary mark   // the last batch end at or below its end
	done     bool
	short    int   // times in a row that it moved less than a block
	back     int64 // bytes that count as write-back
	next     *write
}

// push adds the end of a batch. A write ends at a block or at the end of all data, so of the
// batches that end in one block only the last can be the last one in a write.
func (w *logWrites) push(end mark) {
	if n := w.ends.count; n > 0 {
		if last := w.ends.at(n - 1); last.segment == end.segment && plan.RoundUp(last.position) == plan.RoundUp(end.position) {
			*last = end
			return
		}
	}
	w.ends.push(end)
}

// wantWrites queues the log to be checked for writes at the end of the turn.
func (l *Log) wantWrites() { l.shard.writable.push(l) }

// writeLogs submits what the queued logs may write.
func (s *shard) writeLogs() {
	if s.writable.count == 0 {
		return
	}
	s.stage.take(&s.writable)
	for range s.writable.count { // route may add logs, for the next call
		l := s.writable.pop()
		if !l.delaysWrites() {
			l.route()
		}
	}
}

// mayWrite says what of a log may be written to its segments now: full blocks
// whatever they make, and the block that is not full. ok is false for nothing at all.
func (l *Log) mayWrite(idle bool) (full, tail, ok bool) {
	switch {
	case l.path.Direct() && l.mayDelay():
		return true, l.staged.due > l.writes.boundary.offset, true // a partial block would be written again
	case !l.shard.journal.enabled(), l.path.Direct() && l.config.relaxed():
		idle = idle || l.path == scheduler.Writing
		return idle, idle, true // a relaxed log does not wait for a flush to go on
	case l.path.Direct():
		return true, true, l.path == scheduler.Writing
	case l.back.allowed == backAll:
		return true, true, true
	}
	return true, false, l.back.allowed == backFull
}

// logWritesMax bounds the writes that one log has in flight.
const logWritesMax = 32

// submitWrites starts as many writes as are worth it now.
func (l *Log) submitWrites() {
	w := &l.writes
	w.limited = false
	idle := !l.held(holdWrite)
	light := !l.backs() && l.light(0)
	granted := int64(0) // what is left of the last admission
	defer l.issueOpen()
	for l.usable() == nil && w.chunk != nil && l.holds[holdWrite] < logWritesMax && (!w.tailBlock || l.shard.faults.overlapTailBlock.on()) {
		full, tail, ok := l.mayWrite(idle)
		if !ok {
			return
		}
		c := w.chunk
		if w.submitted.segment != c.segment {
			w.submitted = mark{segment: c.segment, total: w.submitted.total}
		}
		end, last := c.dataEnd, true
		if c.next != nil && c.next.segment == c.segment {
			end, last = c.next.start, false
		}
		from := plan.RoundDown(w.submitted.position)
		if w.submitted.position >= c.dataEnd || from >= end {
			if c.next == nil {
				l.submittedAll()
				return
			}
			w.chunk = c.next
			continue
		}
		piece := plan.Piece{From: from, Bytes: end - from, Sealed: c.next != nil || c.segment != l.active, Last: last, Idle: full, Tail: tail, Begun: w.submitted.position > from}
		bytes, tailBlock := piece.Next()
		if bytes == 0 {
			l.submittedAll()
			return
		}
		if from+bytes > c.segment.limit && !l.shard.faults.ignoreLimit.on() || w.unrecorded && l.entries.count == 0 || l.awaitsEpochCheckpoint() {
			w.limited = true
			l.shard.checkpointer.wantCheckpoint(l.shard)
			return
		}
		if endsWrite := tailBlock && w.open != nil; granted <= 0 && !endsWrite {
			if granted = plan.PieceBytes; !l.admitsPiece(light) {
				return
			}
		}
		bytes = min(bytes, max(granted, plan.BlockBytes))
		granted -= bytes
		l.addPiece(c, from, bytes, tailBlock)
		w.open.measured.Light, w.open.source = light, l.shard.queue.admitted
		if piece.Begun && !c.segment.overwrites() { // see plan.Piece.Next
			l.issueOpen()
		}
		if tailBlock || l.back.allowed == backAll && w.boundary.offset >= l.back.due {
			l.submittedAll()
		}
	}
}

// admitsPiece reports whether the log may write plan.PieceBytes more now. Otherwise it is queued for the window.
func (l *Log) admitsPiece(light bool) bool {
	if l.issueOpen(); l.backs() {
		return l.shard.journal.pace.allow(l)
	}
	return light || l.shard.queue.admitsDirect(l)
}

// backs says whether what the log writes is write-back.
func (l *Log) backs() bool { return l.shard.journal.enabled() && !l.path.Direct() }

// submittedAll takes that everything is submitted that may be written now.
func (l *Log) submittedAll() {
	l.path = l.path.Submitted()
	if l.back.allowed == backFull || l.writes.boundary.offset >= l.back.due {
		l.back.allowed = backNone
	}
}

// overwrites reports whether the file's blocks were written before, so that new writes change no file system metadata.
func (f *segmentFile) overwrites() bool { return f.recycled || f.log.shard.options.Prewrite }

// writePartsMax bounds the buffers of one write.
const writePartsMax = 64

// openWrite returns the write that takes the next piece: the open one if it has room, otherwise a new one.
func (l *Log) openWrite(f *segmentFile, from int64) *write {
	q := &l.writes
	if w := q.open; w != nil && w.segment == f && w.private == nil && len(w.parts) < writePartsMax {
		return w
	}
	l.issueOpen()
	w := l.shard.commit.newWrite()
	w.log, w.segment = l, f
	w.op = disk.Operation{Kind: disk.Write, Offset: from, Owner: w}
	if q.last == nil {
		q.first = w
	} else {
		q.last.next = w
	}
	q.last, q.open = w, w
	l.hold(holdWrite)
	f.pin()
	return w
}

func (l *Log) issueOpen() {
	if w := l.writes.open; w != nil {
		l.writes.open = nil
		w.op.Buffer, w.op.More = w.parts[0], w.parts[1:]
		l.shard.counters.writes.Add(1)
		l.shard.counters.writeBytes.Add(w.bytes)
		l.shard.counters.backBytes.Add(w.back)
		l.issue(w)
	}
}

// addPiece adds [from, from+bytes) of chunk c to the log's writes.
func (l *Log) addPiece(c *chunk, from, bytes int64, tail bool) {
	s := l.shard
	w := l.openWrite(c.segment, from)
	end := min(from+bytes, c.dataEnd)
	for q := &l.writes.ends; q.count > 0 && q.front().segment == c.segment && q.front().position <= end; {
		l.writes.boundary = q.pop()
	}
	l.writes.submitted = mark{segment: c.segment, position: end, total: l.writes.boundary.total + end}
	if b := l.writes.boundary; b.segment == c.segment {
		l.writes.submitted.total -= b.position
	}
	if l.backs() {
		w.back += bytes
		s.journal.pace.spend(bytes)
	} else {
		s.commit.unflushed += bytes
	}
	w.boundary = l.writes.boundary
	w.bytes += bytes
	if tail {
		w.private = s.commit.takeBlock()
		n := copy(w.private, c.at(from, end))
		clear(w.private[n:])
		w.parts = append(w.parts, w.private)
		l.writes.tailBlock = true
	} else {
		w.memory = append(w.memory, c.buffer.Retain())
		w.parts = append(w.parts, c.at(from, from+bytes))
	}
}

// wrote takes a write that the disk has finished.
func (l *Log) wrote(w *write) {
	s := l.shard
	if w.op.Err == nil && w.op.Done < w.op.Bytes() && !s.faults.countShortWrites.on() {
		if l.rewrite(w) {
			return
		}
	}
	if w.op.Err == nil {
		w.op.Err = w.segment.findChange()
	}
	err := w.op.Err
	w.done = true
	w.segment.unpin()
	if w.private != nil {
		l.writes.tailBlock = false
	}
	if err == nil {
		w.segment.writesDone++
		w.segment.writtenTo = max(w.segment.writtenTo, w.op.Offset+int64(w.op.Done))
	}
	s.journal.pace.inFlight -= w.back
	if w.measured.Bytes > 0 {
		s.queue.completed(s, w.measured, w.back == 0)
	}
	s.commit.releaseMemory(w)
	if s.faults.releaseOutOfOrder.on() && err == nil && w.boundary.offset > l.completed.offset {
		l.completed = w.boundary
	}
	l.popWrites(err)
	if err != nil {
		l.fail(err)
	}
	if l.failed != nil {
		l.tail.settle(l)
		return
	}
	s.commit.want(l) // before advance forgets when the batches were staged
	l.advance()
	if l.config.relaxed() || s.journal.enabled() {
		l.tail.cleaned(l)
	}
	l.leaveDirect()
	l.wantWrites()
}

// rewrite submits what a short write left, and returns false when that makes
// no progress; w.op.Err then says so.
func (l *Log) rewrite(w *write) bool {
	done := w.op.Done &^ (disk.BlockBytes - 1)
	if done > 0 {
		w.short = 0
	} else if w.short++; w.short > shortWritesMax {
		w.op.Err = fmt.Errorf("engine: write of %s at %d: %w", w.segment.path(), w.op.Offset, io.ErrShortWrite)
		return false
	}
	w.op.Offset += int64(done)
	for done >= len(w.op.Buffer) {
		done -= len(w.op.Buffer)
		w.op.Buffer, w.op.More = w.op.More[0], w.op.More[1:]
	}
	w.op.Buffer = w.op.Buffer[done:]
	l.shard.counters.shortWrites.Add(1)
	l.shard.submit(&w.op)
	return true
}

// popWrites takes the finished writes off the front of the run. After a failure
// they no longer count.
func (l *Log) popWrites(failed error) {
	q := &l.writes
	for q.first != nil && q.first.done {
		w := q.first
		q.first = w.next
		if q.first == nil {
			q.last = nil
		}
		l.release(holdWrite)
		if failed == nil && w.op.Err == nil && l.failed == nil && w.boundary.offset > l.completed.offset {
			l.completed = w.boundary
			l.noteDirty()
		}
		l.shard.commit.freeWrite(w)
	}
}

const (
	// openRetry is how often a write that found no file descriptor tries again.
	openRetry = 100 * time.Millisecond
	// closingOpenTimeout is for how long after the start of shutdown it does so.
	closingOpenTimeout = 5 * time.Second
)

// issue hands a write to the disk, after opening its segment if that is closed. The write counts as in flight
// meanwhile, so pacing, truncation and shutdown treat the open as part of it.
func (l *Log) issue(w *write) {
	s := l.shard
	if f := w.segment; f.isOpen {
		s.files.touch(f)
		w.op.File = f.file
		w.measured.Bytes = w.bytes
		s.queue.submitted(s, &w.measured, w.source)
		s.submit(&w.op)
		return
	}
	s.start("reopen "+l.label, func(j *job) {
		switch err := l.openForWrite(j, w.segment); {
		case j.abandoned:
		case err == nil:
			l.issue(w)
		default:
			w.op.Err = err
			l.wrote(w)
		}
	})
}

// openForWrite opens f, which a write has pinned. It waits for the end of a descriptor shortage unless the log
// closes or shutdown times out. Acknowledged batches stay in the journal or the staging file either way.
//
// Meanwhile the shard rejects appends to this log and to closed segments, and all appends once the journal is full. If
// the shutdown times out, Close returns an error. Any other failure to open the segment is a failed write.
func (l *Log) openForWrite(j *job, f *segmentFile) error {
	s := l.shard
	if err := s.files.writers.acquire(j, firstStepsMax); err != nil {
		return err
	}
	defer s.files.writers.release(s)
	counted := false
	defer func() {
		if counted {
			s.files.shortWriters--
		}
	}()
	for {
		err := s.files.openPinned(j, f)
		if !isShortage(err) || l.usable() != nil || s.closing && s.since(s.closingAt) >= closingOpenTimeout {
			if l.writes.unopened != nil {
				l.writes.unopened = nil
				s.checkpointer.wantCheckpoint(s) // ends s.short
			}
			return cmp.Or(err, l.failed)
		}
		if !counted {
			counted = true
			s.files.shortWriters++
		}
		l.reportShortage(err)
		l.writes.unopened, s.files.shortage = err, err
		s.shortOf(err)
		if err := j.sleep(openRetry); err != nil {
			return err
		}
	}
}

// descriptorShortage returns why a new batch could not reach its segment, or nil. Writers keep their slots while they
// retry, so their shortage also applies to closed segments that have not been tried.
func (l *Log) descriptorShortage() error {
	if c := &l.shard.files; c.shortWriters > 0 && !l.active.isOpen {
		return c.shortage
	}
	return l.writes.unopened
}

// failIfShortened poisons the log if f, just opened with size bytes, has lost data and may get more writes. They would
// follow a hole, and a trim would then drop their journal entries. Lost preallocated space does not count.
//
// The entries are spilled instead. This check does not detect an outdated copy that is long enough.
func (l *Log) failIfShortened(f *segmentFile, size int64) {
	written := min(f.writtenTo, f.Bytes, f.prepared)
	if size < written && l.shard.holds(l) && (f == l.active || l.completed.offset < f.NextOffset) {
		l.fail(&segment.CorruptError{File: f.path(), Offset: size, Reason: fmt.Sprintf("truncated or replaced after %d bytes were written", written)})
	}
}

// openPinned opens f within the descriptor limit. If the process runs out before that, the shard gives up some of its
// own: they may all wait for the trim that needs f. Failures to close other files do not concern f.
func (c *fileCache) openPinned(j *job, f *segmentFile) error {
	if !f.isOpen {
		_ = c.makeRoom(j)
	}
	err := c.open(j, f)
	if isShortage(err) {
		_ = c.reduceBelow(j, c.descriptors())
		err = c.open(j, f)
	}
	if f.isOpen {
		return nil
	}
	return err
}
