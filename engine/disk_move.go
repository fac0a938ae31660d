package engine

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

// A disk move copies a log to another disk while the log is in use.
//
// Invariants:
//
//   - At most one directory has the log's own name, and it has every acknowledged record.
//   - The switch happens only at rest (Log.atRest). Requests wait meanwhile, in order, and a pause that takes too long is given up.
//   - If it is unknown whether a rename has happened, the log is poisoned.

// A log moves to another disk in a job on its shard. It keeps its *Log, its replica and its waiting requests.
//
//	copy      target: LOGID.TOKEN.future, in rounds while the log runs
//	pause     requests wait; the rest and log.meta are copied and synced
//	commit    source: LOGID ─▶ LOGID.TOKEN.moved
//	promote   target: LOGID.TOKEN.future ─▶ LOGID; the log resumes on the target's shard
//	discard   source: LOGID.TOKEN.moved ─▶ LOGID.TOKEN.stale ─▶ removed
//
// Each rename is durable before the next step, so at most one directory is named LOGID, and it has every
// acknowledged record. Startup promotes a future directory only if it finds the moved one with the same token.

// movesMax is how many logs are copied at a time.
const movesMax = 4

var (
	errMoveCanceled = errors.New("engine: the move was canceled")
	errMoveStalled  = errors.New("engine: a disk does not respond")
)

// DiskMove describes a move that is queued or running.
type DiskMove struct {
	Log *Log
	// From and To are indexes of disks.
	From, To int
	// CopiedBytes is the size of the copy, and OffsetLag how far it ends below the log.
	CopiedBytes, OffsetLag int64
}

// MoveCounters sums up the moves between disks since startup.
type MoveCounters struct {
	Active, Completed, Failed, CopiedBytes int64
	// LastPause is how long requests waited for the last completed move.
	LastPause time.Duration
}

// mover schedules the moves between disks. It is shared by all shards.
type mover struct {
	throttle moveThrottle
	copied   atomic.Int64
	// resolving is held by the one reopened disk that may decide interrupted moves.
	resolving atomic.Bool

	mu       sync.Mutex
	wanted   map[LogID]*dirMove // the latest request for each log
	queue    []*dirMove         // may hold canceled moves
	running  []*dirMove
	tokens   uint64
	counters MoveCounters
	// unresolved has the directories of logs whose move was interrupted and cannot be decided.
	unresolved map[LogID][]leftover
}

// MoveToDisk queues the move of an open log to the disk with that index, in place of any earlier move of it. Naming the
// log's own disk therefore cancels. It does not block. The outcome is logged and counted; a failed move leaves the log
// where it was. The engine does not resume a move that a restart or an offline disk has ended.
func (e *Engine) MoveToDisk(id LogID, index int) error {
	if index < 0 || index >= len(e.volumes) {
		return fmt.Errorf("engine: there is no disk %d", index)
	}
	l, ok := e.registry.get(id)
	if !ok {
		return fmt.Errorf("%w: %s", ErrUnknownLog, id)
	}
	to := e.volumes[index]
	if err := errors.Join(l.DiskErr(), to.err()); err != nil {
		return err
	}
	q := &e.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	if earlier := q.wanted[id]; earlier != nil {
		if earlier.to == to && earlier.log == l { // the log is another one after its disk was reopened
			return nil
		}
		earlier.canceled.Store(true)
		delete(q.wanted, id)
		e.sendToLog(l, message{})
	}
	// A canceled move may have committed already. The log then has to come back.
	if l.Disk() == index && !q.moves(l) {
		return nil
	}
	if q.wanted == nil {
		q.wanted = make(map[LogID]*dirMove)
	}
	if len(q.queue) > 2*len(q.wanted) {
		q.queue = slices.DeleteFunc(q.queue, func(m *dirMove) bool { return m.canceled.Load() })
	}
	m := &dirMove{log: l, to: to}
	q.wanted[id], q.queue = m, append(q.queue, m)
	e.startMoves()
	return nil
}

// moves reports whether a move of l is running. REQUIRES: mu.
func (q *mover) moves(l *Log) bool {
	return slices.ContainsFunc(q.running, func(m *dirMove) bool { return m.log == l })
}

// startMoves starts queued moves while there is room. REQUIRES: mover.mu.
func (e *Engine) startMoves() {
	q := &e.mover
	for i := 0; i < len(q.queue) && len(q.running) < movesMax; {
		m := q.queue[i]
		if !m.canceled.Load() && q.moves(m.log) {
			i++
			continue
		}
		q.queue = slices.Delete(q.queue, i, i+1)
		if m.canceled.Load() {
			continue
		}
		random := e.options.NewStore()
		q.tokens++
		m.startedOn = m.log.Disk()
		m.name.LogID, m.name.Token = m.log.id, binary.BigEndian.Uint64(random[:])+q.tokens
		c := &call{run: m.run, ended: make(chan struct{}), done: func(err error) { e.moveEnded(m, err) }}
		if e.sendToLog(m.log, message{call: c}) {
			q.running = append(q.running, m)
		} else {
			delete(q.wanted, m.log.id)
		}
	}
}

// moveEnded runs on the shard where the move began.
func (e *Engine) moveEnded(m *dirMove, err error) {
	logger, target := e.options.Logger, m.to.options.Directory
	q := &e.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case m.from == nil && err == nil: // it was there already
	case err == nil:
		q.counters.Completed++
		q.counters.LastPause = m.pauseTook
		logger.Info("log moved to another disk", "log", m.log.label, "from", m.from.options.Directory, "to", target,
			"bytes", m.copiedBytes.Load(), "pause", m.pauseTook)
	case errors.Is(err, errMoveCanceled) || isClosed(err) || errors.Is(err, ErrUnknownLog):
		logger.Info("move to another disk canceled", "log", m.log.label, "to", target, "reason", err)
	default:
		q.counters.Failed++
		logger.Error("cannot move a log to another disk", "log", m.log.label, "to", target, "error", err)
	}
	q.running = slices.DeleteFunc(q.running, func(other *dirMove) bool { return other == m })
	if q.wanted[m.log.id] == m {
		delete(q.wanted, m.log.id)
	}
	e.startMoves()
}

// DiskMoves lists the running moves, then the queued ones. A move leaves the list after Log.Disk has changed.
func (e *Engine) DiskMoves() (moves []DiskMove) {
	q := &e.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, m := range slices.Concat(q.running, q.queue) {
		if from := m.log.Disk(); !m.canceled.Load() && from != m.to.index {
			f := m.log.Frontiers()
			moves = append(moves, DiskMove{
				Log: m.log, From: from, To: m.to.index,
				CopiedBytes: m.copiedBytes.Load(), OffsetLag: max(f.Next-max(f.Start, m.copiedOffset.Load()), 0),
			})
		}
	}
	return moves
}

// MoveCounters returns the counters of moves between disks.
func (e *Engine) MoveCounters() MoveCounters {
	q := &e.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	counters := q.counters
	counters.Active, counters.CopiedBytes = int64(len(q.wanted)), q.copied.Load()
	return counters
}

