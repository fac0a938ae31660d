package engine

import (
	"errors"
	"fmt"
	"slices"

	"ringlog/engine/scheduler"
)

// A log's lifecycle has three parts: the lists of its shard that it is in, the holds that count the work in flight on
// it, and its state. All three belong to the shard that has the log.
//
// Invariants:
//
//   - A shard queues logs only in a logList. A log is in each list at most once, and knows which lists it is in.
//   - A log that has left its shard, by a move, a deletion, a failed open or the end of the shard, is in none of that
//     shard's lists. Whoever takes a log from a list may therefore use it until the next wait.
//   - Work that uses a log across a wait counts a hold on it. A job that keeps a *Log without a hold must ask
//     shard.holds or shard.owns after each wait and before it reads any field, because the log may belong to another
//     thread by then.
//   - Whether work is in flight follows from the lists and the holds alone (Log.busy). The tables listRules and
//     holdRules say which operations wait for each.
//   - The state changes only by Log.transition, according to the table transitions.
//
// A new mechanism adds a row to listRules or holdRules. Moves, truncations and deletions then take it into account.
// Stepper.CheckLogs verifies the invariants, and the crash tests call it after every loop iteration.

// operations is a set of the operations that wait for a log's work in flight.
type operations uint8

const (
	// forMove is a move to another shard or disk. Another thread continues with the log, so nothing may be under way.
	forMove operations = 1 << iota
	// forTruncation is a truncation, a reset or the replay after a repair. It waits for what would change the files
	// or the offsets afterwards. It does not wait for readers, which it overtakes (view.go).
	forTruncation
	// forClose is a deletion or a shutdown. It waits only for what uses the log's files and memory, because the log
	// may be poisoned, and then its queued work never ends.
	forClose
)

// listID names one of a shard's lists. The lists of the append path come first, so that they share a cache line.
type listID uint8

const (
	noList listID = iota
	listWritable
	listChanged
	listRestated
	listLight
	listHeavy
	listWriters
	listUnflushed
	listBackQueue
	listBackDue
	listBackWaiting
	listDelayed
	listStarved
	listFileCheck
	listOpen
	listLoading
	listDeleting
	listTrim
	listRotation
	listRetention
	listRewrite
	listEpochSave
	listCount
)

// listRule describes a list.
type listRule struct {
	name string
	// awaited is the operations that wait until the log is out of the list. A list that none waits for is only a
	// reminder: the log leaves it as soon as it is detached from the shard.
	awaited operations
}

var listRules = [listCount]listRule{
	listWritable:    {name: "writable", awaited: forMove},
	listChanged:     {name: "changed", awaited: forMove},
	listRestated:    {name: "restated", awaited: forMove},
	listLight:       {name: "light turn", awaited: forMove | forTruncation},
	listHeavy:       {name: "turn", awaited: forMove | forTruncation},
	listWriters:     {name: "write window", awaited: forMove | forTruncation},
	listUnflushed:   {name: "unflushed", awaited: forMove},
	listBackQueue:   {name: "write-back", awaited: forMove},
	listBackDue:     {name: "write-back due", awaited: forMove},
	listBackWaiting: {name: "write-back waiting", awaited: forMove},
	listDelayed:     {name: "delayed by staging", awaited: forMove},
	listStarved:     {name: "starved"},
	listFileCheck:   {name: "file check"},
	listOpen:        {name: "open"},
	listLoading:     {name: "loading"},
	listDeleting:    {name: "deleting"},
	listTrim:        {name: "trim"},
	listRotation:    {name: "rotation of file checks"},
	listRetention:   {name: "retention"},
	listRewrite:     {name: "rewrite of trimmed segments"},
	listEpochSave:   {name: "epoch save"},
}

