package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/internal/base/stages"
)

const (
	// shortWritesMax and shortReadsMax bound how often an operation may move less
	// than a block before that counts as a failure.
	shortWritesMax = 16
	shortReadsMax  = 4
	// waitMax bounds the shard's sleep, so that a clock that jumped is noticed.
	waitMax = 10 * time.Second
	// messagesPerTurn bounds how long a turn takes messages before it submits
	// what they caused: the disk must not idle while a burst is sequenced.
	messagesPerTurn = 1024
)

// shard owns a disk and the logs on it. It is plain functions without threads:
// whoever calls turn over and over drives it, the loop of an Engine on a locked
// thread or a Stepper in a test, and a run is a function of what came in, what
// the disk answered and what the clocks said.
//
//	turn:  take messages ─▶ timers ─▶ jobs ─▶ writes, frames ─▶ flushes ─▶ disk.Wait ─▶ complete ─▶ report frontiers
//
// Everything below belongs to the goroutine that calls turn, or to its visitor (visit.go).
type shard struct {
	pinnable bool // it has an affinity and a thread of its own

	engine    *Engine
	volume    *volume
	number    int           // index in engine.shards
	slot      int           // index in volume.shards: names its files
	ended     chan struct{} // closed by Engine.finish
	disk      disk.Disk
	options   Options
	logger    *slog.Logger
	inbox     inbox
	counters  counters
	faults    faults
	halted    atomic.Bool   // the engine is over: end at the end of this turn
	now       time.Duration // Options.Monotonic at the turn's begin
	nowMillis int64         // Options.NowMillis at the turn's begin
	// expiryPaused says that nothing may be deleted because of its age at nowMillis.
	expiryPaused bool

	finished []*disk.Operation
	taken    []message // messages of this turn, from takenAt on not handled yet
	takenAt  int
	timers   timers
	joins    joins
	info     disk.Info
	hosting  shardHosting
	inline   shardInline
	share    shardShare
	meter    loadMeter
	dormant  atomic.Bool // it sleeps, and hasNothing

	// These explain slow appends: see timing.go.
	thread    *stages.Thread // nil under a Stepper
	activity  stages.Activity
	writing   busyClock
	submitted bool // since the last wait

	swap     *diskSwap // waits for the operations in flight, or nil
	detached bool      // the disk is closed, or about to be: operations are not submitted and never end

	closingAt time.Duration // when shutdown began

	closing bool // no log is opened any more
	ending  bool // everything is at rest: the next turn closes the disk
	closed  bool // it is over
	counted bool // the engine counts it no more among those that run

	shardRun
}

// shardRun is what a shard has between the opening and the closing of its disk. A disk that is reopened begins with none of it.
type shardRun struct {
	jobs       []*job // all that live and jobsEnded that have ended, in order of their start
	jobsEnded  int
	firstSteps jobSlots // see firstStepsMax
	readyJobs  []*job
	jobsReady  int    // of them, not resumed yet
	watchers   []*job // in job.until

	completions uint64 // of disk operations

	lists [listCount]*logList // all lists of logs, here and in the mechanisms below

	logs     logList // open ones, in order of opening
	deleting logList // being deleted: closed, and not durably gone
	writable logList // have bytes to write and may write them now
	changed  logList // have frontiers to report at the end of the turn
	restated logList // have a LogState to publish
	starved  logList // wait for memory, first come first served
	feeding  *Log    // the first of them while it tries again, until it starves again
	// unanswered is how many bytes of appends are in the tail and have no answer yet, of all logs.
	unanswered int64
	names      map[LogID]*Log
	event      Event    // reused by every Step
	effects    []Effect // reused by every Step
	zeros      []byte   // what prewrite writes
	scratch    scratch

	tail         tailCache
	commit       commit
	journal      commitJournal
	stage        stage
	queue        writeQueue
	transfers    transferQueue
	reads        readers
	files        fileCache
	indexes      indexCache
	checkpointer checkpointer
	cleaner      cleaner
	reserve      reserve
	space        watermark
	budget       spaceBudget
	relief       relief
	scrubber     scrubber
	fileCheck    fileCheck
	device       deviceWatch
	short        error             // the lack of space for which the checkpoint, and with it the journal's trim, waits; nil for none
	arrivals     map[LogID]*moving // logs that are on their way here
	fullSaid     time.Duration     // when it may be said again that there is no space
	opening      map[LogID]bool    // being opened, created or deleted by a job
	loads        replicaLoads
	traces       moveTraces

	surveys       map[LogID]*survey // of logs that the start has merged and nobody has opened yet
	unrebuildable map[LogID]error   // why their manifests cannot be rebuilt
	openedBefore  map[LogID]bool    // not with success: what was renamed then may be in memory only

	err error // why the whole shard is poisoned, or nil
	// flushesLater: side files are written and not flushed, because everything will be.
	flushesLater bool
	owed         int64 // bytes of cache to be given up for other shards
	ahead        int64 // see lookAhead
	begged       bool  // the other shards were asked for memory since some came back last
}