const (
	// moveStall is how long a move waits for one step on either disk, for each moveChunkBytes of its buffers.
	moveStall = 30 * time.Second
	// A log is paused when pauseBytes are left to copy, or pauseBytesMax and the rounds no longer gain much.
	pauseBytes    = 1 << 20
	pauseBytesMax = 32 << 20
	// A pause that has not reached the commit after pauseLimit is given up. Each retry allows twice as long.
	pauseLimit    = time.Second
	pauseLimitMax = 8 * time.Second
	pauseTries    = 4
	// A pause takes up to so many round trips of each disk. One that is given up has delayed requests for nothing.
	// slowPauseLimitMax stays below the clients' request timeout.
	pauseSourceTrips  = 30
	pauseTargetTrips  = 60
	slowPauseLimitMax = 20 * time.Second
)

// dirMove is one move of a log to another disk.
type dirMove struct {
	log                       *Log
	to                        *volume
	startedOn                 int // index of the log's disk when the move left the queue; under mover.mu
	name                      segment.MoveName
	canceled, aborted         atomic.Bool
	copiedBytes, copiedOffset atomic.Int64

	// The rest belongs to the source shard.
	from           *volume
	source, target moveEnd
	copies         map[string]*fileCopy // by file name
	buffers        [2][]byte
	writing        *call          // uses buffers[1]
	unverified     []writtenChunk // of the target's open file
	flushing       bool
	recorded       bool // Options.RecordDisk has been called
	fallsBehind    bool // a round has not gained on the appends; on the target, they earn the copy no share
	recheck        bool // a file has failed its check in this round, and is copied again before any pause

	held       *moving // the requests that wait, while the log is paused
	detached   bool    // the paused log is at rest, and its shard has let go of it
	committing *volume // the disk whose rename is awaited; the move can no longer be canceled
	keepCopy   bool    // the target's directory is the log, or may become it
	timer      timer   // ends the pause
	pauseTook  time.Duration
}

// moveEnd is one of the two disks. A move reaches each through jobs on its shard, so a disk that hangs never blocks
// the move itself. lock and file belong to these jobs.
type moveEnd struct {
	shard *shard
	lock  jobLock
	file  disk.File    // 0 if none is open
	depth atomic.Int64 // the scheduler's TransferDepth after the last step
	trip  atomic.Int64 // and its TransferTrip
}

func (x *moveEnd) closeFile(j *job) error {
	file := x.file
	if x.file = 0; file == 0 {
		return nil
	}
	return j.close(file)
}

// run is the job.
func (m *dirMove) run(j *job) error {
	j.countAs(stages.DiskMove)
	s, l := j.shard, m.log
	if err := j.awaitArrival(l.id); err != nil {
		return err
	}
	if err := s.mayMove(l); err != nil || s.volume == m.to {
		return err
	}
	m.from, m.source.shard = s.volume, s
	if err := m.obstacle(); err != nil {
		return err
	}
	slot, _ := s.engine.place(m.to, l.id)
	m.target.shard = m.to.shards[slot]
	err := m.copyAndSwitch(j)
	m.begin(&m.source, m.source.closeFile)
	if err != nil {
		m.abort()
	}
	if err != nil && m.recorded && !m.keepCopy {
		_ = m.recordDisk(j, m.from) // otherwise the log waits for both disks at the next startup
	}
	return err
}

// recordDisk calls Options.RecordDisk.
func (m *dirMove) recordDisk(j *job, to *volume) error {
	record := j.shard.engine.options.RecordDisk
	if m.recorded = record != nil; !m.recorded {
		return nil
	}
	return j.offload(func() error { return record(m.log.id, m.from.index, to.index) })
}

func (m *dirMove) copyAndSwitch(j *job) error {
	if err := m.prepareTarget(j); err != nil {
		return err
	}
	pauses, copied := 0, int64(0)
	for {
		before, copiedBefore := m.remaining(), m.copiedBytes.Load()
		m.recheck = false
		if !m.flushing {
			m.startFlush()
		}
		// A slow disk takes seconds for the flush. After a long round, there is enough to copy meanwhile.
		overlaps := copied > pauseBytes && m.source.depth.Load() > 0
		err := m.await(j, moveStall, func() bool { return overlaps || !m.flushing })
		if err == nil {
			m.log.copying = true
			err = m.copyRound(j)
			m.log.copying = false
		}
		if err != nil && !errors.Is(err, errCopyOutdated) {
			return err
		}
		left := m.remaining()
		copied = m.copiedBytes.Load() - copiedBefore
		gained := left < before-before/8
		m.fallsBehind = m.fallsBehind || !gained
		if m.recheck || left > pauseBytesMax || left > pauseBytes && gained {
			continue
		}
		if !m.recorded {
			if err := cmp.Or(m.recordDisk(j, m.to), m.obstacle()); err != nil {
				return err
			}
		}
		limit := m.pauseLimit(pauses)
		if switched, err := m.trySwitch(j, limit); switched || err != nil {
			return err
		}
		pauses++
		if pauses == pauseTries {
			return fmt.Errorf("engine: the copy cannot be completed in a pause of %v: the disks are too slow or too busy", limit)
		}
		if err := m.on(j, &m.target, m.reopenCopy); err != nil {
			return err
		}
	}
}

func (m *dirMove) hasSlowDisk() bool { return m.source.depth.Load() > 0 || m.target.depth.Load() > 0 }

// pauseLimit returns how long a pause may take after so many that were given up.
func (m *dirMove) pauseLimit(failed int) time.Duration {
	expected := time.Duration(max(pauseSourceTrips*m.source.trip.Load(), pauseTargetTrips*m.target.trip.Load()))
	limitMax := min(max(2*expected, pauseLimitMax), slowPauseLimitMax)
	return min(max(expected, pauseLimit)<<failed, limitMax)
}

// prepareTarget creates the future directory and enters the log in the target's checkpoint, as Engine.announce does.
// The entry also replaces any from an earlier stay on that disk.
func (m *dirMove) prepareTarget(j *job) error {
	entry, _ := m.log.checkpointEntry()
	bytes := m.remaining()
	return m.on(j, &m.target, func(j *job) error {
		s := j.shard
		err := j.simple(disk.MakeDirectory, m.name.In(segment.MoveFuture).String())
		if err == nil {
			err = j.simple(disk.SyncDirectory, ".")
		}
		if err == nil {
			err = s.space.take(j, bytes)
		}
		if err != nil {
			return err
		}
		s.space.give(bytes)
		return m.enter(j, entry)
	})
}

// enter makes the log's entry in the target's checkpoint durable. After an abort the entry may belong to a later move.
func (m *dirMove) enter(j *job, entry segment.CheckpointLog) error {
	if m.aborted.Load() {
		return errMoveCanceled
	}
	entry.Limit = noLimit
	j.shard.checkpointer.put(entry)
	return j.shard.checkpointer.checkpointNow(j)
}

// startFlush has the log write what it has to its segments, and sets flushing until then.
func (m *dirMove) startFlush() {
	l := m.log
	m.flushing = true
	l.hold(holdJob)
	l.shard.start("flush "+l.label, func(j *job) {
		_ = l.waitFlushed(j, l.next.offset) // a failure becomes an obstacle
		l.release(holdJob)
		m.flushing = false
	})
}

