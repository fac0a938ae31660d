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