// newShard makes the next shard of e and v, without a disk.
func newShard(e *Engine, v *volume) *shard {
	s := &shard{
		engine: e, volume: v, number: len(e.shards), slot: len(v.shards), ended: make(chan struct{}),
		options: e.options, logger: e.options.Logger, faults: e.options.faults,
	}
	s.options.OpenDisk, s.options.Directory, s.options.SyncEachFile = v.options.Open, v.options.Directory, v.options.SyncEachFile
	s.options.Tail = e.tailPool(v, s.slot)
	if e.several() {
		s.logger = s.logger.With("disk", v.options.Directory)
	}
	s.joins.init(s)
	s.beginRun()
	return s
}

// beginRun gives the shard the state that precedes the recovery of its disk.
func (s *shard) beginRun() {
	s.shardRun = shardRun{
		names:   make(map[LogID]*Log),
		opening: make(map[LogID]bool),

		openedBefore:  make(map[LogID]bool),
		unrebuildable: make(map[LogID]error),
		arrivals:      make(map[LogID]*moving),
	}
	s.initLists()
	s.counters.windowUsed.Store(false)
	s.counters.transferring.Store(false)
	s.tail.init(s)
	s.journal.shard, s.reserve.shard, s.space.shard, s.cleaner.shard = s, s, s, s
	s.stage.shard = s
	s.reads.init(s)
	s.scrubber.init(s)
	s.device.init(s)
	s.files.init()
}

// openDisk gives the shard its disk, on the thread that will drive it.
func (s *shard) openDisk() error {
	d, err := s.options.OpenDisk()
	if err != nil {
		return fmt.Errorf("engine: open the disk: %w", err)
	}
	s.useDisk(d)
	return nil
}

func (s *shard) useDisk(d disk.Disk) {
	s.disk, s.info = d, d.Info()
	s.journal.durableWrites = d.DurableWrites()
	s.inbox.mu.Lock()
	s.inbox.wake = d.Wake
	s.inbox.mu.Unlock()
	s.readClocks()
	s.tail.missesUntil(s.now) // what came before this start is in no memory
}

// turn is one iteration. wait bounds how long it sleeps when there is nothing to
// do; 0 polls. The error is that the disk is broken or closed: the shard is over.
func (s *shard) turn(wait time.Duration) error {
	s.readClocks()
	s.work()
	err := s.wait(wait)
	s.queue.measure(s)
	for i, op := range s.finished {
		s.finished[i] = nil
		s.complete(op)
	}
	if err == nil {
		err = s.hurry()
	}
	if err != nil {
		return fmt.Errorf("engine: shard %d: %w", s.number, err)
	}
	s.settle()
	s.noteProgress()
	if s.hosting.foreign > 0 {
		return nil // the disk must not close under an operation that a caller runs
	}
	if s.ending {
		s.closeDisk()
		s.dropLists()
	} else if s.swap != nil {
		s.trySwap()
	}
	return nil
}

// work is the part of a turn before the wait.
func (s *shard) work() {
	s.followUse()
	s.queue.measure(s)
	s.takeAndRelay()
	for target := s.timers.expired(s.now); target != nil; target = s.timers.expired(s.now) {
		target.expire(s)
	}
	s.settle()
	s.relay()
}

// noteProgress publishes the gauges that a turn can change.
func (s *shard) noteProgress() {
	s.noteUnflushed()
	s.journal.note()
	s.device.note()
}

// hurry does first what somebody waits for: answers leave, and the device gets the
// next flush, before the next frame is built. (Measured at 384 logs: building a frame
// of 200 KiB takes as long as writing it.)
func (s *shard) hurry() error {
	s.report()
	s.relay()
	flushing, rounds := s.journal.flushing, s.commit.front.pending
	s.startJournalFlush()
	s.startFlush()
	if s.journal.flushing == flushing && s.commit.front.pending == rounds {
		return nil
	}
	if s.queue.queued()+s.writable.count == 0 && s.takenAt == len(s.taken) && s.inbox.empty() {
		return nil // the wait that follows hands it over as soon
	}
	err := s.waitForDisk(0)
	s.now = s.options.Monotonic() // the write policy times these completions
	for i, op := range s.finished {
		s.finished[i] = nil
		s.complete(op)
	}
	return err
}

