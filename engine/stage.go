package engine

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/journal"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
)

// Staging acknowledges the appends of relaxed logs from a shared file mapping.
//
// Invariants:
//
//   - It is only a shortcut: a batch that is not staged is acknowledged when the device has it.
//   - A staged frame is reused only after all of its batches are written to the journal or the segments.

// A batch is not staged:
//
//   - while the ring is full or, with few busy logs, a quarter of its size is unacknowledged, because the device is
//     then the bottleneck; light logs need only room;
//   - while writes wait for the device, if flush.ms is below a second or an fsync is due; with a long write queue, under any flush.ms;
//   - for a new log, until the journal or a checkpoint names it;
//   - at the first append after a minute without any (a second on a saturated device), and while page faults are slow.
//     A page that is written back between two prefaults can still fault on the shard, and a garbage collection then
//     waits for it;
//   - after an I/O error on the file, or once a poisoned log blocks the ring, until the disk is reopened.
//
// The ring uses 4 MiB of the file, or all 16 MiB while many logs are busy. The kernel writes that part back twice a
// minute and at each syncfs, so rounds of few files use fdatasync while batches are staged.

// stage lets relaxed logs acknowledge without waiting for the device. New batches are copied, as journal frames,
// into a ring in a shared file mapping, where they survive the process. They then take the usual way to the journal or
// the segments, in larger pieces, and a frame is free when all of its batches have been written there.
//
// Staging is only a shortcut: a batch that is not staged is acknowledged when the device has it.
type stage struct {
	shard *shard
	file  stageFile
	ring  plan.Stage

	frames deque[stagedFrame] // between ring.Tail and ring.Head
	freed  uint64             // frames before those

	builder journal.Builder
	added   []stagedRun // of the frame being built

	delayed  logList // their writes wait for more batches
	released int64   // position up to which no batch is delayed
	timer    timer
}

type stagedFrame struct {
	at      time.Duration
	end     int64 // position in the ring
	entries int   // that the device does not have yet
}

// stagedRun is the batches of a log from an offset to its end.
type stagedRun struct {
	log  *Log
	from int64
}

// logStage is a log's state in the stage.
type logStage struct {
	seen     mark  // batches below have been staged or passed over
	from, to int64 // the last contiguous run of staged batches
	written  int64 // everything below is staged or on the device
	entries  deque[entryMark]
	due      int64 // batches below are not delayed any longer
	period   int   // the last one of stageDemand that counted the log
}

// EnableStaging lets relaxed logs acknowledge from the page cache. After a crash, releases that do not know
// the staging file would lose records, so the caller must first make sure that they refuse the directory.
func (e *Engine) EnableStaging() { e.staging.Store(true) }

// take stages the new batches of the relaxed logs among logs.
func (g *stage) take(logs *logList) {
	wanted := false
	for l := range logs.all {
		known := !l.writes.unrecorded || l.entries.count > 0 // otherwise replay would take a missing directory for a deleted log
		if l.config.relaxed() && known && !l.queueDelaysFlush() && l.usable() == nil && l.staged.seen.total < l.next.total {
			wanted = true
			g.file.demand.add(l, l.next.total-l.staged.seen.total)
		} else {
			l.staged.seen = l.next
		}
	}
	if !wanted {
		return
	}
	if g.file.ready(g.shard) {
		g.addFrame(logs)
	}
	for l := range logs.all {
		l.staged.seen = l.next
	}
}

func (g *stage) addFrame(logs *logList) {
	s := g.shard
	if g.ring.Bytes != g.file.ringBytes && g.frames.count == 0 {
		g.ring, g.released = plan.Stage{Bytes: g.file.ringBytes}, 0
	}
	position, room := g.ring.Next(g.backlog())
	if room == 0 && passOverHeavy(logs) {
		position, room = g.ring.Next(0)
	}
	if room == 0 || g.ring.Bytes != g.file.ringBytes { // only an empty ring can be resized
		g.release(g.ring.Head)
		return
	}
	room = min(room, plan.StageBytes(s.journal.size)) // bounds the time of one copy
	began := s.options.Monotonic()
	bytes := g.build(g.file.memory[segment.RingHeadBytes+position%g.ring.Bytes:][:room], logs)
	g.file.noteCopy(s.options.Monotonic() - began)
	if bytes > 0 {
		g.commit(position + bytes)
	}
	clear(g.added)
	g.added = g.added[:0]
}