// initLists registers the shard's lists.
func (s *shard) initLists() {
	s.lists = [listCount]*logList{
		listWritable:    &s.writable,
		listChanged:     &s.changed,
		listRestated:    &s.restated,
		listLight:       &s.queue.light,
		listHeavy:       &s.queue.logs,
		listWriters:     &s.queue.writers,
		listUnflushed:   &s.commit.logs,
		listBackQueue:   &s.journal.pace.queue,
		listBackDue:     &s.journal.pace.due,
		listBackWaiting: &s.journal.pace.waiting,
		listDelayed:     &s.stage.delayed,
		listStarved:     &s.starved,
		listFileCheck:   &s.fileCheck.queue,
		listOpen:        &s.logs,
		listLoading:     &s.loads.logs,
		listDeleting:    &s.deleting,
		listTrim:        &s.journal.trim.logs,
		listRotation:    &s.fileCheck.rotation,
		listRetention:   &s.checkpointer.due.logs,
		listRewrite:     &s.checkpointer.rewrites.logs,
		listEpochSave:   &s.checkpointer.epochs.queue,
	}
	for id := noList + 1; id < listCount; id++ {
		s.lists[id].id = id
	}
}

// logList is a shard's list of logs, in order of arrival. Adding and removing take amortized constant time, and only
// growth allocates. A removal leaves a gap, so the list may change during an iteration, also across a wait.
type logList struct {
	slots     []*Log // nil where a log was removed
	head      int    // index of the first log
	count     int
	iterating int // calls of all that have not returned; logs keep their slots meanwhile
	id        listID
}

// in reports whether the log is in a list of its shard.
func (l *Log) in(id listID) bool { return l.slots[id] != 0 }

// push adds l at the end, unless it is in the list already.
func (q *logList) push(l *Log) {
	if !l.in(q.id) {
		q.add(l)
	}
}

func (q *logList) add(l *Log) {
	if q.id == noList {
		panic("engine: a list of logs is missing from initLists")
	}
	if l.phase == phaseRetired { // a late completion has nothing left to do for it
		return
	}
	if len(q.slots) == cap(q.slots) && q.count <= len(q.slots)/2 {
		q.closeGaps()
	}
	q.slots = append(q.slots, l)
	q.count++
	l.slots[q.id] = int32(len(q.slots))
}

// remove takes l out of the list, if it is there. REQUIRES: l belongs to the list's shard.
func (q *logList) remove(l *Log) {
	if !l.in(q.id) {
		return
	}
	q.slots[l.slots[q.id]-1] = nil
	l.slots[q.id] = 0
	q.count--
	for q.head < len(q.slots) && q.slots[q.head] == nil {
		q.head++
	}
	if q.sparse() {
		q.closeGaps()
	}
}

// sparse reports whether the list is empty, or an iteration would meet more gaps than logs.
func (q *logList) sparse() bool { return q.count == 0 || len(q.slots)-q.head > 2*q.count }

// closeGaps moves the logs to the first slots, unless an iteration is under way.
func (q *logList) closeGaps() {
	if q.iterating > 0 {
		return
	}
	kept := q.slots[:0]
	for i := q.head; i < len(q.slots); i++ {
		if l := q.slots[i]; l != nil {
			q.slots[i] = nil
			kept = append(kept, l)
			l.slots[q.id] = int32(len(kept))
		}
	}
	q.slots, q.head = kept, 0
}

// front returns the first log, or nil.
func (q *logList) front() *Log {
	if q.count == 0 {
		return nil
	}
	return q.slots[q.head]
}

// pop removes and returns the first log. REQUIRES: the list is not empty.
func (q *logList) pop() *Log {
	l := q.slots[q.head]
	q.remove(l)
	return l
}

func (q *logList) clear() {
	for q.count > 0 {
		q.pop()
	}
}

// all yields the logs that are in the list at the start and have not been removed when their turn comes.
func (q *logList) all(yield func(*Log) bool) {
	q.iterating++
	defer q.endIteration() // staging recovers from a page fault in its loop
	for i, end := q.head, len(q.slots); i < end; i++ {
		if l := q.slots[i]; l != nil && !yield(l) {
			break
		}
	}
}

func (q *logList) endIteration() {
	q.iterating--
	if q.sparse() {
		q.closeGaps()
	}
}

// contains reports whether match is true for a log in the list. It must not change the list.
func (q *logList) contains(match func(*Log) bool) bool {
	return slices.ContainsFunc(q.slots[q.head:], func(l *Log) bool { return l != nil && match(l) })
}