// closeDisk gives the disk back after an orderly close. Jobs that still wait, such
// as slow removals, end before: the disk unlocks its thread when it closes, and a coroutine
// cannot be resumed under another lock than it was made under.
func (s *shard) closeDisk() {
	s.abandonJobs()
	if err := s.disk.Close(); err != nil {
		s.logger.Warn("the disk does not close cleanly", "shard", s.number, "error", err)
	}
	s.end()
}

// settle carries out everything that can be done without waiting.
func (s *shard) settle() {
	for {
		if s.hosting.visited && s.needsOwnThread(false) {
			return
		}
		s.runJobs()
		s.feedStarved()
		s.writeLogs()
		s.queue.serve(s)
		s.startJournalFlush()
		s.startFlush()
		s.startTrim()
		s.report()
		s.reads.startCold()
		s.transfers.serve(s)
		if len(s.readyJobs) == 0 && s.changed.count == 0 && s.writable.count == 0 && !s.watch() && !s.transfers.added {
			break
		}
	}
	s.publishStates()
	s.begMemory()
	s.giveMemory()
}

// noteUnflushed publishes since when the oldest written batch waits for its flush.
func (s *shard) noteUnflushed() {
	oldest := time.Duration(0)
	if s.commit.logs.count > 0 {
		oldest = s.commit.logs.front().lazy.since
	}
	s.counters.unflushedSince.Store(int64(oldest))
}

// watch lets the jobs in job.until look at their conditions, and says whether
// one of them went on.
func (s *shard) watch() bool {
	n := len(s.watchers)
	if n == 0 {
		return false
	}
	if s.hosting.visited {
		return s.needsOwnThread(true)
	}
	for _, j := range s.watchers {
		s.wakeJob(j)
	}
	s.watchers = s.watchers[:0]
	s.runJobs()
	return len(s.watchers) < n
}

// sleepFor returns the timeout of this turn's wait.
func (s *shard) sleepFor(wait time.Duration) time.Duration {
	closesDisk := s.ending && s.hosting.foreign == 0
	if wait == 0 || s.takenAt < len(s.taken) || len(s.joins.woken) > 0 || closesDisk {
		return 0
	}
	timeout := waitMax
	if wait > 0 {
		timeout = min(timeout, wait)
	}
	if at, ok := s.timers.next(); ok {
		timeout = min(timeout, max(at-s.now, 0))
	}
	if timeout == 0 || !s.inbox.sleep() {
		return 0
	}
	return timeout
}

// takeMessages handles what was sent, in order, up to a bound.
func (s *shard) takeMessages() {
	if s.takenAt == len(s.taken) {
		clear(s.taken)
		s.taken, s.takenAt = s.inbox.take(s.taken), 0
	}
	looked := s.takenAt
	for end := min(s.takenAt+messagesPerTurn, len(s.taken)); s.takenAt < end; {
		if s.takenAt == looked {
			looked = min(looked+aheadMax, end)
			s.lookAhead(s.taken[s.takenAt:looked])
		}
		m := s.taken[s.takenAt]
		s.takenAt++
		s.handle(m)
	}
}

func (s *shard) handle(m message) {
	switch {
	case m.group != nil:
		s.takeGroup(m.group)
	case m.read != nil && s.holdRead(m.read):
	case m.read != nil:
		s.reads.take(m.read)
	case m.cancel != nil:
		if !s.cancelHeld(m.cancel) {
			s.reads.cancel(m.cancel)
		}
	case m.call != nil:
		m.call.begin(s)
	case m.role != nil:
		if s.holds(m.role) { // a log that is moving takes its role on arrival
			m.role.takeRole()
		}
	case m.count != nil:
		m.count.count()
	case m.resume != nil:
		m.resume.resume(s)
	case m.deadline:
		s.joins.arm()
	case m.moving != nil:
		s.expect(m.moving)
	case m.moved != nil:
		s.arrived(m.moved)
	case m.begged > 0:
		s.owed = m.begged
		s.giveMemory()
	default:
		s.tail.released = true
		s.reads.released = true
		s.begged = false
	}
}

