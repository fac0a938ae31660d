package engine

import (
	"sync"
	"time"

	"ringlog/internal/writepolicy"
)

// writeQueue carries out package writepolicy, which explains it. It only delays and routes writes, and has no part in
// what counts as durable.
type writeQueue struct {
	policy writepolicy.Shard
	forced bool // by Stepper.GroupWrites

	logs  deque[queuedLog] // those whose state is InQueue
	bytes int64            // that they have pending, about

	timer, flushTimer timer

	savedAt time.Duration // see defersSave
}

type queuedLog struct {
	log *Log
	at  time.Duration
}

// sharedDevice is the policy's view of a disk, for all of its shards.
type sharedDevice struct {
	sync.Mutex
	writepolicy.Device
}

// logRoute is a log's part of the write policy.
type logRoute struct {
	path    writepolicy.State
	counted int64 // bytes in writeQueue.bytes
	turnEnd int64 // the log's end offset when it began Writing
	serial  int   // see writepolicy.Log
}

func (s *shard) saturated() bool { return s.queue.policy.Saturated }

// measure runs at the start of each turn.
func (w *writeQueue) measure(s *shard) {
	backlog := writepolicy.Backlog{Bytes: s.unanswered, JournalFull: len(s.starved) > 0 && s.journal.full()}
	if w.policy.Observe(s.now, backlog) && !w.forced {
		w.report(s)
	}
}

// report takes the disk's lock, at most a hundred times a second.
func (w *writeQueue) report(s *shard) {
	d := &s.volume.writes
	d.Lock()
	defer d.Unlock()
	w.policy.Report(s.now, &d.Device, s.slot)
}

// appending counts a batch that is about to be added to the log.
func (w *writeQueue) appending(l *Log, bytes int64) {
	w.policy.Appended(l.shard.now, bytes)
	if l.serial++; l.durable < l.next.offset {
		l.serial = 0
	}
}

// decide returns the log's next state, and the bytes that it applies to.
func (l *Log) decide(hasTurn bool) (next writepolicy.State, pending int64) {
	s := l.shard
	switch {
	case l.usable() != nil:
	case l.path.Direct():
		pending = l.unsubmitted()
	default:
		l.takeFlushed()
		pending = l.pending()
	}
	return writepolicy.Decide(writepolicy.Log{
		State: l.path, Pending: pending, Unwritten: l.unsubmitted(), HasTurn: hasTurn, InFrames: l.inFlight > 0 && !s.faults.directInFlight,
		Relaxed: l.config.relaxed(), Staged: l.mayDelay(), Overwrite: pending > 0 && l.active.overwrites(), Serial: l.serial,
		SlowCopy: s.queue.policy.SlowCopy(pending),
	}, s.queue.policy.Conditions(s.journal.frameBytes, !s.journal.hasRoom())), pending
}

// route is called when a log may have something new to write.
func (l *Log) route() {
	if l.shard.saturated() && l.writes.boundary.offset >= l.turnEnd {
		l.path = l.path.Submitted() // a busy log might never catch up, and keep its turn
	}
	journals := l.shard.journal.enabled()
	if !journals || l.back.allowed != backNone {
		l.submitWrites()
	}
	if journals {
		l.enter(l.decide(false))
	}
}

// enter puts the log into a state, and starts what that state does.
func (l *Log) enter(next writepolicy.State, pending int64) {
	s, w, before := l.shard, &l.shard.queue, l.path
	if l.path = next; !next.InQueue() {
		pending = 0
	} else if !before.InQueue() {
		w.logs.push(queuedLog{l, s.now})
	}
	w.bytes, l.counted = w.bytes+pending-l.counted, pending
	if next == writepolicy.Writing && before != next {
		l.turnEnd = l.next.offset
	}
	switch next {
	case writepolicy.Draining:
		s.journal.flushNow() // a relaxed log's entry would wait for the clock
	case writepolicy.Writing, writepolicy.Syncing:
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
	early := l.shard.faults.leaveDirectEarly
	unsynced := l.writes.count > 0 || l.flushed.offset < l.completed.offset
	if l.path.Synced() == l.path || unsynced && !early {
		return
	}
	l.path = l.path.Synced()
	l.takeFlushed()
	if early {
		l.restartRun(l.completed)
	}
	if l.pending() > 0 {
		l.wantWrites()
	}
}

// serve gives the queued logs their turns, oldest first, for as long as the policy and the journal allow.
func (w *writeQueue) serve(s *shard) {
	q, queued := &s.journal, w.logs.count
	if queued == 0 {
		return
	}
	s.timers.clear(&w.timer)
	for range queued {
		if at := w.policy.TurnAt(q.framed); at > s.now && !s.closing {
			s.timers.set(&w.timer, at, w)
			break
		}
		if w.takeTurn(s) {
			continue
		}
		if s.short == nil {
			break
		}
		w.logs.push(w.logs.pop()) // the journal cannot be trimmed, and later logs may not need it
	}
	q.finishFrame()
	if s.saturated() && w.logs.count < queued {
		s.counters.writeGroups.Add(1)
	}
}

// takeTurn sends the first log's bytes, unless they have to wait for a frame.
func (w *writeQueue) takeTurn(s *shard) bool {
	first := *w.logs.front()
	next, pending := first.log.decide(true)
	if pending > 0 {
		if next == writepolicy.Journaling && !s.journal.add(first.log) {
			return false
		}
		w.policy.TookTurn(s.now, first.at, pending, next != writepolicy.Journaling)
	}
	w.logs.pop()
	first.log.enter(next, pending)
	return true
}

// delaysFlush reports whether the next front round waits for more writes.
func (w *writeQueue) delaysFlush(s *shard, files int) bool {
	at := s.commit.front.startedAt + w.policy.SyncDelay(files, w.logs.count > 0)
	if at <= s.now {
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
