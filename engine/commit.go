package engine

import (
	"cmp"
	"fmt"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
)

// blocksStep is how many blocks are allocated at a time. There are at most two for
// each log: its tail block in flight, and the one that it keeps while it is quiet.
const blocksStep = 64

// commit makes bytes that were written to segments durable. (journal.go makes appends durable without that.) One round
// fsyncs all logs that wait, while writes go on, and what completes meanwhile is the next round. Rounds run back to back,
// except that timers delay them for flush.ms and on a saturated device (scheduler.Shard.SyncDelay).
//
// There are at most two rounds at a time: the front one, for logs whose appends
// wait, and the back one, of a trim of the journal or of files that are to be closed.
type commit struct {
	front round
	back  round
	logs  logList     // have completed batches that a front round is to flush
	syncs []*syncWait // jobs that wait for the next front round

	backLock jobLock // held by the job that uses back

	unflushed int64 // direct bytes submitted since the last front round began

	idleWrites *write   // for reuse
	blocks     [][]byte // of 4 KiB, for reuse
}

// round is one flush of several files, as one operation a file or as one for all.
// It captures, when it is submitted, how far each log has completed; when all of it
// has returned, that much is durable and not a byte more (rule 2).
type round struct {
	ops       []disk.Operation // in use: as many as pending was at first
	way       plan.Way
	pending   int // operations in flight
	startedAt time.Duration
	took      time.Duration // the last time
	captured  []capture
	files     []flushing  // pinned; of EachFile the i-th is flushed by the i-th operation
	syncing   []*syncWait // jobs that it serves
	job       *job        // that waits for it, or nil
	err       error       // of a round that a job waits for
}

// capture is what one flush makes durable of one log.
type capture struct {
	log *Log
	to  mark
}

// flushing is a file in a round, and how many of its writes had completed.
type flushing struct {
	file   *segmentFile
	writes uint64
}

// unflushed says whether a write has completed that no finished flush covers.
func (f *segmentFile) unflushed() bool { return f.writesDone > f.writesFlushed }

// logLazy is what a relaxed log needs to be flushed in time.
type logLazy struct {
	log    *Log
	since  time.Duration // when the oldest unflushed batch was staged or completed
	wanted bool          // flush it whatever flush.messages says
	timer  timer
}

func (z *logLazy) expire(*shard) { z.wanted = true }

// want notes that a log may have something for a front round.
func (c *commit) want(l *Log) {
	if l.in(listUnflushed) || l.completed.offset <= l.flushed.offset || !l.flushesItself() {
		return
	}
	l.lazy.since = l.stagedSince()
	c.logs.push(l)
	l.flushInTime()
}

// flushInTime sets the clock for flush.ms.
func (l *Log) flushInTime() {
	if l.config.relaxed() && l.config.FlushMillis > 0 && l.lazy.timer.index == 0 {
		l.lazy.log = l
		l.shard.timers.set(&l.lazy.timer, l.lazy.since+time.Duration(l.config.FlushMillis)*time.Millisecond, &l.lazy)
	}
}

// flushesItself says whether the log's written bytes are flushed for its own sake:
// what the journal has made durable can wait for the next trim.
func (l *Log) flushesItself() bool {
	return !l.shard.journal.enabled() || l.path.Direct() || l.settleTo > l.flushed.offset
}

// writingGroup reports whether the log's fsync waits for the rest of its direct writes.
func (l *Log) writingGroup() bool {
	writes := l.held(holdWrite) && l.unflushedBytes() < scheduler.OverlapBytes
	begins := l.awaitsWindow() && l.unflushedBytes() <= plan.PieceBytes // with more, it may have to wait for all other writers
	return l.path.Direct() && !l.config.relaxed() && (writes || begins)
}

// relaxedFlushBytes is how much a shard writes between background fsyncs of its busy relaxed
// logs. Otherwise one fsync drains a full device cache, and all writes wait for it.
const relaxedFlushBytes = 4 << 20