// passOverHeavy leaves only the batches of light logs to be staged, and reports whether there are any.
func passOverHeavy(logs *logList) (left bool) {
	for l := range logs.all {
		if !l.light(0) {
			l.staged.seen = l.next
		}
		left = left || l.staged.seen.total < l.next.total
	}
	return left
}

// large reports whether many busy logs need the whole staging file.
func (g *stage) large() bool { return g.shard.now < g.file.largeUntil }

// backlog returns the unacknowledged bytes that count against staging. With many busy logs they never stop it: the small
// writes of unstaged batches would keep the device saturated.
func (g *stage) backlog() int64 {
	if g.large() {
		return min(g.shard.unanswered, plan.FrameBytesMax)
	}
	return g.shard.unanswered
}

// build copies what fits of logs into a frame and returns its size, or 0.
func (g *stage) build(memory []byte, logs *logList) (bytes int64) {
	defer g.file.catchFault(g.shard, debug.SetPanicOnFault(true))
	clear(memory[:journal.HeaderBytes]) // a kill must not leave an older header in front of these batches
	g.builder.Begin(memory)
	for l := range logs.all {
		from := l.staged.seen
		if size := l.next.total - from.total; size == 0 || size > int64(g.builder.Room()) {
			continue
		}
		g.builder.Entry(journal.Entry{
			LogID: l.id, Gen: l.gen, PreviousEnd: from.offset, FirstOffset: from.offset, LastOffset: l.next.offset - 1, Epoch: l.lastEpoch(),
		})
		l.copyFrom(from, &g.builder)
		g.added = append(g.added, stagedRun{l, from.offset})
	}
	if len(g.added) == 0 {
		return 0
	}
	q := &g.shard.journal
	return int64(len(g.builder.Finish(journal.Header{Store: q.store, Run: q.run, Sequence: g.nextSequence()})))
}

func (g *stage) nextSequence() uint64 { return g.freed + uint64(g.frames.count) + 1 }

// commit counts the batches of a complete frame as written.
func (g *stage) commit(end int64) {
	sequence := g.nextSequence()
	g.frames.push(stagedFrame{end: end, at: g.shard.now, entries: len(g.added)})
	g.ring.Head = end
	for _, run := range g.added {
		l := run.log
		if l.staged.to != run.from {
			l.staged.from = run.from
		}
		l.staged.to = l.next.offset
		l.staged.entries.push(entryMark{end: l.next.offset, sequence: sequence})
		g.shard.counters.stagedAppends.Add(l.next.batches - l.staged.seen.batches)
		l.advance()
	}
	if g.ring.Head-max(g.released, g.ring.Tail) > g.ring.Bytes/2 {
		g.release(g.ring.Head - g.ring.Bytes/8)
	}
}

// withStaged frees the staged batches below written, which the device has, and returns where the staged ones end.
// A run counts only if it starts where the log is complete.
func (l *Log) withStaged(written int64) int64 {
	x := &l.staged
	if x.entries.count > 0 {
		if x.from <= max(written, x.written) || l.shard.faults.countStagedGap.on() {
			x.written = x.to
		}
		l.unstage(written)
	}
	return max(written, x.written)
}

func (g *stage) frame(sequence uint64) *stagedFrame { return g.frames.at(int(sequence - g.freed - 1)) }

// stagedSince returns when the log's oldest staged batch was acknowledged, or the current time if there is none.
func (l *Log) stagedSince() time.Duration {
	if l.staged.entries.count == 0 {
		return l.shard.now
	}
	return l.shard.stage.frame(l.staged.entries.front().sequence).at
}

