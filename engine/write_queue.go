package engine

import (
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
)

// The write queue orders the logs that have bytes to write, and the window admits their writes.
//
// Invariants:
//
//   - Both only delay and route writes. They have no part in what counts as durable.
//   - A log is in writeQueue.light or writeQueue.logs exactly while its path is scheduler.Queued.
//   - A log returns to the journal only after all of its direct writes are fsynced.

// writeQueue carries out package scheduler, which explains it. It only delays and routes writes, and has no part in
// what counts as durable. It orders the logs, and the window admits their writes.
type writeQueue struct {
	policy scheduler.Shard
	forced bool // by Stepper.GroupWrites

	light, logs logList // those whose state is Queued
	bytes       int64   // that they have pending, about
	inTurn      bool    // a log has its turn, which includes one direct write

	writers     logList // have direct writes that wait for the window
	writer      *Log    // the first of them, during its call of submitWrites
	writerWaits bool    // that call has found the window closed
	sent        int64   // by the first of them

	topics [topicMeters]scheduler.Meter
	admission

	flushTimer timer
	savedAt    time.Duration // see defersSave
}

// topicMeters bounds the memory for the load of topics. Two that share a meter look heavier than they are.
const topicMeters = 1024

// logRoute is a log's part of the write policy.
type logRoute struct {
	path         scheduler.State
	queuedAt     time.Duration // when it entered writeQueue.light or writeQueue.logs
	windowAt     time.Duration // when it entered writeQueue.writers
	counted      int64         // bytes in writeQueue.bytes
	uploadsUntil time.Duration // see backgroundCost
	copying      bool          // to another disk
	serial       int           // see scheduler.Log
	topic        uint32        // index in writeQueue.topics
	load         scheduler.Meter
	weight       scheduler.Weight // at its last append
}

// topicMeter returns the meter for a label such as "orders-3".
func topicMeter(label string) uint32 {
	return crc32.ChecksumIEEE([]byte(strings.TrimRight(label, "0123456789"))) % topicMeters
}

// awaitsWindow reports whether the log's direct writes wait for the window.
func (l *Log) awaitsWindow() bool {
	w := &l.shard.queue
	return l.in(listWriters) && (w.writer != l || w.writerWaits)
}

// awaitWindow queues the log behind the other writers.
func (w *writeQueue) awaitWindow(l *Log) {
	l.windowAt = l.shard.now
	w.writers.push(l)
}

// forget takes back what a log that leaves the shard has pending.
func (w *writeQueue) forget(l *Log) {
	if l.path == scheduler.Queued {
		w.bytes -= l.counted
		l.path, l.counted = scheduler.Journaling, 0
	}
	if w.writers.front() == l {
		w.sent = 0
	}
}

// light reports whether the log goes ahead of the others, also with so many more bytes.
func (l *Log) light(more int64) bool {
	backlog := min(l.pending(), l.unsubmitted()) + more
	if l.path.Direct() {
		backlog = l.unsubmitted() + more
	}
	return l.shard.queue.policy.Light(l.weight) && backlog <= scheduler.LightBytesMax
}

// queued counts the logs that wait for a turn.
func (w *writeQueue) queued() int { return w.light.count + w.logs.count }

// longestWait returns how long the first log has been waiting.
func (w *writeQueue) longestWait(s *shard) (wait time.Duration) {
	for _, queue := range [...]*logList{&w.light, &w.logs} {
		if l := queue.front(); l != nil {
			wait = max(wait, s.since(l.queuedAt))
		}
	}
	if l := w.writers.front(); l != nil {
		wait = max(wait, s.since(l.windowAt))
	}
	return wait
}

// weigh brings the log's weight up to date, with so many new bytes.
func (w *writeQueue) weigh(l *Log, bytes int64) {
	l.load.Add(l.shard.now, bytes)
	w.topics[l.topic].Add(l.shard.now, bytes)
	l.weight = scheduler.Weigh(l.load, w.topics[l.topic])
}

