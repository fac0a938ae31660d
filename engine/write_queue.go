package engine

import (
	"hash/crc32"
	"strings"
	"time"

	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
)

// writeQueue carries out package writepolicy, which explains it. It only delays and routes writes, and has no part in
// what counts as durable. This file orders the logs, and write_window.go admits their writes.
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