// unstage frees the log's entries that end at or below offset.
func (l *Log) unstage(offset int64) {
	g, entries := &l.shard.stage, &l.staged.entries
	if l.shard.faults.freeStagedEarly.on() {
		offset = l.next.offset
	}
	for entries.count > 0 && entries.front().end <= offset {
		g.frame(entries.pop().sequence).entries--
	}
	for g.frames.count > 0 && g.frames.front().entries == 0 {
		g.ring.Tail = g.frames.pop().end
		g.freed++
	}
}

// mayDelay reports whether nobody waits for the log's writes: its batches are staged, and no fsync is due.
func (l *Log) mayDelay() bool {
	x := &l.staged
	if x.entries.count == 0 || x.written < l.next.offset || !l.config.relaxed() || l.shard.closing {
		return false
	}
	return !l.flushIsNear() && l.settleTo <= l.flushed.offset && l.back.allowed == backNone
}

// flushIsNear reports whether flush.ms or flush.messages leaves no time to delay an acknowledged batch.
func (l *Log) flushIsNear() bool {
	return !scheduler.Delayable(l.config.FlushMillis) || l.next.offset-l.durable >= l.config.FlushMessages
}

// queueDelaysFlush reports whether the write queue could keep a staged batch beyond flush.ms or flush.messages.
func (l *Log) queueDelaysFlush() bool {
	s := l.shard
	backlogged := scheduler.Backlogged(s.queue.longestWait(s))
	return (s.saturated() || s.queue.backlog(s) > 0) && l.flushIsNear() || backlogged && l.config.FlushMillis > 0
}

// delaysWrites says whether the log gathers more batches before it writes. Each write costs the shard more than a
// staged request does, and only large ones can bypass the journal.
func (l *Log) delaysWrites() bool {
	if !l.mayDelay() {
		return false
	}
	x, g := &l.staged, &l.shard.stage
	sent := max(l.journaled.offset, l.writes.boundary.offset)
	if !l.in(listDelayed) && max(sent, x.due) < l.next.offset {
		if g.delayed.count == 0 {
			l.shard.timers.set(&g.timer, l.shard.now+g.file.demand.delay(), g)
		}
		g.delayed.push(l)
	}
	if min(l.pending(), l.unsubmitted()) >= plan.PieceBytes {
		x.due = max(x.due, sent+1)
	}
	return x.due <= sent && l.path != scheduler.Writing
}

// expire sends the delayed logs to the device.
func (g *stage) expire(*shard) { g.release(g.ring.Head) }

// release sends the batches that were staged up to a position to the device. Their logs add all later full blocks.
func (g *stage) release(position int64) {
	g.shard.timers.clear(&g.timer)
	g.released = position
	for g.delayed.count > 0 {
		l := g.delayed.pop()
		x := &l.staged
		for i := x.entries.count - 1; i >= 0; i-- {
			if e := x.entries.at(i); g.frame(e.sequence).end <= position {
				x.due = max(x.due, e.end)
				break
			}
		}
		l.wantWrites()
	}
}

// A write to the mapping faults after the kernel has written the page back, and the fault can wait for write-back
// throttling or the file system's journal. So a worker thread takes these faults every prefaultInterval, and the shard
// stages only while that succeeds promptly.
const (
	prefaultInterval = time.Second
	prefaultLate     = 50 * time.Millisecond
	// stageStall is a copy so slow that it may have waited for a fault. Staging pauses until the next prefault.
	stageStall = 20 * time.Millisecond
	// stageIdle is how long the mapping is kept ready without relaxed appends, and how long a failure is remembered.
	stageIdle = time.Minute
	// stageLarge is how long the whole file stays in use after the load that needed it.
	stageLarge = 5 * time.Second
)

// stageFile is the mapping of shard-N.stage. It is created at the first relaxed append.
type stageFile struct {
	memory     []byte
	mapping    disk.Operation // has the memory until the job that maps it continues
	inode      uint64
	ringBytes  int64         // the part of memory that is in use, and prefaulted
	largeUntil time.Duration // all of it is
	demand     stageDemand
	headed     bool // the head block is written
	readyUntil time.Duration
	wantedAt   time.Duration
	retryAt    time.Duration
	disabled   bool // until restart
	keeping    bool // the job runs
	inFlight   bool // it waits for the disk
}