// takesReserve reports whether a batch may use the memory and journal space that are kept for light logs.
func (l *Log) takesReserve(bytes int64) bool {
	l.shard.queue.weigh(l, 0) // it may have been idle since it was heavy
	return l.light(l.waiting.bytesUpTo(scheduler.LightBytesMax) + bytes)
}

// appending counts a batch that is about to be added to the log.
func (w *writeQueue) appending(l *Log, bytes int64) {
	w.weigh(l, bytes)
	w.policy.Appended(l.weight, bytes, l.backgroundCost())
	if readers := l.laggingReaders(); readers > 0 {
		w.policy.Chased(l.shard.now, bytes, readers)
	}
	if l.serial++; l.durable < l.next.offset {
		l.serial = 0
	}
}

// decide returns the log's next state, and the bytes that it applies to.
func (l *Log) decide(hasTurn bool) (next scheduler.State, pending int64) {
	s := l.shard
	switch {
	case l.usable() != nil:
	case l.path.Direct():
		pending = l.unsubmitted()
	default:
		l.takeFlushed()
		pending = l.pending()
	}
	return scheduler.Decide(scheduler.Log{
		State: l.path, Pending: pending, Unwritten: l.unsubmitted(), HasTurn: hasTurn, Light: l.light(0), InFrames: l.held(holdFrame) && !s.faults.directInFlight.on(),
		Relaxed: l.config.relaxed(), Staged: l.mayDelay(), Overwrite: pending > 0 && l.active.overwrites(), Serial: l.serial,
		Deferred: l.defersCheckpoint(),
	}, s.queue.policy.Conditions(s.journal.frameBytes, s.short != nil && !s.journal.hasRoom(false))), pending
}

// route is called when a log may have something new to write.
func (l *Log) route() {
	journals := l.shard.journal.enabled()
	if !journals || l.back.allowed != backNone {
		l.submitWrites()
	}
	if journals {
		l.enter(l.decide(false))
	}
}

// enter puts the log into a state, and starts what that state does.
func (l *Log) enter(next scheduler.State, pending int64) {
	s, w, before := l.shard, &l.shard.queue, l.path
	switch l.path = next; {
	case next != scheduler.Queued:
		pending = 0
	case before == next:
	case l.light(0):
		l.queuedAt = s.now
		w.light.push(l)
	default:
		l.queuedAt = s.now
		w.logs.push(l)
	}
	w.bytes, l.counted = w.bytes+pending-l.counted, pending
	switch next {
	case scheduler.Draining:
		s.journal.flushNow() // a relaxed log's entry would wait for the clock
	case scheduler.Writing, scheduler.Syncing:
		if l.submitWrites(); l.writes.chunk == nil {
			l.path = l.path.Submitted()
		}
		if !before.Direct() {
			s.commit.want(l) // for what was written back before
		}
		l.leaveDirect()
	}
}

// leaveDirect lets the log use the journal again once all of its direct writes are fsynced (rule 3).
func (l *Log) leaveDirect() {
	early := l.shard.faults.leaveDirectEarly.on() && !l.held(holdWrite) // bytes in flight would send the log direct again, without end
	unsynced := l.held(holdWrite) || l.flushed.offset < l.completed.offset
	if l.path != scheduler.Syncing || l.awaitsWindow() || unsynced && !early {
		return
	}
	l.path = scheduler.Journaling
	l.takeFlushed()
	if early {
		l.restartRun(l.completed)
	}
	if l.pending() > 0 {
		l.wantWrites()
	}
}