// abort removes the copy, unless it may be needed.
func (m *dirMove) abort() {
	m.to.placement.forget(m.log.id)
	if m.keepCopy {
		return
	}
	m.aborted.Store(true)
	m.target.shard.post(func(j *job) error { // not behind a stalled step, which the next move may overtake
		j.shard.checkpointer.forget(m.log.id)
		return nil
	})
	m.begin(&m.target, func(j *job) error {
		_ = m.target.closeFile(j) // the file is about to be removed
		return j.shard.discard(j, m.name.In(segment.MoveFuture).String(), m.name)
	})
}

// obstacle returns why the move cannot go on, or nil.
func (m *dirMove) obstacle() error {
	s := m.source.shard
	if m.committing != nil {
		return m.committing.err()
	}
	switch err := cmp.Or(m.from.err(), m.to.err()); {
	case err != nil:
		return err
	case m.canceled.Load():
		return errMoveCanceled
	case s.closing:
		return ErrClosed
	case s.err != nil:
		return fmt.Errorf("%w: %w", ErrPoisoned, s.err)
	case m.held == nil && (!s.owns(m.log) || m.log.shard != s):
		return errMoved
	}
	return m.log.usable()
}

// await waits for condition. It returns an obstacle as soon as there is one, and errMoveStalled after limit.
func (m *dirMove) await(j *job, limit time.Duration, condition func() bool) (err error) {
	s := j.shard
	clock := sleeper{job: j}
	s.timers.set(&clock.timer, s.now+limit, &clock)
	defer s.timers.clear(&clock.timer)
	waitErr := j.until(func() bool {
		if err = m.obstacle(); err != nil || condition() {
			return true
		}
		if clock.fired {
			err = errMoveStalled
		}
		return clock.fired
	})
	s.inbox.send(message{}) // until resumes jobs after the turn's other work, so what follows needs another turn
	return cmp.Or(waitErr, err)
}

// post runs f as a job on s without waiting for it. It is safe for use by any goroutine.
func (s *shard) post(f func(j *job) error) {
	s.inbox.send(message{call: &call{run: f, ended: make(chan struct{})}})
}

// begin starts f on one of the disks, after the earlier steps there.
func (m *dirMove) begin(x *moveEnd, f func(j *job) error) *call {
	source, class := m.source.shard, scheduler.Background
	if appendsWait := m.held != nil; appendsWait || m.fallsBehind && x == &m.target {
		class = scheduler.Foreground
	}
	c := &call{ended: make(chan struct{}), done: func(error) { source.inbox.send(message{}) }, run: func(j *job) error {
		if err := x.lock.lock(j); err != nil {
			return err
		}
		defer x.lock.unlock(j.shard)
		began := j.shard.now
		j.class, j.urgent = class, func() bool { return j.shard.since(began) > moveStall/4 }
		err := f(j)
		x.depth.Store(j.shard.queue.policy.TransferDepth(class))
		x.trip.Store(int64(j.shard.queue.policy.TransferTrip()))
		return err
	}}
	if !x.shard.inbox.send(message{call: c}) {
		c.finish(ErrClosed)
	}
	return c
}

// join waits for a step. After an error the step may still be running.
func (m *dirMove) join(j *job, c *call) error {
	chunks := max(len(m.buffers[0]), len(m.buffers[1]), moveChunkBytes) / moveChunkBytes // the disk may have slowed since they grew
	if err := m.await(j, time.Duration(chunks)*moveStall, c.hasEnded); err != nil {
		return err
	}
	return c.err
}

// on runs f on one of the disks and waits for it.
func (m *dirMove) on(j *job, x *moveEnd, f func(j *job) error) error { return m.join(j, m.begin(x, f)) }

func (c *call) hasEnded() bool {
	select {
	case <-c.ended:
		return true
	default:
		return false
	}
}

// checksumFrom is the position in a batch where its checksum begins to cover it.
const checksumFrom = 21

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// batchCheck verifies the checksums, offsets and leader epochs of consecutive batches that arrive in pieces of any size.
type batchCheck struct {
	next   int64           // offset after the last verified batch
	epochs []segment.Epoch // of the log, or nil
	header [record.HeaderBytes]byte
	seen   int // bytes of the current batch
	sum    uint32
}

// add takes the next bytes and reports whether all batches that are complete so far are intact.
func (c *batchCheck) add(data []byte) bool {
	header := record.Batch(c.header[:])
	for len(data) > 0 {
		if c.seen < len(header) {
			n := copy(header[c.seen:], data)
			if c.seen, data = c.seen+n, data[n:]; c.seen < len(header) {
				break
			}
			epoch := epochAt(c.epochs, c.next+1)
			if header.BaseOffset() != c.next || header.SizeBytes() < len(header) || header.Magic() != record.Magic || epoch >= 0 && epoch != header.LeaderEpoch() {
				return false
			}
			c.sum = crc32.Checksum(header[checksumFrom:], castagnoli)
		}
		n := min(header.SizeBytes()-c.seen, len(data))
		c.sum = crc32.Update(c.sum, castagnoli, data[:n])
		if c.seen, data = c.seen+n, data[n:]; c.seen == header.SizeBytes() {
			if c.sum != header.CRC() {
				return false
			}
			c.next, c.seen = header.LastOffset()+1, 0
		}
	}
	return true
}

func (c *batchCheck) atBoundary() bool { return c.seen == 0 }

// errCopyOutdated ends a round because a file changed under it.
var errCopyOutdated = errors.New("engine: a file changed while it was copied")

// fileVersion identifies the content of one of a log's files. A segment only grows while its version stays the same,
// and any other file is unchanged, or replaced by an equivalent snapshot. Preallocated space and spare files are not copied.
type fileVersion struct {
	name     string
	segment  *segmentFile // nil for a snapshot
	records  bool         // the segment itself, not an index
	revision uint64       // segmentFile.revision; of a snapshot, the log's generation
	saved    int64        // of the index of an unsealed segment: 1 + the offset of the last save
	patches  uint64       // of a snapshot: logSide.patches
}

// fileCopy is the state of a file on the target.
type fileCopy struct {
	fileVersion
	view    view // when the round began; the reads run in other jobs, so they are within none
	created bool
	done    int64  // bytes copied
	partial []byte // of the block in which they end
	check   batchCheck
	// damaged says that the source failed the check once. Corruption on the disk is copied as it is, but a read that
	// goes wrong must not replace good data, so each chunk is then read twice.
	damaged bool
	corrupt bool // it failed the check again, and has been reported
}

// fileVersions lists the files that make up the log, except log.meta. Some side files may not exist.
func (l *Log) fileVersions() (files []fileVersion) {
	for _, f := range l.segments {
		if !f.named {
			break
		}
		files = append(files, fileVersion{name: f.name, segment: f, records: true, revision: f.revision})
		for _, suffix := range [...]string{segment.IndexSuffix, segment.TimeIndexSuffix} {
			index := fileVersion{name: f.Name(suffix), segment: f, revision: f.revision}
			if !f.Sealed {
				index.saved = l.side.saved.offset + 1
			}
			files = append(files, index)
		}
	}
	for _, offset := range l.side.snapshots {
		files = append(files, fileVersion{name: segment.FileName(offset, segment.SnapshotSuffix), revision: l.gen, patches: l.side.patches})
	}
	return files
}