// stageDemand counts relaxed appends from one prefault to the next.
type stageDemand struct {
	period    int
	now, last scheduler.Relaxed
}

func (d *stageDemand) delay() time.Duration { return max(d.now.Delay(), d.last.Delay()) }

func (d *stageDemand) add(l *Log, bytes int64) {
	d.now.Bytes += bytes
	if l.staged.period != d.period {
		l.staged.period = d.period
		d.now.Logs++
	}
}

// nextRingBytes returns how much of the file to use. The kernel writes that part back twice a minute, for nothing.
func (f *stageFile) nextRingBytes(s *shard) int64 {
	small := plan.StageBytes(s.journal.size)
	if f.demand.now.Outgrows(small) {
		f.largeUntil = s.now + stageLarge
	}
	if f.demand = (stageDemand{period: f.demand.period + 1, last: f.demand.now}); s.now < f.largeUntil {
		return scheduler.StageFileBytes(s.journal.size)
	}
	return small
}

// ready says whether the shard may write to memory now, and keeps it ready for later.
func (f *stageFile) ready(s *shard) bool {
	if f.disabled || s.closing || !s.journal.enabled() || !s.engine.staging.Load() {
		return false
	}
	f.wantedAt = s.now
	if !f.keeping && s.now >= f.retryAt && (f.memory != nil || !s.scarce()) {
		f.keeping = true
		s.start("prefault the staging file", f.keep)
	}
	return s.now < f.readyUntil
}

func (f *stageFile) noteCopy(took time.Duration) {
	if took >= stageStall {
		f.readyUntil = 0
	}
}

// wanted reports whether to keep the mapping ready. That costs a write of it after each syncfs, which a saturated device cannot spare.
func (f *stageFile) wanted(s *shard) bool {
	idle := s.since(f.wantedAt)
	return idle < prefaultInterval || idle < stageIdle && !s.saturated()
}

func (f *stageFile) keep(j *job) {
	s := j.shard
	var err error
	for err == nil && !s.closing && !f.disabled && f.wanted(s) {
		f.inFlight = true
		err = f.prepare(j)
		f.inFlight = false
		if err == nil {
			f.readyUntil = s.now + prefaultInterval + prefaultLate
			err = j.sleep(prefaultInterval)
		}
	}
	f.keeping = false
	if err != nil && !isClosed(err) {
		f.retryAt = s.now + stageIdle
		f.fail(s, err, !isShortage(err))
	}
}

func (f *stageFile) prepare(j *job) error {
	s := j.shard
	ring := segment.Ring{Store: s.journal.store, Bytes: scheduler.StageFileBytes(s.journal.size)}
	if f.memory == nil {
		op := &f.mapping
		*op = disk.Operation{Kind: disk.Map, Path: segment.StageName(s.slot), Length: segment.RingHeadBytes + ring.Bytes}
		if err := s.space.take(j, op.Length); err != nil {
			return err
		}
		err := j.do(op)
		if s.space.give(op.Length); err != nil {
			return err
		}
		f.memory, f.inode = op.Buffer, op.Inode
		op.Buffer = nil
	}
	bytes := f.nextRingBytes(s)
	if err := j.do(&disk.Operation{Kind: disk.Prefault, Buffer: f.memory[:segment.RingHeadBytes+bytes]}); err != nil {
		return err
	}
	if f.ringBytes = bytes; f.headed {
		return nil
	}
	defer f.catchFault(s, debug.SetPanicOnFault(true))
	f.headed = copy(f.memory, ring.Encode()) > 0
	return nil
}

// catchFault is deferred around writes to the mapping, which raise SIGBUS after an I/O error or if the file is truncated.
func (f *stageFile) catchFault(s *shard, panicOnFault bool) {
	debug.SetPanicOnFault(panicOnFault)
	switch failure := recover().(type) {
	case nil:
	case interface{ Addr() uintptr }:
		f.fail(s, errStageFault, true)
	default:
		panic(failure)
	}
}