// serve starts all writes that may start: those of light logs, then those of the three sources that share the window.
func (w *writeQueue) serve(s *shard) {
	for w.light.count > 0 && w.takeTurn(s, &w.light) {
	}
	if s.saturated() { // heavy logs would fill the frame
		s.journal.finishFrame()
	}
	for again := true; again; {
		before := w.sources
		w.serveTurns(s)
		w.serveWriters(s)
		w.sources[fromWriteBack].waiting = false
		s.writeBack()
		again = w.waiting() && w.sources != before // one may have yielded to another
	}
	if !w.waiting() && !w.paced {
		s.timers.clear(&w.timer)
	}
}

// serveTurns gives the queued logs their turns, oldest first, for as long as the policy and the journal allow.
func (w *writeQueue) serveTurns(s *shard) {
	w.sources[fromTurns].waiting, w.paced = false, false
	for range w.logs.count {
		if !w.admitsTurn(s) {
			break
		}
		if w.takeTurn(s, &w.logs) {
			continue
		}
		if s.short == nil {
			break
		}
		w.logs.push(w.logs.pop()) // the journal cannot be trimmed, and later logs may not need it
	}
	s.journal.finishFrame()
}

// takeTurn sends the bytes of the first log in a queue, unless they have to wait for a frame.
func (w *writeQueue) takeTurn(s *shard, queue *logList) bool {
	l, light := queue.front(), queue == &w.light
	next, pending := l.decide(true)
	if pending > 0 && next == scheduler.Journaling && !s.journal.add(l, light) {
		return false
	}
	if !light {
		w.policy.TookTurn(s.now, pending)
	}
	queue.pop()
	w.inTurn = !light
	l.enter(next, pending)
	if w.inTurn = false; l.awaitsWindow() { // the turn pays for the rest, or unfinished turns would pile up
		w.sources[fromTurns].sent += min(l.unsubmitted(), scheduler.OverlapBytes)
	}
	return true
}

// serveWriters continues direct writes. A log keeps the window until it has written enough for an fsync.
func (w *writeQueue) serveWriters(s *shard) {
	w.sources[fromWriters].waiting = false // the log that waited may have been deleted
	for w.writers.count > 0 && w.admits(s, fromWriters) {
		l := w.writers.front()
		w.writer, w.writerWaits = l, false
		l.route()
		w.writer = nil
		if w.writerWaits && w.sent < scheduler.OverlapBytes {
			return
		}
		w.writers.pop()
		w.sent = 0
		if w.writerWaits {
			w.awaitWindow(l)
		}
	}
}

// admitsDirect reports whether the log may write a piece directly now. Otherwise it is routed again when it may.
func (w *writeQueue) admitsDirect(l *Log) bool {
	first := w.writers.count == 0 || w.writer == l && w.sent < scheduler.OverlapBytes
	switch {
	case l.awaitsWindow():
		return false
	case w.inTurn:
		w.inTurn, w.admitted = false, fromTurns
	case !first || !w.admits(l.shard, fromWriters):
		if w.writer == l {
			w.writerWaits = true
		} else {
			w.awaitWindow(l)
		}
		return false
	}
	if w.writer == l {
		w.sent += plan.PieceBytes
	}
	return true
}

// delaysFlush reports whether the next front round waits for more writes.
func (w *writeQueue) delaysFlush(s *shard, files int) bool {
	at := s.commit.front.startedAt + w.policy.SyncDelay(files, w.longestWait(s))
	if at <= s.now || w.forced {
		s.timers.clear(&w.flushTimer)
		return false
	}
	s.timers.set(&w.flushTimer, at, w)
	return true
}

// expire only makes the shard turn.
func (*writeQueue) expire(*shard) {}

// defersSave spreads the periodic saves of side files on a saturated device. Logs with equal load are all due at once.
func (w *writeQueue) defersSave(l *Log) bool {
	const spacing = 250 * time.Millisecond
	if l.shard.saturated() && l.shard.since(w.savedAt) < spacing && l.side.bytes < 2*sideBytes {
		return true
	}
	w.savedAt = l.shard.now
	return false
}

// source is one of the kinds of writes that share a shard's window. While several wait, each gets the same number of bytes.
type source uint8