// remaining returns the bytes of the log that the target lacks.
func (m *dirMove) remaining() (bytes int64) {
	for _, f := range m.log.segments {
		bytes += f.Bytes
		if c := m.copies[f.name]; c != nil && c.segment == f && c.revision == f.revision {
			bytes -= c.done
		}
	}
	return bytes
}

// copyRound brings the target up to what the segments hold now. The files are synced, their directory is not.
func (m *dirMove) copyRound(j *job) error {
	l := m.log
	if err := m.await(j, moveStall, func() bool { return !l.truncating() }); err != nil {
		return err
	}
	// A busy log soon replaces its snapshots and its last indexes. On a slow disk, they would cost each round seconds.
	busy := m.copies != nil && m.remaining() > pauseBytes
	defersSideFiles := busy && m.held == nil && m.hasSlowDisk()
	files := l.fileVersions()
	old := m.copies
	m.copies = make(map[string]*fileCopy, len(files))
	var kept int64
	for _, v := range files {
		c := old[v.name]
		if c != nil && c.fileVersion == v {
			delete(old, v.name)
		} else {
			c = &fileCopy{fileVersion: v}
		}
		c.view = l.view()
		if v.segment != nil {
			c.view = l.viewOf(v.segment)
		}
		if m.copies[v.name] = c; v.records {
			kept += c.done
		}
	}
	m.copiedBytes.Store(kept)
	for _, name := range slices.Sorted(maps.Keys(old)) {
		path := m.futurePath(name)
		if err := m.on(j, &m.target, func(j *job) error { return j.simple(disk.Unlink, path) }); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	var outdated error
	for _, v := range files {
		if defersSideFiles && !v.records && (v.segment == nil || !v.segment.Sealed) {
			continue
		}
		switch err := m.copyFile(j, m.copies[v.name]); {
		case errors.Is(err, errCopyOutdated):
			outdated = err // the other files still make progress
		case err != nil:
			return err
		}
	}
	return outdated
}

func (m *dirMove) futurePath(name string) string {
	return m.name.In(segment.MoveFuture).String() + "/" + name
}

// copyFile copies what the target lacks of one file.
func (m *dirMove) copyFile(j *job, c *fileCopy) error {
	l := m.log
	if c.view.overtaken() {
		return errCopyOutdated
	}
	var end int64
	if c.records {
		end = l.storedEnd(c.segment)
	}
	if c.created && end <= c.done {
		return nil
	}
	path := l.directory + "/" + c.name
	var size int64
	err := m.on(j, &m.source, func(j *job) error {
		_ = m.source.closeFile(j) // it was only read
		file, bytes, err := j.open(path, disk.ReadOnly)
		if err == nil {
			m.source.file, size = file, bytes
		}
		return err
	})
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case err != nil && !missing:
		return err
	case c.view.overtaken():
		return errCopyOutdated
	case missing && c.records:
		return err
	case missing:
		c.created = true
		return nil
	case !c.records:
		end = size
	case size < end:
		return &segment.CorruptError{File: path, Offset: size, Reason: fmt.Sprintf("it has %d bytes instead of %d", size, end)}
	}
	if err := m.openTarget(j, c, end); err != nil {
		return err
	}
	m.unverified = m.unverified[:0]
	copyErr := m.copyRange(j, c, end)
	if copyErr != nil && !errors.Is(copyErr, errCopyOutdated) {
		return copyErr
	}
	if err := m.awaitWrite(j); err != nil {
		return err
	}
	if err := m.on(j, &m.target, func(j *job) error { return j.flush(m.target.file) }); err != nil {
		return err
	}
	if err := m.readBack(j, c.name); err != nil {
		return err
	}
	return cmp.Or(m.on(j, &m.target, m.target.closeFile), copyErr)
}

// openTarget opens the copy of a file and allocates it up to end.
func (m *dirMove) openTarget(j *job, c *fileCopy, end int64) error {
	path, flags := m.futurePath(c.name), disk.Flags(0)
	if c.done == 0 {
		flags, c.check = disk.Create|disk.Truncate, batchCheck{}
		if c.records {
			c.check.next = c.segment.BaseOffset
		}
	}
	return m.on(j, &m.target, func(j *job) error {
		file, size, err := j.open(path, flags)
		if err != nil {
			return err
		}
		m.target.file = file
		bytes := plan.RoundUp(end) - size
		if bytes <= 0 {
			return nil
		}
		if err := j.shard.space.take(j, bytes); err != nil {
			return err
		}
		defer j.shard.space.give(bytes)
		return j.do(&disk.Operation{Kind: disk.Preallocate, File: file, Offset: size, Length: bytes})
	})
}

// copyRange copies the open file up to end. Each write overlaps the next read.
func (m *dirMove) copyRange(j *job, c *fileCopy, end int64) error {
	for c.done < end {
		from := plan.RoundDown(c.done)
		size, err := m.pace(j, min(plan.RoundUp(end)-from, m.chunkBytes(j.shard)))
		if err != nil {
			return err
		}
		if int64(len(m.buffers[0])) < size {
			m.buffers[0] = disk.AlignedBytes(int(size))
		}
		data, to := m.buffers[0][:size], min(from+size, end)
		if err := m.readChunk(j, c, data, from, to); err != nil {
			return err
		}
		sum, intact, err := m.checkChunk(j, c, data, data[c.done-from:to-from])
		if err != nil {
			return err
		}
		if c.records && !c.corrupt && (!intact || to == end && !c.check.atBoundary()) {
			if !c.damaged || m.detached { // a paused log cannot quarantine
				j.shard.counters.rereads.Add(1)
				m.recheck = true
				*c = fileCopy{fileVersion: c.fileVersion, view: c.view, damaged: true}
				return errCopyOutdated
			}
			c.corrupt = true
			m.reportCorruption(j, c.segment, c.check.next)
		}
		if err := m.awaitWrite(j); err != nil {
			return err
		}
		m.unverified = append(m.unverified, writtenChunk{from, len(data), sum})
		m.buffers[0], m.buffers[1] = m.buffers[1], m.buffers[0]
		m.writing = m.begin(&m.target, func(j *job) error { return m.writeChunk(j, data, from) })
		j.shard.engine.mover.copied.Add(to - c.done)
		if c.records {
			m.copiedBytes.Add(to - c.done)
			m.copiedOffset.Store(c.check.next)
			c.partial = slices.Clone(data[plan.RoundDown(to)-from : to-from])
		}
		c.done = to
	}
	if c.created = true; !c.records || c.segment.Sealed && c.done == c.segment.Bytes {
		c.partial = nil
	}
	return nil
}

// checkChunk returns the checksum of a chunk, and verifies the batches in its part that was not copied before. A large
// chunk is checked off the shard, whose own disk may be fast and have producers that would notice the delay.
func (m *dirMove) checkChunk(j *job, c *fileCopy, data, added []byte) (sum uint32, intact bool, err error) {
	check, verifies := c.check, c.records && !c.corrupt
	check.epochs = slices.Clone(m.log.epochs)
	err = j.offloadIfLarge(data, func() {
		sum = crc32.Checksum(data, castagnoli)
		intact = !verifies || check.add(added)
	})
	if err != nil {
		return 0, false, err
	}
	if c.view.overtaken() {
		return 0, false, errCopyOutdated
	}
	c.check = check
	return sum, intact, nil
}