// snapshot returns the logs. Unlike the list, it keeps those that leave the shard.
func (q *logList) snapshot() []*Log {
	return slices.AppendSeq(make([]*Log, 0, q.count), q.all)
}

// holdKind names a kind of work in flight on a log. The kinds of the append path come first.
type holdKind uint8

const (
	holdWrite     holdKind = iota // a write to a segment
	holdFrame                     // an entry in a journal frame that is not durable yet
	holdRound                     // a file in an fsync round; both rounds can cover the same records, so all may be durable already
	holdPin                       // a pin on one of its files, which is neither closed nor reused meanwhile
	holdJob                       // a job that works on the log, or is within a view of it
	holdRename                    // a rename that a job began within a view
	holdPrepare                   // the job that prepares space
	holdRewrite                   // compaction, a repair or the rewrite of a trimmed segment
	holdRetention                 // the job that rolls and deletes segments
	holdRecycle                   // a job that recycles files which have left the log
	holdCount
)

// holdRules gives the operations that wait for each kind of hold, in addition to a move, which waits for all.
var holdRules = [holdCount]operations{
	holdWrite:   forTruncation | forClose,
	holdFrame:   forTruncation,            // a journal that has failed never finishes a frame, so a close cannot wait
	holdRound:   forTruncation | forClose, // an fsync that ended after a truncation would report the old end as durable
	holdPin:     forClose,
	holdJob:     forClose,
	holdRename:  forTruncation | forClose,
	holdPrepare: forTruncation | forClose,
	holdRewrite: forTruncation | forClose,
	// Retention needs metaLock, and stops when it finds a truncation.
	holdRetention: forClose,
	// A truncation waits for recycling later, under metaLock, when no more can begin (forgetFreed).
	holdRecycle: forClose,
}

func (l *Log) hold(kind holdKind)      { l.holds[kind]++ }
func (l *Log) release(kind holdKind)   { l.holds[kind]-- }
func (l *Log) held(kind holdKind) bool { return l.holds[kind] > 0 }

// pin keeps the file from being closed or reused until unpin.
func (f *segmentFile) pin() {
	f.pins++
	f.log.hold(holdPin)
}

func (f *segmentFile) unpin() {
	f.pins--
	f.log.release(holdPin)
}

// busy reports whether the log has work in flight that op waits for. ownJobs is how many of holdJob are the caller's.
func (l *Log) busy(op operations, ownJobs int32) bool {
	for kind, count := range l.holds {
		if holdKind(kind) == holdJob {
			count -= ownJobs
		}
		if count > 0 && (forMove|holdRules[kind])&op != 0 {
			return true
		}
	}
	for id := noList + 1; id < listCount; id++ {
		if l.in(id) && listRules[id].awaited&op != 0 {
			return true
		}
	}
	return false
}

// atRest reports whether the log can move: its segments have everything, durably, and nothing is in flight. It does not
// wait for a checkpoint, because checkpoints can follow each other without a pause. A job stays in flushWaiters after it
// has been overtaken and has released its hold, and another shard must never wake it.
func (l *Log) atRest() bool {
	return l.usable() == nil && l.flushedAll() && !l.busy(forMove, 0) && len(l.flushWaiters) == 0
}

// drain waits until nothing uses the log's files and memory, except ownJobs.
func (l *Log) drain(j *job, ownJobs int32) error {
	return j.until(func() bool { return !l.busy(forClose, ownJobs) })
}

// attach makes l one of the shard's open logs.
func (s *shard) attach(l *Log) {
	s.names[l.id] = l
	s.logs.push(l)
	s.fileCheck.rotation.push(l)
	s.counters.logs.Add(1)
}

// detach is the opposite of attach. The log stays in the lists that stand for work in flight, until leaveLists.
func (s *shard) detach(l *Log) {
	delete(s.names, l.id)
	s.counters.logs.Add(-1)
	for id := noList + 1; id < listCount; id++ {
		if listRules[id].awaited == 0 {
			s.lists[id].remove(l)
		}
	}
}