var errStageFault = errors.New("the file was truncated or its device failed")

func (f *stageFile) fail(s *shard, cause error, lasting bool) {
	f.readyUntil, f.disabled = 0, lasting
	s.logger.Warn("cannot use the staging file: topics with flush.messages above 1 wait for device writes",
		"file", segment.StageName(s.slot), "error", cause)
}

// close ends the mapping, and removes the file unless it has the only copy of a batch. REQUIRES: the shard is closing.
func (g *stage) close(j *job) error {
	f := &g.file
	if err := j.until(func() bool { return !f.inFlight }); err != nil || f.memory == nil {
		return err
	}
	err := j.do(&disk.Operation{Kind: disk.Unmap, Buffer: f.memory})
	if f.memory = nil; err == nil && g.frames.count == 0 {
		err = j.simple(disk.Unlink, segment.StageName(g.shard.slot))
	}
	if isClosed(err) {
		return err
	}
	return nil // the next startup removes the file
}

// unmap ends the mapping without a job, and keeps the file for recovery. REQUIRES: d has nothing in flight.
func (f *stageFile) unmap(d disk.Disk) {
	if f.mapping.Buffer != nil {
		f.memory = f.mapping.Buffer
	}
	if f.memory == nil {
		return
	}
	d.Submit(&disk.Operation{Kind: disk.Unmap, Buffer: f.memory})
	f.memory = nil
	for err := error(nil); err == nil && d.InFlight() > 0; {
		_, err = d.Wait(nil, -1)
	}
}

// takeStaged adds the batches in a shard's staging file to the replay. The file is never fsynced, so any frame may be
// missing, torn or outdated: intact entries can only extend a log, and the others can only become salvage.
func (m *journalReplay) takeStaged(j *job, shard int) error {
	r := m.ringOf(shard)
	r.checkpoint.From, r.checkpoint.FromPosition = 0, 0
	for _, other := range m.rings {
		if r.mute() {
			r.checkpoint.Store = other.checkpoint.Store
		}
	}
	file, size, err := j.open(segment.StageName(shard), disk.ReadOnly)
	if err == nil {
		err = r.readFrames(j, file, size)
		if closeErr := j.close(file); err == nil {
			err = closeErr
		}
	}
	if err != nil {
		return fmt.Errorf("engine: read the staging file %s: %w", segment.StageName(shard), err)
	}
	// Only a restored backup has a checkpoint that is older than its staging file.
	count := len(r.frames)
	r.frames = slices.DeleteFunc(r.frames, func(f journal.Frame) bool { return r.known && f.Run > r.checkpoint.Run })
	if len(r.frames) < count {
		m.shard.logger.Warn("ignoring a staging file that is newer than the checkpoint", "file", segment.StageName(shard))
		r.rescued, r.headerless = nil, nil
	}
	for i := range r.frames {
		f := &r.frames[i]
		for k := range f.Len() {
			e, data, whole := f.At(k)
			if !m.mayExist(e.LogID) || m.shard.faults.ignoreStaged.on() {
				continue
			}
			g := m.of(e.LogID)
			if !whole {
				g.tail.addIntact(f, k)
				continue
			}
			g.entries = append(g.entries, replayEntry{Entry: e, data: data, whole: true, staged: true})
			if !slices.Contains(m.boot.rings, shard) { // staging needs a journal, so a gap before the entry was in that
				g.doubt = &segment.CorruptError{File: segment.JournalName(shard), Reason: "the file is missing, and the log lacks the batches before its staged ones"}
			}
		}
	}
	m.takeCorrupt(r.rescued, r.headerless)
	return nil
}

// mayExist is false for a log whose deletion is complete. Its entries can outlive it in a staging file.
func (m *journalReplay) mayExist(id LogID) bool {
	_, known := m.shard.checkpointer.find(id)
	return known || m.byID[id] != nil || slices.Contains(m.boot.logs, id)
}