// offloadIfLarge runs f, which goes through a chunk.
func (j *job) offloadIfLarge(chunk []byte, f func()) error {
	if len(chunk) <= moveChunkBytes {
		f()
		return nil
	}
	return j.offload(func() error {
		f()
		return nil
	})
}

// writeChunk runs on the target. A fast disk gets a slow source's large chunk in parts, with writeCopy's fsyncs between them.
func (m *dirMove) writeChunk(j *job, data []byte, position int64) error {
	step := max(j.shard.queue.policy.TransferDepth(j.class), moveChunkBytes)
	for part := range slices.Chunk(data, int(plan.RoundUp(step))) {
		if err := j.writeCopy(m.target.file, part, position); err != nil {
			return err
		}
		position += int64(len(part))
	}
	return nil
}

// reportCorruption logs a stored batch that fails its checksum, and has the log quarantine it and all further
// ones in the segment. The log is not paused before that is done.
func (m *dirMove) reportCorruption(j *job, f *segmentFile, offset int64) {
	l := m.log
	j.shard.logger.Error("a log that is being moved has corrupt batches, which are copied as they are", "log", l.label, "file", f.path(), "offset", offset)
	l.hold(holdJob)
	v := l.viewOf(f)
	j.shard.start("check "+l.label, func(j *job) {
		_ = j.within(v, func() error { // it logs and counts what it finds
			_ = l.findCorruption(j, f, offset)
			if err := l.corruptionLock.lock(j); err != nil {
				return err
			}
			defer l.corruptionLock.unlock(j.shard)
			l.findFurtherCorruption(j, f, offset, math.MaxInt64)
			return nil
		})
		l.release(holdJob)
	})
}

// readChunk fills data with the bytes from from to to, followed by zeros: a recycled file has old batches there.
func (m *dirMove) readChunk(j *job, c *fileCopy, data []byte, from, to int64) error {
	read := func() error {
		if err := m.on(j, &m.source, func(j *job) error { return j.readPieces(m.source.file, data, from) }); err != nil {
			return err
		}
		if c.view.overtaken() {
			return errCopyOutdated
		}
		copy(data, c.partial) // checked before
		clear(data[to-from:])
		return nil
	}
	if err := read(); err != nil || !c.damaged {
		return err
	}
	first := crc32.Checksum(data, castagnoli)
	if err := read(); err != nil {
		return err
	}
	if crc32.Checksum(data, castagnoli) != first {
		return fmt.Errorf("%w: two reads of %s at %d differ", ErrUnreadable, c.segment.path(), from)
	}
	return nil
}

func (m *dirMove) awaitWrite(j *job) error {
	c := m.writing
	if m.writing = nil; c == nil {
		return nil
	}
	return m.join(j, c)
}

const (
	// A move has two buffers of moveChunkBytes, or of up to moveChunkBytesMax if a disk is slow.
	moveChunkBytes    = 1 << 20
	moveChunkBytesMax = 32 << 20
	// moveMemoryShare bounds the larger buffers of all moves to this part of the size of the cold pool.
	moveMemoryShare = 3
	// throttlePoll is how soon a waiting move notices a new rate.
	throttlePoll = 200 * time.Millisecond
)

// moveThrottle is the rate limit that all moves share. The zero value has no limit.
type moveThrottle struct {
	mu      sync.Mutex
	limited bool
	rate    int64
	changes uint64
	readyAt time.Duration
}

// SetMoveRate limits what all moves between disks copy per second. 0 suspends them, and math.MaxInt64 is no limit.
func (e *Engine) SetMoveRate(bytesPerSecond int64) {
	t := &e.mover.throttle
	t.mu.Lock()
	defer t.mu.Unlock()
	if limited := bytesPerSecond != math.MaxInt64; limited != t.limited || limited && bytesPerSecond != t.rate {
		t.limited, t.rate, t.readyAt = limited, bytesPerSecond, 0
		t.changes++
	}
}

// moveGrant allows a move to copy bytes at a time, unless the rate changes before.
type moveGrant struct {
	bytes   int64
	at      time.Duration
	changes uint64
}

// reserve grants up to wanted bytes in whole blocks: about a tenth of a second's worth, or a second's for the larger
// chunks of a slow disk.
func (t *moveThrottle) reserve(now time.Duration, wanted int64) moveGrant {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := moveGrant{bytes: wanted, at: now, changes: t.changes}
	switch {
	case !t.limited:
	case t.rate <= 0:
		g.at = math.MaxInt64
	default:
		allowed := t.rate / 10
		if wanted > moveChunkBytes {
			allowed = t.rate
		}
		g.bytes, g.at = min(g.bytes, plan.RoundUp(allowed+1)), max(now, t.readyAt)
		t.readyAt = g.at + time.Duration(float64(g.bytes)/float64(t.rate)*float64(time.Second))
	}
	return g
}

func (t *moveThrottle) revoked(g moveGrant) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return g.changes != t.changes
}

// chunkBytes returns how much to read or write at once: what the scheduler of a slow disk asks for. If both disks are
// slow, the lower depth counts, so that no step takes much longer than a few round trips.
//
// It releases the free buffer if that exceeds the move's share of memory, which shrinks when other moves start.
func (m *dirMove) chunkBytes(s *shard) int64 {
	source, target := m.source.depth.Load(), m.target.depth.Load()
	depth := min(cmp.Or(source, target), cmp.Or(target, source))
	q := &s.engine.mover
	q.mu.Lock()
	buffers := 2 * int64(max(len(q.running), 1))
	q.mu.Unlock()
	memory := s.options.Cold.LimitBytes() / moveMemoryShare / buffers
	if int64(len(m.buffers[0])) > max(memory, moveChunkBytes) {
		m.buffers[0] = nil
	}
	return max(min(depth, memory, moveChunkBytesMax)/moveChunkBytes, 1) * moveChunkBytes
}

// pace waits until the move may copy up to wanted bytes and returns how many. A paused log does not wait.
func (m *dirMove) pace(j *job, wanted int64) (int64, error) {
	s := j.shard
	t := &s.engine.mover.throttle
	g := t.reserve(s.now, wanted)
	for m.held == nil && s.now < g.at {
		if err := m.await(j, min(g.at-s.now, throttlePoll), func() bool { return false }); err != errMoveStalled {
			return 0, err
		}
		if t.revoked(g) {
			g = t.reserve(s.now, wanted)
		}
	}
	return g.bytes, nil
}

// writtenChunk is one write to the target that has not been read back yet.
type writtenChunk struct {
	position int64
	bytes    int
	sum      uint32
}