// drainDeviceCache asks for the background fsync of the logs with the most unflushed bytes. It takes few enough to avoid
// syncfs. Any fsync commits the metadata of all written files, so the interval grows with their number.
func (c *commit) drainDeviceCache() {
	const bytesPerLog, intervalMax = 1 << 20, 64 << 20
	if c.unflushed < min(max(relaxedFlushBytes, int64(c.logs.count)*bytesPerLog), intervalMax) {
		return
	}
	c.unflushed = 0
	for range plan.FilesFlushMax {
		var largest *Log
		bytes := int64(plan.PieceBytes)
		for l := range c.logs.all {
			if l.config.relaxed() && !l.lazy.wanted && l.unflushedBytes() >= bytes {
				largest, bytes = l, l.unflushedBytes()
			}
		}
		if largest == nil {
			return
		}
		largest.lazy.wanted = true
	}
}

func (l *Log) unflushedBytes() int64 { return l.completed.total - l.flushed.total }

// prefersJournal reports whether a direct log's writes have become small or rare. It needs an fsync to return to the journal.
func (l *Log) prefersJournal() bool {
	writes := int64(l.active.writesDone - l.active.writesFlushed)
	return l.path.Direct() && scheduler.Trickles(l.unflushedBytes(), writes, l.shard.since(l.lazy.since))
}

// wantsFlush says whether a log's completed batches should be durable now.
func (l *Log) wantsFlush() bool {
	if l.usable() != nil || !l.flushesItself() {
		return false
	}
	if l.writingGroup() {
		return false
	}
	if !l.config.relaxed() || l.settleTo > l.flushed.offset {
		return l.completed.offset > l.flushed.offset
	}
	return plan.Lazy{
		Records:       l.completed.offset - l.flushed.offset,
		FlushMessages: l.config.FlushMessages,
		AgeMillis:     l.shard.since(l.lazy.since).Milliseconds(),
		FlushMillis:   l.config.FlushMillis,
		Wanted:        l.lazy.wanted || l.prefersJournal(),
	}.Due()
}

// startFlush submits the next front round if one is wanted and none is in flight.
func (s *shard) startFlush() {
	c := &s.commit
	r := &c.front
	if r.pending > 0 || c.logs.count+len(c.syncs) == 0 || s.err != nil {
		return
	}
	c.drainDeviceCache()
	choice := plan.Flush{FilesMax: s.options.FilesFlushMax, Logs: len(c.syncs), Files: len(c.syncs)}
	for l := range c.logs.all {
		if l.wantsFlush() {
			choice.Logs++
			choice.Files += l.unflushedFiles()
		}
	}
	r.way = choice.Choose()
	if r.way == plan.None || s.queue.delaysFlush(s, choice.Files) {
		return
	}
	r.syncing, c.syncs = c.syncs, r.syncing[:0]
	for _, w := range r.syncing {
		r.add(w.file)
	}
	for l := range c.logs.all {
		// With one operation for everything, relaxed ones too: it costs them nothing.
		if r.way == plan.Everything || l.wantsFlush() {
			r.capture(l)
		}
	}
	c.unflushed = 0
	s.submitRound(r)
}

// unflushedFiles counts the files of l with completed writes that no flush covers.
func (l *Log) unflushedFiles() int {
	n := 0
	for i := len(l.segments) - 1; i >= 0 && l.segments[i].BaseOffset >= l.flushed.segment.BaseOffset; i-- {
		if l.segments[i].unflushed() {
			n++
		}
	}
	return n
}

// capture notes what the round that is about to be submitted covers of l. Files that
// another round is flushing are flushed again: which of them ends first is open.
func (r *round) capture(l *Log) {
	if l.usable() != nil || l.completed.offset <= l.flushed.offset {
		return
	}
	before := len(r.files)
	for i := len(l.segments) - 1; i >= 0 && l.segments[i].BaseOffset >= l.flushed.segment.BaseOffset; i-- {
		if f := l.segments[i]; f.unflushed() {
			r.add(f)
		}
	}
	if len(r.files) == before {
		return
	}
	r.captured = append(r.captured, capture{log: l, to: l.completed})
	l.lazy.wanted = l.lazy.wanted && l.completed.offset < l.active.BaseOffset // a roll needs the whole segment
	l.lazy.since = l.stagedSince()
}

// add pins f for the time of the round.
func (r *round) add(f *segmentFile) {
	f.pin()
	f.log.hold(holdRound)
	r.files = append(r.files, flushing{file: f, writes: f.writesDone})
}