func (s *shard) submit(op *disk.Operation) {
	if s.detached {
		return
	}
	s.device.submitted(op)
	s.noteSubmitted(op)
	if !s.queueDuringVisit(op) {
		s.disk.Submit(op)
	}
}

// complete hands a finished operation to what submitted it.
func (s *shard) complete(op *disk.Operation) {
	s.completions++
	s.device.completed(op)
	s.noteCompleted(op)
	s.doubtFlush(op)
	s.engine.noteShortage(op)
	switch owner := op.Owner.(type) {
	case *write:
		owner.log.wrote(owner)
	case *round:
		owner.returned(s)
	case *frameWrite:
		s.journal.wrote(owner)
	case *commitJournal:
		owner.flushed()
	case *transferPiece:
		owner.completed(s)
	case *job:
		if owner.pending--; owner.pending == 0 {
			s.wakeJob(owner)
		}
	default:
		panic(fmt.Sprintf("engine: a finished %s has no owner", op.Kind))
	}
}

// doubtFlush fails a flush that succeeded after a flush of everything has failed,
// here or on another shard: what that one lost may have been what this one was for, and nobody
// would be told a second time (rule 13).
func (s *shard) doubtFlush(op *disk.Operation) {
	switch op.Kind {
	case disk.SyncFilesystem:
		if err := op.Err; err != nil && !isClosed(err) && !s.faults.retryFailedFlush.on() {
			s.volume.fileSystem.Load().syncFailed.CompareAndSwap(nil, &err)
		}
	case disk.Flush, disk.SyncDirectory:
	default:
		if op.Flags&disk.Durable == 0 {
			return
		}
	}
	if failed := s.volume.fileSystem.Load().syncFailed.Load(); failed != nil && op.Err == nil {
		op.Err = *failed
	}
}

// report tells the replicas of all logs whose frontiers moved, once each.
func (s *shard) report() {
	for s.changed.count > 0 {
		s.changed.pop().reportFrontiers()
	}
	s.joins.resumeWoken()
	s.publishStates()
}

// poison ends all logs: a flush of everything failed and names no file, or the
// journal is broken.
func (s *shard) poison(cause error) {
	if s.err == nil {
		s.logger.Error("fsync of the file system or the commit journal failed: every log of the shard is poisoned until the disk is reopened",
			"shard", s.number, "error", cause)
		s.failDisk(cause)
	}
	s.failLogs(cause)
}

// failLogs poisons the shard and its logs.
func (s *shard) failLogs(cause error) {
	if s.err == nil {
		s.err = fmt.Errorf("shard %d: %w", s.number, cause)
		s.counters.shardPoisoned.Store(1)
	}
	for l := range s.logs.all {
		l.fail(cause)
	}
	for _, w := range s.commit.syncs {
		s.wakeJob(w.job)
	}
}

// end closes the shard after its disk is gone: nothing waits for ever.
func (s *shard) end() {
	if s.closed {
		return
	}
	s.closed, s.closing = true, true
	for _, m := range append(s.taken[s.takenAt:], s.inbox.close()...) {
		switch {
		case m.group != nil:
			m.group.refuse(s.number, ErrClosed)
		case m.read != nil:
			refuseRead(m.read, ErrClosed)
		case m.count != nil, m.resume != nil:
			s.handle(m)
		case m.moved != nil:
			s.arrived(m.moved) // closed with the others below
		case m.call != nil:
			m.call.finish(ErrClosed)
		}
	}
	s.taken, s.takenAt = nil, 0
	s.abandonJobs()
	s.abandonArrivals()
	for l := range s.logs.all {
		l.shut(ErrClosed)
	}
	s.joins.stop()
	s.joins.resumeWoken()
	s.reads.end()
	s.tail.end()
	s.journal.end()
	s.relayElsewhere()
}

func refuseRead(read *Read, err error) {
	for i := range read.Parts {
		part := &read.Parts[i]
		part.Batches, part.Bytes, part.Err = part.Batches[:0], 0, err
	}
	read.Done(read)
}

// roundUp is the whole blocks that n bytes take.
func roundUp(n int64) int64 { return plan.RoundUp(n) }

// isShortage says whether err is a lack of space or of file descriptors, which ends
// by itself. Nothing was done when it is: descriptors are missed by opening alone,
// before the first byte is written or flushed.
func isShortage(err error) bool {
	return isFull(err) || errors.Is(err, errProcessFiles) || errors.Is(err, errSystemFiles)
}