// readBack compares the open file on the target with what was written to it. The source is deleted after the move, so
// a write that the disk has lost or misplaced must not go unnoticed.
func (m *dirMove) readBack(j *job, name string) error {
	for _, chunk := range m.unverified {
		if len(m.buffers[0]) < chunk.bytes {
			m.buffers[0] = disk.AlignedBytes(chunk.bytes)
		}
		data := m.buffers[0][:chunk.bytes]
		if err := m.on(j, &m.target, func(j *job) error { return j.readPieces(m.target.file, data, chunk.position) }); err != nil {
			return err
		}
		var sum uint32
		if err := j.offloadIfLarge(data, func() { sum = crc32.Checksum(data, castagnoli) }); err != nil {
			return err
		}
		if sum != chunk.sum {
			return fmt.Errorf("%w: the target disk returns other data than was written to %s at %d", ErrUnreadable, m.futurePath(name), chunk.position)
		}
	}
	return nil
}

// A directory sync that lacks a file descriptor is tried syncTries times, syncPause apart.
const (
	syncTries = 50
	syncPause = 100 * time.Millisecond
)

// errNotRenamed marks the failure of a rename that certainly had no effect.
var errNotRenamed = errors.New("engine: cannot rename the log's directory")

// trySwitch pauses the log, completes the copy and commits. If the copy is not complete within limit, the log resumes
// on its disk and switched is false.
func (m *dirMove) trySwitch(j *job, limit time.Duration) (switched bool, err error) {
	s, l := j.shard, m.log
	began := s.now
	// The shard expects the log as if it came from elsewhere, and so holds every request for it, in order.
	m.held = &moving{log: l, to: s}
	s.expect(m.held)
	l.transition(beginMove)
	l.paused.Store(true)
	s.timers.set(&m.timer, s.now+limit, m)
	defer m.resume()

	manifestBytes, err := m.completeCopy(j)
	if errors.Is(err, errCopyOutdated) {
		return false, nil
	}
	if err != nil || m.held == nil {
		return false, err
	}
	s.timers.clear(&m.timer)
	if err := m.commit(j); err != nil {
		return false, err
	}
	l.useCopy(manifestBytes)
	err = m.deliver(j)
	m.pauseTook = s.now - began
	return true, err
}

// expire ends a pause that takes too long.
func (m *dirMove) expire(*shard) { m.resume() }

// resume lets a paused log go on where it is.
func (m *dirMove) resume() {
	s, l, held := m.source.shard, m.log, m.held
	if held == nil {
		return
	}
	s.timers.clear(&m.timer)
	l.paused.Store(false)
	if m.detached {
		s.counters.waiting.Add(-l.waiting.length()) // adopt counts them again
	} else {
		l.transition(endMove)
		if !s.closing {
			l.retryWaiting()
		}
	}
	m.held, m.detached = nil, false
	s.arrived(held)
}

// completeCopy brings the paused log to rest and makes the target's directory a durable copy of it. It returns the size
// of log.meta. The result is void if the pause has ended meanwhile.
func (m *dirMove) completeCopy(j *job) (manifestBytes int64, err error) {
	s, l := j.shard, m.log
	m.startFlush()
	err = m.await(j, moveStall, func() bool {
		if l.flushed.offset == l.next.offset {
			s.journal.pace.forget(l)
		}
		return m.held == nil || l.atRest()
	})
	if err != nil || m.held == nil {
		return 0, err
	}
	s.letGo(l)
	m.detached = true
	if err := m.copyRound(j); err != nil || m.held == nil {
		return 0, err
	}
	if left := m.remaining(); left != 0 || l.firstUnnamed() != nil {
		return 0, fmt.Errorf("engine: the copy of a log at rest is incomplete by %d bytes", left)
	}
	if err := m.on(j, &m.source, l.checkNoneRestored); err != nil || m.held == nil {
		return 0, err
	}
	directory, content := m.name.In(segment.MoveFuture).String(), l.manifest().Encode()
	entry, _ := l.checkpointEntry()
	return int64(len(content)), m.on(j, &m.target, func(j *job) error {
		if err := m.enter(j, entry); err != nil {
			return err
		}
		if l.assumedStart > 0 {
			if err := j.writeStartMarker(directory, l.assumedStart); err != nil {
				return err
			}
		}
		return j.replaceFile(directory, segment.ManifestName, segment.ManifestNewName, content, true)
	})
}