const (
	fromTurns     source = iota // queued logs
	fromWriters                 // direct writes
	fromWriteBack               // second copies, also for trims
	sourceCount
)

type sourceShare struct {
	sent    int64
	waiting bool
}

// admission is the part of writeQueue that decides whose write starts next.
type admission struct {
	sources  [sourceCount]sourceShare
	admitted source // last
	level    int64  // what it had sent until then
	paced    bool   // a turn waits for the pace
	probing  bool   // the write that was admitted last found the disk idle

	timer, reportTimer timer
}

// sharedDevice is the policy's view of a disk, for all of its shards.
type sharedDevice struct {
	probeAt, transferProbeAt atomic.Int64 // when the next probes are due
	published                struct {     // see DiskStatus and BackgroundPace
		load, capacity, saturatedFor, waitedFor atomic.Int64
		backgroundYields                        atomic.Bool
	}

	sync.Mutex
	scheduler.Device
	logged   scheduler.Load
	logAgain time.Duration
}

// publish stores only what has changed, so that readers keep their cache line. REQUIRES: d is locked.
func (d *sharedDevice) publish() {
	p := &d.published
	storeChanged(&p.load, int64(d.Load))
	storeChanged(&p.capacity, int64(d.Capacity))
	storeChanged(&p.saturatedFor, int64(d.SaturatedFor))
	storeChanged(&p.waitedFor, int64(d.WaitedFor))
	if p.backgroundYields.Load() != d.BackgroundYields() {
		p.backgroundYields.Store(d.BackgroundYields())
	}
}

func storeChanged(a *atomic.Int64, value int64) {
	if a.Load() != value {
		a.Store(value)
	}
}

func (d *sharedDevice) describe(now time.Duration, status *DiskStatus) {
	d.Lock()
	status.Latency, status.LatencyAge = d.Latency.At(now), d.Latency.Age(now)
	d.Unlock()
	status.WriteCapacity, status.SaturatedFor = d.published.capacity.Load(), time.Duration(d.published.saturatedFor.Load())
	status.WaitedFor = time.Duration(d.published.waitedFor.Load())
	if status.Err == nil {
		status.WriteLoad = int(d.published.load.Load())
	}
}

// loadLogInterval limits how often a disk's change of state is logged.
const loadLogInterval = time.Minute

// saturated reports whether the device is short of bandwidth, so that optional writes should wait.
func (s *shard) saturated() bool { return s.queue.policy.Load != scheduler.Spare }

func (a *admission) waiting() bool {
	return a.sources[fromTurns].waiting || a.sources[fromWriters].waiting || a.sources[fromWriteBack].waiting
}

// backlog returns about how many bytes wait for the device.
func (w *writeQueue) backlog(s *shard) int64 {
	switch {
	case w.writers.count > 0, s.starved.count > 0 && s.journal.full():
		return scheduler.OverlapBytes
	case w.paced, w.sources[fromTurns].waiting:
		return w.bytes
	}
	return 0
}

// measure runs before and after each wait for the disk.
func (w *writeQueue) measure(s *shard) {
	if w.policy.Observe(s.now, w.backlog(s)) && !w.forced {
		w.report(s)
	}
}

// report takes the disk's lock, at most a hundred times a second.
func (w *writeQueue) report(s *shard) {
	d := &s.volume.writes
	d.Lock()
	d.Report(s.now, s.slot, &w.policy)
	d.publish()
	changed := d.Load != d.logged
	logs := changed && s.now >= d.logAgain
	if logs {
		d.logged, d.logAgain = d.Load, s.now+loadLogInterval
	}
	d.Unlock()
	if logs {
		s.logger.Info("disk write load changed", "directory", s.options.Directory, "state", w.policy.Load.String(), "capacity_bytes_per_second", int64(w.policy.Capacity))
	}
	storeChanged(&s.counters.slowdown, d.pace().Slowdown)
	if changed || s.saturated() || w.policy.BackgroundYields() { // the state must end without further appends too
		s.timers.set(&w.reportTimer, s.now+scheduler.Period, w)
	}
}