// leaveLists takes a log out of all lists and timers of the shard. What the log had left to publish is published first.
func (s *shard) leaveLists(l *Log) {
	if l.in(listChanged) {
		l.reportFrontiers()
	}
	if l.in(listRestated) {
		l.publishState()
	}
	s.queue.forget(l)
	for _, list := range s.lists[noList+1:] {
		list.remove(l)
	}
	s.clearTimers(l)
}

func (s *shard) clearTimers(l *Log) {
	s.timers.clear(&l.lazy.timer)
	s.timers.clear(&l.side.retry)
	s.timers.clear(&l.space.retry)
}

// retire ends the lifecycle of a closed log.
func (s *shard) retire(l *Log) {
	s.leaveLists(l)
	l.releaseStored(l.next.offset)
	l.transition(retireLog)
}

// dropLists empties all lists of a shard that has ended or lost its disk. Nothing is published any more.
func (s *shard) dropLists() {
	for _, list := range s.lists[noList+1:] {
		for list.count > 0 {
			list.pop().transition(retireLog)
		}
	}
}

// logPhase is the state of a log on its shard:
//
//	open ◀──▶ moving      a move to another shard or disk: appends wait
//	  │         │
//	  ├─────────┴─▶ closing      shutdown: appends are rejected, and the log is saved
//	  ▼               │
//	closed ◀──────────┘      every request is rejected; work in flight ends
//	  │
//	  ▼
//	retired      in no list, and cannot enter one
//
// A truncation makes appends wait too. A move or a close can begin during a truncation and then waits for it, so each
// state but the last has a twin for that time. Whether a log is poisoned is independent of its state (Log.failed).
type logPhase uint8

const (
	phaseOpen logPhase = iota
	phaseTruncating
	phaseMoving
	phaseMovingTruncating
	phaseClosing
	phaseClosingTruncating
	phaseClosed
	phaseClosedTruncating
	phaseRetired
	phaseCount
)

// logEvent is what changes a log's state.
type logEvent uint8

const (
	beginTruncation logEvent = iota
	endTruncation
	beginMove
	endMove // the log has arrived, or stays
	beginClose
	endClose
	retireLog
)

// transitions gives the state after an event. An event that a state does not list leaves it unchanged: for example, a
// move that ends after shutdown has begun does not open the log again.
var transitions = [phaseCount]map[logEvent]logPhase{
	phaseOpen:              {beginTruncation: phaseTruncating, beginMove: phaseMoving, beginClose: phaseClosing, endClose: phaseClosed},
	phaseTruncating:        {endTruncation: phaseOpen, beginMove: phaseMovingTruncating, beginClose: phaseClosingTruncating, endClose: phaseClosedTruncating},
	phaseMoving:            {beginTruncation: phaseMovingTruncating, endMove: phaseOpen, beginClose: phaseClosing, endClose: phaseClosed},
	phaseMovingTruncating:  {endTruncation: phaseMoving, endMove: phaseTruncating, beginClose: phaseClosingTruncating, endClose: phaseClosedTruncating},
	phaseClosing:           {beginTruncation: phaseClosingTruncating, endClose: phaseClosed},
	phaseClosingTruncating: {endTruncation: phaseClosing, endClose: phaseClosedTruncating},
	phaseClosed:            {beginTruncation: phaseClosedTruncating, retireLog: phaseRetired},
	phaseClosedTruncating:  {endTruncation: phaseClosed, retireLog: phaseRetired},
	phaseRetired:           {},
}

func (l *Log) transition(event logEvent) {
	if next, ok := transitions[l.phase][event]; ok {
		l.phase = next
	}
}

// closeWith is transition for beginClose and endClose. Requests are rejected with cause from now on.
func (l *Log) closeWith(event logEvent, cause error) {
	l.transition(event)
	l.closeCause = fmt.Errorf("%w: %s", cause, l.label)
}

func (l *Log) moving() bool  { return l.phase == phaseMoving || l.phase == phaseMovingTruncating }
func (l *Log) closing() bool { return l.phase == phaseClosing || l.phase == phaseClosingTruncating }
func (l *Log) closed() bool  { return l.phase >= phaseClosed }

func (l *Log) truncating() bool {
	const phases = 1<<phaseTruncating | 1<<phaseMovingTruncating | 1<<phaseClosingTruncating | 1<<phaseClosedTruncating
	return phases&(uint(1)<<l.phase) != 0
}