// reopenCopy removes the log.meta of a pause that was given up, so that only a complete copy has one.
func (m *dirMove) reopenCopy(j *job) error {
	err := j.simple(disk.Unlink, m.futurePath(segment.ManifestName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return j.simple(disk.SyncDirectory, m.name.In(segment.MoveFuture).String())
}

// commit retires the source and promotes the copy. If it is unknown whether a rename has happened, the log is
// poisoned: neither directory may take appends, because the next startup may choose the other.
func (m *dirMove) commit(j *job) error {
	s, l := j.shard, m.log
	live, retired, future := l.directory, m.name.In(segment.MoveRetired).String(), m.name.In(segment.MoveFuture).String()
	rename := func(x *moveEnd, from, to string) error {
		m.committing = x.shard.volume
		return m.on(j, x, func(j *job) error { return j.renameLog(from, to) })
	}
	err := m.on(j, &m.source, func(j *job) error {
		for _, f := range l.allFiles() {
			if m.detached {
				_ = s.files.close(j, f) // everything is durable
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err = rename(&m.source, live, retired); errors.Is(err, errNotRenamed) {
		return err
	}
	if err == nil {
		if err = m.to.err(); err != nil {
			err = fmt.Errorf("%w: %w", errNotRenamed, err)
		} else {
			err = rename(&m.target, future, live)
		}
		if err == nil || errors.Is(err, errNotRenamed) && rename(&m.source, retired, live) == nil {
			return err
		}
		l.directory = retired // for readers
	}
	m.keepCopy = true
	entry, _ := l.checkpointEntry()
	copyName := m.name.In(segment.MoveFuture)
	s.engine.mover.keep(l.id, leftover{volume: m.from, path: retired, name: m.name.In(segment.MoveRetired), guessed: true},
		leftover{volume: m.to, path: future, name: copyName, entry: entry, guessed: true},
		leftover{volume: m.to, path: live, name: copyName, guessed: true})
	l.fail(fmt.Errorf("the switch to %s was interrupted; reopening both disks, or a restart, completes or undoes it: %w", m.to.options.Directory, err))
	return err
}

// renameLog renames a log's directory durably.
func (j *job) renameLog(from, to string) error {
	if err := j.rename(from, to); isShortage(err) {
		return fmt.Errorf("%w: %w", errNotRenamed, err)
	} else if err != nil {
		return err
	}
	err := j.simple(disk.SyncDirectory, ".")
	for try := 0; isShortage(err) && try < syncTries; try++ {
		if err = j.sleep(syncPause); err == nil {
			err = j.simple(disk.SyncDirectory, ".")
		}
	}
	return err
}

// useCopy makes the log describe the files on the target, which end where their batches do.
func (l *Log) useCopy(manifestBytes int64) {
	for _, f := range l.allFiles() {
		l.shard.indexes.forget(f)
		f.prepared, f.limit, f.recycled = plan.RoundUp(f.Bytes), noLimit, false
	}
	l.coming, l.spares, l.cleaning.doubtful = nil, nil, nil
	l.space.lookAt, l.space.full, l.space.overdraft = 0, nil, logOverdraft{}
	l.meta = pair{directory: l.directory, name: segment.ManifestName, there: true, bytes: manifestBytes}
}

// deliver hands the log and the requests that wait for it to the target's shard, and discards the source.
func (m *dirMove) deliver(j *job) error {
	s, l, target := j.shard, m.log, m.target.shard
	e := s.engine
	m.keepCopy = true
	e.assigned.put(l.id, m.to)
	m.from.placement.forget(l.id)
	s.forgetOnDisk(l.id)

	next, passed := &moving{log: l, to: target}, false
	e.redirect(next, s, &call{run: func(*job) error { passed = true; return nil }, ended: make(chan struct{})})
	err := j.until(func() bool { return passed })
	held := m.held
	m.held, m.detached = nil, false
	delete(s.arrivals, l.id)
	l.paused.Store(false)
	for held.waiting.head != nil {
		l.waiting.push(held.waiting.pop())
	}
	for _, read := range held.reads {
		read.answerEmpty()
	}
	if err != nil {
		l.shut(ErrClosed)
		l.tail.drop(l)
		return err
	}
	if err := s.sendAway(next); err != nil {
		return err
	}
	target.post(func(*job) error {
		target.checkpointer.wantCheckpoint(target)
		return nil
	})
	if len(m.to.shards) > 1 {
		m.to.shards[0].post(m.to.placement.save) // only speed depends on it
	}
	s.post(func(j *job) error { return s.discard(j, m.name.In(segment.MoveRetired).String(), m.name) })
	return nil
}

// After a switch has failed, nobody knows which names its two devices have stored, and the engine keeps guesses. Each disk
// replaces its own when it is reopened. The source goes first, because the poisoned log is open there:
//
//	source has LOGID    the log stays, and the copy is removed once it has opened
//	otherwise           the log is offline until the target is reopened, which promotes the copy as a startup does

func (x leftover) isGuessedSource() bool { return x.guessed && x.name.State == segment.MoveRetired }

// awaitingReopening returns a leftover on v for each log whose move can be decided by reopening v now.
func (q *mover) awaitingReopening(v *volume) (found []leftover) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, all := range q.unresolved {
		i := slices.IndexFunc(all, func(x leftover) bool { return x.volume == v && !x.beside })
		if i < 0 {
			continue
		}
		x := all[i]
		committed := func(y leftover) bool {
			return y.name == x.name.In(segment.MoveRetired) && !y.guessed && !y.beside && y.volume.err() == nil
		}
		if x.isGuessedSource() || x.name.State == segment.MoveFuture && slices.ContainsFunc(all, committed) {
			found = append(found, x)
		}
	}
	return found
}

// replaceGuesses takes what b has found on the source of a failed switch. Until then it hides the log from every
// other disk: the open log would be taken for its directory, and both halves be removed as leftovers.
func (e *Engine) replaceGuesses(b *boot) {
	q := &e.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, all := range q.unresolved {
		source := slices.IndexFunc(all, leftover.isGuessedSource)
		if source < 0 {
			continue
		}
		copied := all[source+1] // see dirMove.commit
		switch {
		case all[source].volume != b.volume:
			b.logs = slices.DeleteFunc(slices.Clone(b.logs), func(other LogID) bool { return other == id })
			b.moves = slices.DeleteFunc(b.moves, func(name segment.MoveName) bool { return name.LogID == id })
		case slices.Contains(b.logs, id):
			copied.guessed, copied.beside = false, true
			q.unresolved[id] = append(slices.DeleteFunc(all, func(x leftover) bool { return x.guessed }), copied)
		default:
			q.unresolved[id] = slices.Delete(all, source, source+1)
			e.assigned.put(id, copied.volume)
		}
	}
}

// leftover is a directory of a move that did not end in order.
type leftover struct {
	volume *volume
	path   string
	name   segment.MoveName
	// entry is what the checkpoint of its disk says of the log.
	entry segment.CheckpointLog
	// beside says that the log has its own directory too. The leftover is removed once that has proved as recent.
	beside bool
	// guessed says that a switch has failed and the disk was not reopened since, so the directory may not exist.
	guessed bool
}

// markMoved lets the replay forget the logs that have a directory of a move on this disk, but not their own. All their
// journal entries were in the segments before they left. The checkpoint entry stays while the directory may be needed.
func (m *journalReplay) markMoved() {
	if len(m.boot.moves) == 0 {
		return
	}
	here := make(map[LogID]bool, len(m.boot.logs))
	for _, id := range m.boot.logs {
		here[id] = true
	}
	for _, name := range m.boot.moves {
		if !here[name.LogID] {
			g := m.of(name.LogID)
			g.deleted, g.moving = true, g.moving || name.State != segment.MoveStale
		}
	}
}

// resolveMoves completes the moves that had committed, and removes what is certainly not needed. The caller keeps the rest
// until the log opens, the other disk is back or the log is deleted. REQUIRES: the names that boots have found are durable.
func (e *Engine) resolveMoves(ctx context.Context, boots []*boot) (rest []leftover) {
	if !slices.ContainsFunc(boots, func(b *boot) bool { return len(b.moves) > 0 }) {
		return nil
	}
	live, deleted := make(map[LogID]bool), make(map[LogID]bool)
	found := make(map[segment.MoveName]bool)
	for _, b := range boots {
		for _, id := range b.logs {
			live[id] = true
		}
		for _, id := range b.deleted {
			deleted[id] = true
		}
		for _, name := range b.moves {
			found[name] = true
		}
	}
	var useless []leftover
	for _, b := range boots {
		for _, name := range b.moves {
			x, id := leftover{volume: b.volume, path: name.String(), name: name}, LogID(name.LogID)
			x.entry = b.sharedEntry(id)
			switch {
			case name.State == segment.MoveStale || deleted[id] && !live[id] || e.incomplete(ctx, x):
				useless = append(useless, x)
			case name.State == segment.MoveFuture && !live[id] && found[name.In(segment.MoveRetired)] && e.promote(ctx, b, x):
				b.logs, live[id] = append(b.logs, id), true
			default:
				rest = append(rest, x)
			}
		}
	}
	for _, x := range useless {
		id := LogID(x.name.LogID)
		b := boots[slices.IndexFunc(boots, func(b *boot) bool { return b.volume == x.volume })]
		if !slices.Contains(b.logs, id) && !slices.ContainsFunc(rest, func(y leftover) bool { return y.volume == x.volume && y.name.LogID == id }) {
			b.merged = slices.DeleteFunc(slices.Clone(b.merged), func(entry segment.CheckpointLog) bool { return entry.LogID == id })
			x.forget()
		}
		x.discard()
	}
	for i, x := range rest {
		id := LogID(x.name.LogID)
		if rest[i].beside = live[id]; live[id] {
			continue
		}
		e.options.Logger.Warn("keeping a copy from an interrupted move: the log is offline until its other disk is back",
			"id", id, "directory", x.volume.options.Directory, "name", x.path)
	}
	return rest
}

// sharedEntry returns the log's checkpoint entry on this disk, or an empty one.
func (b *boot) sharedEntry(id LogID) segment.CheckpointLog {
	if i := slices.IndexFunc(b.merged, func(entry segment.CheckpointLog) bool { return entry.LogID == id }); i >= 0 {
		return b.merged[i]
	}
	return segment.CheckpointLog{}
}

// settleLeftovers removes the other copies of a log that has just been recovered. If one of them is newer, a disk was
// restored from a backup, and the log must not open. A fenced log keeps its copies, and so does one that has no
// directory of its own for certain. Only this function and the deletion of the log remove a kept directory that is complete.
func (s *shard) settleLeftovers(l *Log) error {
	q := &s.engine.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	kept := q.unresolved[l.id]
	if l.quarantine != nil || slices.ContainsFunc(kept, func(x leftover) bool { return !x.beside }) {
		return nil
	}
	for _, x := range kept {
		if x.entry.Gen > l.gen || x.entry.Gen == l.gen && x.entry.Durable > l.next.offset {
			return fmt.Errorf("%w: %s/%s is newer than %s/%s; stop the broker, remove the outdated directory and rename the other to %s",
				ErrDuplicateLog, x.volume.options.Directory, x.path, s.volume.options.Directory, l.directory, l.id)
		}
	}
	delete(q.unresolved, l.id)
	for _, x := range kept {
		if x.volume != s.volume {
			x.forget()
		}
		x.discard()
	}
	return nil
}

// promote makes a committed copy the log.
func (e *Engine) promote(ctx context.Context, b *boot, x leftover) bool {
	id := LogID(x.name.LogID)
	err := e.call(ctx, x.volume.shards[0], func(j *job) error {
		if err := x.volume.err(); err != nil && b.isStandIn() { // its own recovery may have listed the old name
			return err
		}
		return j.renameLog(x.path, id.String())
	})
	if err != nil {
		e.options.Logger.Error("cannot complete an interrupted move; retrying when its disk is reopened", "id", id, "directory", x.volume.options.Directory, "error", err)
		return false
	}
	e.options.Logger.Info("interrupted move to another disk completed", "id", id, "directory", x.volume.options.Directory)
	return true
}

// incomplete reports whether x is a copy without log.meta, whose move therefore never committed.
func (e *Engine) incomplete(ctx context.Context, x leftover) bool {
	if x.name.State != segment.MoveFuture {
		return false
	}
	list := &disk.Operation{Kind: disk.ReadDirectory, Path: x.path}
	if e.call(ctx, x.volume.shards[0], func(j *job) error { return j.do(list) }) != nil {
		return false
	}
	return !slices.ContainsFunc(list.Entries, func(entry disk.Entry) bool { return entry.Name == segment.ManifestName })
}

func (x leftover) discard() {
	x.volume.shards[0].post(func(j *job) error {
		j.shard.logger.Info("removing a directory left by a move", "directory", x.volume.options.Directory, "name", x.path)
		return j.shard.discard(j, x.path, x.name)
	})
}

// forget drops the log from the checkpoints and the placement table of the leftover's disk.
func (x leftover) forget() {
	x.volume.placement.forget(x.name.LogID)
	for _, s := range x.volume.shards {
		s.post(func(*job) error {
			s.checkpointer.forget(x.name.LogID)
			return nil
		})
	}
}

// discard removes the directory at path, which belongs to the move of that name, in the background. It is renamed
// first, so that half of it is never taken for a copy. On an offline disk that is left to its recovery.
func (s *shard) discard(j *job, path string, name segment.MoveName) error {
	if err := s.volume.life.Load().err(); err != nil {
		return err
	}
	if stale := name.In(segment.MoveStale).String(); path != stale {
		switch err := j.renameLog(path, stale); {
		case err == nil:
			path = stale
		case errors.Is(err, errNotRenamed): // a full disk needs the space all the more
		case errors.Is(err, fs.ErrNotExist) || isClosed(err):
			return err
		default:
			s.logger.Warn("cannot remove a directory of a move; retrying at the next startup", "path", path, "error", err)
			return err
		}
	}
	s.checkpointer.queue(s, removal{
		path: path, id: name.LogID, whole: true, moved: true, after: s.now,
		sequence: s.journal.sequence, checkpoints: s.counters.checkpoints.Load(),
	})
	return nil
}

// keep notes directories that may hold the only copy of a log.
func (q *mover) keep(id LogID, directories ...leftover) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.unresolved == nil {
		q.unresolved = make(map[LogID][]leftover)
	}
	q.unresolved[id] = append(q.unresolved[id], directories...)
}

// InterruptedMoves returns, for each log that only has a directory of an interrupted move, the path of one.
func (e *Engine) InterruptedMoves() map[LogID]string {
	e.mover.mu.Lock()
	defer e.mover.mu.Unlock()
	paths := map[LogID]string{}
	for id, kept := range e.mover.unresolved {
		if i := slices.IndexFunc(kept, func(x leftover) bool { return !x.beside }); i >= 0 {
			paths[id] = filepath.Join(kept[i].volume.options.Directory, kept[i].path)
		}
	}
	return paths
}

// undecided returns the directories of a log that has none of its own for certain.
func (q *mover) undecided(id LogID) []leftover {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(q.unresolved[id]), func(x leftover) bool { return x.beside })
}

// LogsOn lists every log of which the disk with that index holds or is about to hold data, whether it is open, being
// created, a duplicate, or left by an interrupted move. Copies that are being filled or removed do not count.
func (e *Engine) LogsOn(index int) (ids []LogID) {
	v, a := e.volumes[index], &e.assigned
	a.mu.Lock()
	for id, first := range a.disks {
		if first == v || slices.Contains(a.copies[id], v) {
			ids = append(ids, id)
		}
	}
	a.mu.Unlock()
	e.mover.mu.Lock()
	for id, kept := range e.mover.unresolved {
		if slices.ContainsFunc(kept, func(x leftover) bool { return x.volume == v }) {
			ids = append(ids, id)
		}
	}
	e.mover.mu.Unlock()
	slices.SortFunc(ids, func(a, b LogID) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(ids)
}

// interruptedMove returns why a log that is not open can be neither opened nor created, or nil.
func (e *Engine) interruptedMove(spec LogSpec) error {
	kept := e.mover.undecided(spec.ID)
	if _, open := e.registry.get(spec.ID); open || len(kept) == 0 {
		return nil
	}
	cause := ErrUnknownLog
	if v := e.unlisted(); v != nil {
		cause = v.err()
	} else if len(kept) > 1 {
		cause = ErrPoisoned // both halves are here, and the rename has failed
	}
	return fmt.Errorf("engine: the move of %s was interrupted, and %s/%s may be outdated; it needs both disks reopened, or a restart with both: %w",
		spec.Label, kept[0].volume.options.Directory, kept[0].path, cause)
}

// discardUnresolved removes what an interrupted move has left of a log that is being deleted.
func (e *Engine) discardUnresolved(id LogID) {
	if _, open := e.registry.get(id); open {
		return
	}
	e.mover.mu.Lock()
	kept := e.mover.unresolved[id]
	delete(e.mover.unresolved, id)
	e.mover.mu.Unlock()
	for _, x := range kept {
		x.forget()
		if !x.beside {
			e.assigned.forget(id, x.volume)
		}
		x.discard()
	}
}