// diskIdle reports whether no shard of the disk has a write in its window, or a transfer that counts against it.
func (s *shard) diskIdle() bool {
	writes := func(other *shard) bool { return other.counters.windowUsed.Load() }
	if s.queue.policy.WritesAwaitTransfers() && !s.transfersIdle() {
		return false
	}
	return s.queue.policy.InFlight()+s.journal.framed == 0 && !slices.ContainsFunc(s.volume.shards, writes)
}

// admitsTurn is admits for the first queued log.
func (w *writeQueue) admitsTurn(s *shard) bool {
	q, probeAt := &s.journal, time.Duration(s.volume.writes.probeAt.Load())
	soleFrame := q.writing == q.writingLight && w.policy.AdmitsSoleFrame(s.now, probeAt, w.bytes)
	if w.policy.FillsFrame(q.framed) {
		return true
	}
	if soleFrame {
		w.level = max(w.level, w.sources[fromTurns].sent)
		w.probing = w.policy.Probes(s.now, probeAt) && s.diskIdle()
		return true
	}
	if w.paced = w.policy.TurnAt() > s.now && !s.closing; w.paced {
		w.retryAt(s, w.policy.TurnAt())
		return false
	}
	return w.admits(s, fromTurns)
}

// admits reports whether a source may start a write now. Otherwise the shard turns again when that may have changed.
func (w *writeQueue) admits(s *shard, from source) bool {
	own := &w.sources[from]
	own.sent, own.waiting = max(own.sent, w.level), true // an idle source saves up no share
	for _, other := range w.sources {
		if other.waiting && other.sent < own.sent {
			return false
		}
	}
	if r := &s.commit.front; r.pending > 0 && w.policy.AwaitsFlush(s.since(r.startedAt), r.took, s.commit.unflushed) {
		w.retryAt(s, s.now+scheduler.Period)
		return false
	}
	probeAt := time.Duration(s.volume.writes.probeAt.Load())
	if at := w.policy.AdmitsAt(s.now, probeAt, s.journal.framed); at > s.now && !s.diskIdle() {
		w.retryAt(s, at)
		return false
	}
	w.admitted, w.level, own.waiting = from, own.sent, false
	w.probing = w.policy.Probes(s.now, probeAt) && s.diskIdle()
	return true
}

func (w *writeQueue) retryAt(s *shard, at time.Duration) {
	if w.timer.index == 0 || w.timer.at > at {
		s.timers.set(&w.timer, at, w)
	}
}

// submitted counts a write that goes to the device now.
func (w *writeQueue) submitted(s *shard, write *scheduler.Operation, from source) {
	w.sources[from].sent += write.Cost()
	if write.At, write.Probe = s.now, w.probing && !write.Light; write.Probe {
		w.scheduleProbe(s)
	}
	if w.policy.Submitted(*write); s.saturated() {
		s.counters.writeGroups.Add(1)
	}
	w.publishUse(s)
}

// scheduleProbe writes to the disk's shared state at most ten times a second. It is not inlined, because the cost budgets name it.
//
//go:noinline
func (w *writeQueue) scheduleProbe(s *shard) {
	if at := &s.volume.writes.probeAt; int64(s.now) >= at.Load() {
		at.Store(int64(w.policy.NextProbe(s.now)))
	}
}

func (w *writeQueue) completed(s *shard, write scheduler.Operation, direct bool) {
	w.policy.Completed(s.now, write, direct)
	w.probing = false
	w.publishUse(s)
}

func (w *writeQueue) publishUse(s *shard) {
	if used := w.policy.InFlight() > 0; used != s.counters.windowUsed.Load() {
		s.counters.windowUsed.Store(used)
	}
}