// submitRound submits the operations of a round that has its files.
func (s *shard) submitRound(r *round) {
	r.startedAt, r.err = s.now, nil
	s.counters.flushes.Add(1)
	if r.way == plan.Everything && !s.faults.flushOneFile.on() && !s.syncsEachFile(r) {
		r.take(1)
		r.ops[0] = disk.Operation{Kind: disk.SyncFilesystem, File: s.anyFile(r), Owner: r}
		s.submit(&r.ops[0])
		return
	}
	n := len(r.files)
	if r.way == plan.Everything && s.faults.flushOneFile.on() {
		n = min(n, 1) // the rule that is broken for a test
	}
	if n == 0 {
		r.take(1)
		r.ops[0] = disk.Operation{Kind: disk.Flush, File: s.anyFile(r), Owner: r}
		s.submit(&r.ops[0])
		return
	}
	r.take(n)
	for i := range n {
		r.ops[i] = disk.Operation{Kind: disk.Flush, File: r.files[i].file.file, Owner: r}
		s.submit(&r.ops[i])
	}
}

// syncsEachFile reports whether a round over all logs avoids syncfs. Shutdown does not: it
// relies on syncfs for side files. While logs are staged, syncfs would write the staging file too.
// On a saturated device, it would spend operations on writing metadata in place.
func (s *shard) syncsEachFile(r *round) bool {
	avoid := (r == &s.commit.back || s.stage.frames.count > 0 || s.saturated()) && !s.closing
	return s.options.SyncEachFile || avoid && max(len(r.files), 1) <= s.queue.policy.SyncFilesMax(s.options.TrimFilesMax)
}

// take makes room for n operations, which are pending from now on.
func (r *round) take(n int) {
	r.pending = n
	if cap(r.ops) < n {
		r.ops = make([]disk.Operation, n)
	}
	r.ops = r.ops[:n]
}

// anyFile is a file that was written, for the flush behind a syncfs (rule 14).
func (s *shard) anyFile(r *round) disk.File {
	if len(r.files) > 0 {
		return r.files[0].file.file
	}
	return s.journal.file
}

// returned takes one operation of the round; the last one ends it.
func (r *round) returned(s *shard) {
	if r.pending--; r.pending > 0 {
		return
	}
	r.took = s.since(r.startedAt)
	s.counters.flushNanos.Add(int64(r.took))
	s.counters.flushTimes.count(r.took)
	err := r.outcome(s)
	for i := range r.files {
		f := &r.files[i]
		f.file.log.release(holdRound)
		f.file.unpin()
		if !f.file.overwrites() {
			s.queue.policy.Synced()
		}
		if err == nil {
			f.file.writesFlushed = max(f.file.writesFlushed, f.writes)
		}
		if f.file.lru == &s.files.unsynced {
			s.files.touch(f.file)
		}
		*f = flushing{}
	}
	r.files = r.files[:0]
	for i, w := range r.syncing {
		w.done = true
		s.wakeJob(w.job)
		r.syncing[i] = nil
	}
	r.syncing = r.syncing[:0]
	for i := range r.captured {
		k := &r.captured[i]
		if s.faults.flushCoversInFlight.on() && k.log.writes.boundary.offset > k.to.offset {
			k.to = k.log.writes.boundary
		}
		k.log.flushedTo(k.to) // of a log that has failed: nothing
		*k = capture{}
	}
	r.captured = r.captured[:0]
	s.commit.keepWanting(s)
	s.tail.released = true
	if r.job != nil {
		r.err = err
		s.wakeJob(r.job)
		r.job = nil
	}
}

// keepWanting drops the logs that have nothing left to flush.
func (c *commit) keepWanting(s *shard) {
	for l := range c.logs.all {
		if l.completed.offset > l.flushed.offset && l.usable() == nil && l.flushesItself() {
			l.flushInTime() // what came during the flush has nobody else who asks
			continue
		}
		c.logs.remove(l)
		s.timers.clear(&l.lazy.timer)
	}
}