// startTruncation makes appends wait until stopTruncation.
func (l *Log) startTruncation(t truncation) {
	l.truncation = t
	l.transition(beginTruncation)
}

func (l *Log) stopTruncation() {
	l.truncation = truncation{}
	l.transition(endTruncation)
}

// These are the answers to "may I touch this log":
//
//	shard.holds     may this thread use the log's fields?
//	shard.owns      do the log's requests come to this shard?
//	Log.usable      does it accept appends and changes?
//	Log.steady      may background work change its files?
//
// holds and owns may be asked about any log, the others only about one that the shard has. A reader asks its view
// instead (view.go).

// holds reports whether l is open on this shard. Otherwise it may belong to another goroutine.
func (s *shard) holds(l *Log) bool { return s.names[l.id] == l }

// owns reports whether l lives here and no move has redirected or paused its requests. Otherwise the caller may read only
// its published offsets.
func (s *shard) owns(l *Log) bool {
	return len(s.engine.shards) == 1 || (int(l.home.Load()) == s.number && int(l.holder.Load()) == s.number && !l.paused.Load())
}

// usable returns why the log is closed or poisoned, or nil.
func (l *Log) usable() error {
	if l.closed() {
		return l.closeCause
	}
	return l.failed
}

// steady reports whether the log is usable, and neither moving nor being truncated. A log that began to close during a
// move is steady, because that move will fail.
func (l *Log) steady() bool {
	return l.failed == nil && (l.phase == phaseOpen || l.phase == phaseClosing)
}

// mayMaintain reports whether background work that a shutdown should not wait for may begin or continue on l.
func (s *shard) mayMaintain(l *Log) bool { return s.holds(l) && !s.closing && l.steady() }

// CheckLogs returns an error if a shard breaks an invariant of the logs' lifecycle. Tests call it between turns.
func (s *Stepper) CheckLogs() error {
	for _, shard := range s.shards {
		for _, list := range shard.lists[noList+1:] {
			if err := shard.checkList(list); err != nil {
				return fmt.Errorf("engine: shard %d, list %q: %w", shard.number, listRules[list.id].name, err)
			}
		}
	}
	return nil
}

func (s *shard) checkList(q *logList) error {
	count := 0
	for i, l := range q.slots {
		if l == nil {
			continue
		}
		count++
		if l.shard != s || int(l.slots[q.id]) != i+1 {
			return fmt.Errorf("%s has left the shard or the list", l.label)
		}
		if err := s.checkMember(q, l); err != nil {
			return fmt.Errorf("%s: %w", l.label, err)
		}
	}
	if count != q.count {
		return fmt.Errorf("it has %d logs and counts %d", count, q.count)
	}
	return nil
}

func (s *shard) checkMember(q *logList, l *Log) error {
	isReminder := listRules[q.id].awaited == 0
	if isReminder && !s.holds(l) && !l.opening() {
		return errors.New("the log is not open on this shard")
	}
	if (l.path == scheduler.Queued) != (l.in(listLight) || l.in(listHeavy)) {
		return errors.New("the write path and the write queue disagree")
	}
	if slices.Min(l.holds[:]) < 0 {
		return fmt.Errorf("a hold was released twice: %v", l.holds)
	}
	if l.metaLock.held && !l.held(holdJob) && l.usable() == nil && s.holds(l) {
		return errors.New("a job has metaLock without a hold")
	}
	// A frame that is not due yet waits for a timer, and not for an operation.
	mayHold := s.closed || !s.hasNothingInFlight() || l.usable() != nil || l.held(holdFrame)
	if !mayHold && slices.Max(l.holds[:]) > 0 {
		return fmt.Errorf("holds are left without a job or an operation: %v", l.holds)
	}
	if l.phase == phaseRetired {
		return errors.New("the log is retired")
	}
	return nil
}

// hasNothingInFlight reports whether the shard has no job and no disk operation.
func (s *shard) hasNothingInFlight() bool {
	return !s.detached && s.disk.InFlight() == 0 && len(s.jobs) == s.jobsEnded
}