// outcome returns the round's error, after failing what it concerns: nobody
// knows what of a failed flush reached the device, and asking again would be told
// that all is well (rule 13). A flush of everything names no file, so it poisons
// every log.
func (r *round) outcome(s *shard) error {
	var first error
	for i := range r.ops {
		op := &r.ops[i]
		if op.Err == nil {
			continue
		}
		if first == nil {
			first = op.Err
		}
		for k, w := range r.syncing {
			if k == i || r.way == plan.Everything {
				w.err = op.Err
			}
		}
		switch {
		case s.faults.retryFailedFlush.on():
		case r.way == plan.Everything:
			s.poison(op.Err)
		case i < len(r.files):
			if l := r.files[i].file.log; !l.opening() {
				l.fail(op.Err)
			}
		}
	}
	for i := range r.ops {
		r.ops[i] = disk.Operation{}
	}
	if first != nil && s.faults.retryFailedFlush.on() {
		r.captured = r.captured[:0]
	}
	return first
}

// syncEverything makes all that has completed durable, in the back round. Until shutdown it skips direct logs that
// have no journal entries.
func (s *shard) syncEverything(j *job) error {
	return s.runBackRound(j, func(r *round) bool {
		for l := range s.logs.all {
			if !l.path.Direct() || l.entries.count > 0 || s.closing {
				r.capture(l)
			}
		}
		return true
	})
}

// runBackRound waits until the back round is free, lets fill add files, and runs the round if fill returns true.
func (s *shard) runBackRound(j *job, fill func(*round) bool) error {
	if err := s.commit.backLock.lock(j); err != nil {
		return err
	}
	defer s.commit.backLock.unlock(s)
	r := &s.commit.back
	if s.err != nil || !fill(r) {
		return s.err
	}
	r.way, r.job = plan.Everything, j
	s.submitRound(r)
	for r.job != nil {
		if err := j.suspend(); err != nil {
			return err
		}
	}
	return cmp.Or(r.err, j.overtaken())
}

// syncWait is a job that waits for a flush of its file.
type syncWait struct {
	job  *job
	file *segmentFile
	done bool
	err  error
}

// syncAll makes everything that f holds durable. Jobs that ask at the same time share
// one flush: ten thousand logs are recovered with a few of them.
func (s *shard) syncAll(j *job, f *segmentFile) error {
	w := &syncWait{job: j, file: f}
	s.commit.syncs = append(s.commit.syncs, w)
	f.pin()
	defer f.unpin()
	for !w.done {
		if s.err != nil {
			return fmt.Errorf("%w: %w", ErrPoisoned, s.err)
		}
		if err := j.suspend(); err != nil {
			return err
		}
	}
	return cmp.Or(w.err, j.overtaken())
}

// flushedTo takes that everything below to is durable in the segments.
func (l *Log) flushedTo(to mark) {
	if l.usable() != nil || to.offset <= l.flushed.offset {
		return
	}
	l.flushed = to
	l.dropEntries()
	l.leaveDirect()
	l.tail.cleaned(l)
	l.advance()
	l.flushMoved()
}

// newWrite returns a write to fill in.
func (c *commit) newWrite() *write {
	w := c.idleWrites
	if w == nil {
		w = new(write)
	} else {
		c.idleWrites = w.next
	}
	w.next = nil
	return w
}

func (c *commit) freeWrite(w *write) {
	*w = write{next: c.idleWrites, memory: w.memory, parts: w.parts}
	c.idleWrites = w
}

// releaseMemory gives back what w was written from.
func (c *commit) releaseMemory(w *write) {
	for _, b := range w.memory {
		b.Release()
	}
	clear(w.memory)
	clear(w.parts)
	w.memory, w.parts = w.memory[:0], w.parts[:0]
	if w.private != nil {
		c.blocks = append(c.blocks, w.private)
		w.private = nil
	}
	w.op.Buffer, w.op.More = nil, nil
}

// takeBlock returns a block of memory; what it holds is arbitrary.
func (c *commit) takeBlock() []byte {
	if len(c.blocks) == 0 {
		slab := disk.AlignedBytes(blocksStep * plan.BlockBytes)
		for i := 0; i < len(slab); i += plan.BlockBytes {
			c.blocks = append(c.blocks, slab[i:i+plan.BlockBytes:i+plan.BlockBytes])
		}
	}
	block := c.blocks[len(c.blocks)-1]
	c.blocks = c.blocks[:len(c.blocks)-1]
	return block
}
