package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
)

// A log moves between two shards of a disk without a copy of its files.
//
// Invariants:
//
//   - It moves only at rest (Log.atRest): its segments have all of its records durably, and nothing is in flight.
//   - Requests keep their order. The old shard handles all that it was sent, and the new one holds later ones until the log arrives.
//   - The new shard's checkpoint names the log before its journal has an entry of it. The old shard keeps its checkpoint
//     entry until the new checkpoint is durable.
//   - After sendAway, the old shard does not touch the log. A move that fails before letGo leaves it where it was.

// errMoved is returned inside the engine to a request that reached a shard which its log
// has left: it is sent again.
var errMoved = errors.New("engine: the log lives on another shard")

// errOtherDisk rejects a move to a shard that would not find the log's files.
var errOtherDisk = errors.New("engine: the log is on another disk or is moving to one")

// errLogBusy says that an automatic move has left a log alone.
var errLogBusy = errors.New("engine: the log is being compacted, repaired or truncated, lacks space, or is on a slow disk")

// moveBatchLogs bounds a moveBatch.
const moveBatchLogs = 256

// moving is one log on its way from one shard to another (rule 17: only when S = next).
//
//	old shard   flush, save ─▶ home = new ─▶ everything sent before is handled ─▶ rest ─▶ close files ─▶ hand over
//	new shard                     │ what is sent from here on waits, in order                             └─▶ go on
//
// Nobody else sees more of it than a pause: the *Log stays, and with it the replica,
// the frontiers and the appends that wait.
type moving struct {
	log   *Log
	to    *shard
	block []byte // what the block in which the log ends holds
	err   error  // why it does not come, or nil

	// What waits on the new shard.
	waiting appendQueue
	reads   []*Read
}

// Move makes a log live on the shard of this number, and ends a compaction pass or a repair for that. Appends and reads wait
// meanwhile, or get an empty answer; the log goes on where it was. The error is ErrUnknownLog, why the log
// cannot be flushed, or that there is no such shard; the log then stays where it is. It returns
// when the new place is durable.
func (e *Engine) Move(ctx context.Context, id LogID, number int) error {
	if number < 0 || number >= len(e.shards) {
		return fmt.Errorf("engine: there is no shard %d", number)
	}
	for {
		var from *shard
		l, err := askLog(ctx, e, id, func(j *job, l *Log) (*Log, error) {
			from = j.shard
			return l, nil
		})
		if err != nil || from.number == number {
			return err
		}
		if _, err := e.moveLogs(ctx, []*Log{l}, from, e.shards[number], noObstacle); !errors.Is(err, errMoved) {
			return err
		}
	}
}

// An obstacle returns why a log that could move should stay on its shard, or nil.
type obstacle func(*Log) error

func noObstacle(*Log) error { return nil }

// longWork is the obstacle of automatic moves: work that a move would end, or that would hold up the log's requests.
func (l *Log) longWork() error {
	if l.held(holdRewrite) || l.repair.lock.held || l.corruptionLock.held || l.held(holdRetention) || l.held(holdRecycle) || l.truncating() || l.space.full != nil {
		return fmt.Errorf("%w: %s", errLogBusy, l.label)
	}
	if s := l.shard; s.volume.pending(s.now) >= busyAfter { // reads need no disk, but would wait for the move's fsyncs
		return fmt.Errorf("%w: %s", errLogBusy, l.label)
	}
	return nil
}

// moveLogs moves logs between two shards of a disk, and returns how many it has moved and the first error. A log that cannot
// move stays where it is, and the others go on.
func (e *Engine) moveLogs(ctx context.Context, logs []*Log, from, to *shard, stays obstacle) (moved int, err error) {
	for logs := range slices.Chunk(logs, moveBatchLogs) {
		b := &moveBatch{from: from, to: to, life: from.volume.life.Load(), stays: stays, logs: logs}
		if failure := b.run(ctx); failure != nil {
			return moved, failure
		}
		moved, err = moved+len(b.moved), cmp.Or(err, b.err)
	}
	return moved, err
}

// moveBatch is logs that move together. They share the writes of checkpoints and of the placement table, which list all logs.
// Its steps run on the two shards in turn.
type moveBatch struct {
	from, to *shard
	life     *volumeLife
	stays    obstacle

	logs    []*Log
	entries []segment.CheckpointLog // of the logs that can move
	added   []LogID                 // those that the new shard's checkpoint did not have
	moved   []LogID
	err     error // why the first log has stayed
	saved   bool  // the new shard's checkpoint has the moved logs
}

func (b *moveBatch) run(ctx context.Context) error {
	e := b.from.engine
	on := func(s *shard, step func(*job) error) error {
		return e.call(ctx, s, func(j *job) error {
			if err := b.life.err(); err != nil { // a disk that was reopened meanwhile knows nothing of the earlier steps
				return err
			}
			return step(j)
		})
	}
	if err := on(b.from, b.selectLogs); err != nil || len(b.logs) == 0 {
		return err
	}
	if err := on(b.to, b.announce); err != nil {
		return err
	}
	if err := on(b.from, b.moveAll); err != nil {
		return err
	}
	if err := e.savePlacement(ctx, b.to.volume); err != nil {
		return fmt.Errorf("engine: place logs on shard %d: %w", b.to.number, err)
	}
	if err := on(b.to, b.confirm); err != nil || !b.saved {
		return err
	}
	return on(b.from, b.release)
}

// selectLogs drops the logs that cannot move, and takes the checkpoint entries of the others.
func (b *moveBatch) selectLogs(*job) error {
	var logs []*Log
	for _, l := range b.logs {
		if err := b.from.mayMoveTo(l, b.to, b.stays); err != nil {
			b.err = cmp.Or(b.err, err)
			continue
		}
		entry, _ := l.checkpointEntry()
		entry.Limit = noLimit // the log goes on meanwhile, by what its own shard allows
		logs, b.entries = append(logs, l), append(b.entries, entry)
	}
	b.logs = logs
	return nil
}

// announce makes the new shard's checkpoint name the logs before the new shard's journal has anything of them: a damaged frame there condemns those that
// the checkpoint names. Should a log not come, the entry says what was true, and less than that of the shard where it stays.
func (b *moveBatch) announce(j *job) error {
	to := b.to
	if to.err != nil { // it would poison the logs
		return fmt.Errorf("%w: %w", ErrPoisoned, to.err)
	}
	if to.closing {
		return ErrClosed
	}
	to.volume.hadMoves.Store(true)
	for _, entry := range b.entries {
		if _, here := to.names[entry.LogID]; here { // another move was faster
			continue
		}
		if _, known := to.checkpointer.find(entry.LogID); !known {
			b.added = append(b.added, entry.LogID)
		}
		to.checkpointer.put(entry)
	}
	return to.checkpointer.checkpointNow(j)
}

// moveAll moves the logs side by side, so that they share their fsyncs.
func (b *moveBatch) moveAll(j *job) error {
	return j.parallel(len(b.logs), settleWorkers, func(j *job, i int) {
		if err := b.from.moveAway(j, b.logs[i], b.to, b.stays); err != nil {
			b.err = cmp.Or(b.err, err)
		} else {
			b.moved = append(b.moved, b.logs[i].id)
		}
	})
}

// confirm writes the new shard's checkpoint, with the logs that have come and without the others.
func (b *moveBatch) confirm(j *job) error {
	k := &b.to.checkpointer
	for _, id := range b.added {
		if !slices.Contains(b.moved, id) {
			b.to.forgetMoved(id)
		}
	}
	err := k.requestCheckpoint(j)
	b.saved = err == nil && b.to.err == nil && !k.failing && !b.to.closing
	return err
}

// release drops the old shard's entries, which had to stand until the new one's checkpoint had them.
func (b *moveBatch) release(*job) error {
	for _, id := range b.moved {
		if _, back := b.from.names[id]; !back {
			b.from.forgetMoved(id)
		}
	}
	if b.from.engine.epochCheckpoints.Load() && !b.from.closing { // see segment.MergeCheckpoints
		b.from.checkpointer.wantCheckpoint(b.from)
	}
	return nil
}

// moveAway is the old shard's part.
func (s *shard) moveAway(j *job, l *Log, to *shard, stays obstacle) error {
	if err := s.mayMoveTo(l, to, stays); err != nil {
		return err
	}
	// Most of the work while the log goes on.
	if !s.faults.moveUnflushed.on() {
		l.hold(holdJob)
		err := l.saveAll(j)
		l.release(holdJob)
		if err != nil {
			return err
		}
	}
	if err := s.mayMoveTo(l, to, stays); err != nil {
		return err
	}
	m := &moving{log: l, to: to}
	passed := false
	l.transition(beginMove)
	s.volume.movingLogs.Add(1)
	defer s.volume.movingLogs.Add(-1)
	s.engine.redirect(m, s, &call{run: func(*job) error { passed = true; return nil }, ended: make(chan struct{})})
	err := j.until(func() bool { return passed })
	for err == nil && !l.atRest() {
		if err = l.usable(); err != nil {
			break // it has failed: it will never be at rest
		}
		if !s.faults.moveUnflushed.on() {
			err = l.waitFlushed(j, l.next.offset)
		}
		if err == nil {
			s.journal.pace.forget(l)
			err = j.until(func() bool { return l.atRest() || l.usable() != nil || s.closing })
		}
		if s.closing && err == nil {
			err = ErrClosed
		}
	}
	if err == nil && s.closing { // shutdown has listed the log as this shard's
		err = ErrClosed
	}
	if err != nil {
		s.keepLog(m, err)
		return err
	}
	s.volume.placement.put(l.id, to.slot)
	s.counters.movedLogs.Add(1)
	return s.handOver(j, m)
}

// mayMove says why the log cannot begin to move from here, or nil.
func (s *shard) mayMove(l *Log) error {
	switch {
	case !s.owns(l):
		return errMoved
	case !s.holds(l):
		return fmt.Errorf("%w: %s", ErrUnknownLog, l.id)
	case s.closing:
		return ErrClosed
	}
	return l.usable()
}

// mayMoveTo is mayMove for a move to another shard of the disk.
func (s *shard) mayMoveTo(l *Log, to *shard, stays obstacle) error {
	if err := s.mayMove(l); err != nil {
		return err
	}
	if err := stays(l); err != nil {
		return err
	}
	q := &s.engine.mover
	q.mu.Lock()
	defer q.mu.Unlock()
	if to.volume != s.volume || q.moves(l) {
		return fmt.Errorf("cannot move %s to shard %d: %w", l.label, to.number, errOtherDisk)
	}
	return nil
}

// redirect makes whatever is sent to a log from now on go to its new shard. Behind
// all that was sent to the old one lies fence.
func (e *Engine) redirect(m *moving, from *shard, fence *call) {
	e.reroute(func() {
		m.log.home.Store(int32(m.to.number))
		m.to.inbox.send(message{moving: m})
		from.inbox.send(message{call: fence})
	})
}

// flushedAll reports whether the segments have all of the log, durably, so that it needs no entry of the journal.
func (l *Log) flushedAll() bool {
	durable := l.flushed.offset == l.next.offset && l.durable == l.next.offset
	outOfJournal := l.path == scheduler.Journaling && l.entries.count == 0
	return (durable && outOfJournal) || l.shard.faults.moveUnflushed.on()
}

// keepLog ends a move that cannot be: the log stays, and what waits elsewhere is told why.
func (s *shard) keepLog(m *moving, err error) {
	l := m.log
	l.transition(endMove)
	m.err = err
	m.block = nil
	s.engine.reroute(func() {
		l.home.Store(int32(s.number))
		m.to.inbox.send(message{moved: m})
	})
	l.takeRole()
	if !s.closing {
		l.retryWaiting()
	}
}

// handOver takes the log out of the shard and gives it to the new one. Until it is
// there it is nobody's but this job's.
func (s *shard) handOver(j *job, m *moving) error {
	l := m.log
	s.letGo(l)
	for _, f := range l.allFiles() {
		if err := s.files.close(j, f); isClosed(err) || j.abandoned {
			l.shut(ErrClosed)
			l.tail.drop(l)
			return ErrClosed
		}
		s.indexes.forget(f)
	}
	return s.sendAway(m)
}

// sendAway gives a log to its new shard. REQUIRES: letGo; its files are closed.
func (s *shard) sendAway(m *moving) error {
	l := m.log
	if last := l.tail.last(); last != nil {
		if from := plan.RoundDown(l.next.position); from < l.next.position {
			m.block = append([]byte(nil), last.at(from, l.next.position)...)
		}
	}
	l.tail.drop(l)
	s.leaveLists(l) // the log may have failed since letGo, which it has to publish
	waiting := l.waiting.length()
	s.counters.waiting.Add(-waiting)
	if !m.to.inbox.send(message{moved: m}) {
		s.counters.waiting.Add(waiting)
		l.shut(ErrClosed)
		return ErrClosed
	}
	return nil
}

// letGo takes a log that is at rest out of everything that the shard keeps.
func (s *shard) letGo(l *Log) {
	entry, f := l.checkpointEntry()
	entry.Limit = max(entry.Limit, f.limit) // what this shard has allowed, the next one may use
	s.checkpointer.put(entry)
	s.checkpointer.dirty = true
	s.traces.sequence = s.journal.sequence
	s.detach(l)
	s.leaveLists(l)
	s.reads.shut(l)
	l.invalidateCold()
	s.counters.corruptRanges.Add(-l.corruptRangesCounted)
	l.scrubbed = 0
	l.fileCheck = logFileCheck{at: l.fileCheck.at}
}

// length is how many there are.
func (q *appendQueue) length() (n int64) {
	for a := q.head; a != nil; a = a.next {
		n++
	}
	return n
}

// expect notes that a log is going to come.
func (s *shard) expect(m *moving) { s.arrivals[m.log.id] = m }

// arrived takes a log over, or the word that it does not come, and goes on with what waited.
func (s *shard) arrived(m *moving) {
	l := m.log
	delete(s.arrivals, l.id)
	if m.err == nil && !s.holds(l) {
		s.adopt(m)
	}
	for a := m.waiting.head; a != nil; a = m.waiting.head {
		m.waiting.pop()
		s.counters.waiting.Add(-1)
		switch {
		case m.err != nil:
			a.refuse(m.err)
		case l.waiting.head != nil || !l.tryAppend(a):
			l.waiting.push(a)
			s.counters.waiting.Add(1)
		}
	}
	for _, read := range m.reads {
		switch {
		case isClosed(m.err):
			refuseRead(read, m.err)
		case m.err != nil || !s.hasLogsOf(read):
			read.clearParts()
			if !s.followLog(read) {
				read.Done(read) // the next one goes to where its logs are
			}
		default:
			s.handle(message{read: read})
		}
	}
}

// hasLogsOf reports whether all logs of a read that was held are still here, or on their way.
func (s *shard) hasLogsOf(read *Read) bool {
	for i := range read.Parts {
		l := read.Parts[i].Log
		if s.arrivals[l.id] == nil && (!s.owns(l) || !s.holds(l)) {
			return false
		}
	}
	return true
}

// adopt makes the log one of this shard's.
func (s *shard) adopt(m *moving) {
	l := m.log
	l.shard, l.writes.epochs = s, epochVersion{}
	l.transition(endMove)
	l.holder.Store(int32(s.number))
	s.attach(l)
	s.indexes.addLog(l)
	s.counters.corruptRanges.Add(l.corruptRangesCounted)
	s.counters.waiting.Add(l.waiting.length())
	if len(m.block) > 0 {
		l.keepBlock(m.block)
	}
	s.checkpointer.dirty = true
	s.tail.missesUntil(s.now) // its tail stayed behind
	l.takeRole()
	if l.config.Compact {
		s.cleaner.arm()
	}
	switch {
	case s.err != nil:
		l.fail(s.err)
	case s.closing:
		l.closeWith(beginClose, ErrClosed)
		l.refuseWaiting(l.closeCause)
	default:
		// What its timers would have tried again.
		if l.firstUnnamed() != nil {
			l.nameSegments()
		}
		l.flushMoved()
		l.retryWaiting()
		if l.space.full != nil {
			l.prepare()
		}
	}
}

// refuse answers an append that no log has seen.
func (a *Append) refuse(err error) {
	group := a.group
	a.group, a.Err = nil, group.rejected(a.index, err)
	group.answered()
	group.consumed()
}

// hold keeps an append for a log that is on its way to this shard; false when none is.
func (s *shard) hold(a *Append) bool {
	if len(s.arrivals) == 0 {
		return false
	}
	m := s.arrivals[a.Log.id]
	if m == nil {
		return false
	}
	m.waiting.push(a)
	s.counters.waiting.Add(1)
	return true
}

// holdsUpMove reports whether a log's requests wait for the job, because the log is about to move.
func (j *job) holdsUpMove() bool {
	return slices.ContainsFunc(j.views, func(v jobView) bool { return v.log.moving() })
}

// abandonArrivals answers what waits for logs that will not come any more.
func (s *shard) abandonArrivals() {
	for len(s.arrivals) > 0 {
		for _, m := range s.arrivals {
			m.err = ErrClosed
			s.arrived(m)
			break
		}
	}
}

// awaitArrival waits until a log is not on its way here any more.
func (j *job) awaitArrival(id LogID) error {
	return j.until(func() bool { return j.shard.arrivals[id] == nil })
}

// A read of a log that moves waits on the new shard, or follows the log there.

// holdRead keeps a read of a log that is on its way to this shard; false when none is.
func (s *shard) holdRead(read *Read) bool {
	if len(s.arrivals) == 0 {
		return false
	}
	for i := range read.Parts {
		if m := s.arrivals[read.Parts[i].Log.id]; m != nil {
			m.reads = append(m.reads, read)
			return true
		}
	}
	return false
}

// cancelHeld answers a read that is kept for a log on its way, with nothing; false when it
// is none of these.
func (s *shard) cancelHeld(read *Read) bool {
	for _, m := range s.arrivals {
		for i, held := range m.reads {
			if held == read {
				m.reads = append(m.reads[:i], m.reads[i+1:]...)
				read.answerEmpty()
				return true
			}
		}
	}
	return false
}

// followLog sends a read of one log after that log, if it got nothing because the log has left. An empty answer would say
// that there are no records. The read does not wait there, because Cancel would not find it.
func (s *shard) followLog(read *Read) (sent bool) {
	if len(read.Parts) != 1 {
		return false
	}
	p := &read.Parts[0]
	if p.Bytes > 0 || p.Err != nil || p.Log == nil || s.owns(p.Log) || p.Log.paused.Load() {
		return false
	}
	if read.Wait > 0 && !p.ready() {
		return false
	}
	read.state.deadline = s.now
	return s.engine.sendToLog(p.Log, message{read: read})
}

// answerEmpty gives a read back with nothing.
func (r *Read) answerEmpty() {
	r.clearParts()
	r.Done(r)
}

// clearParts makes the result of a read empty.
func (r *Read) clearParts() {
	for i := range r.Parts {
		p := &r.Parts[i]
		p.Batches, p.Bytes, p.Err, p.Frontiers = p.Batches[:0], 0, nil, p.Log.Frontiers()
	}
}

// A log that has moved leaves traces on its earlier shards: frames in their journals and staging files, and entries in
// their checkpoints. Recovery takes any of these for a lost log unless it finds the proof of a deletion, or of a move to
// another disk. That proof therefore stays until no shard of the disk has a trace.

// moveTraces says what a shard must write to be rid of the logs that have left it. The zero value is nothing.
type moveTraces struct {
	sequence    uint64 // the journal's next frame when the last log left
	checkpoints int64  // with so many written, the checkpoint lacks all forgotten entries
}

// forgetMoved drops the checkpoint entry of a log that lives elsewhere, or nowhere.
func (s *shard) forgetMoved(id LogID) {
	if _, listed := s.checkpointer.find(id); listed {
		s.checkpointer.forget(id)
		s.traces.checkpoints = s.counters.checkpoints.Load() + 2 // the next one may have been begun already
	}
}

// siblingsWithTraces returns the other shards of the disk, unless no log has ever moved there.
func (s *shard) siblingsWithTraces() []*shard {
	if !s.volume.hadMoves.Load() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.volume.shards), func(other *shard) bool { return other == s })
}

// forgetOnDisk drops all checkpoint entries of a log that has left the disk. A move that failed leaves one on two shards.
func (s *shard) forgetOnDisk(id LogID) {
	s.checkpointer.forget(id)
	for _, other := range s.siblingsWithTraces() {
		other.post(func(*job) error {
			other.forgetMoved(id)
			return nil
		})
	}
}

// eraseMoveTraces returns when the files of the disk's other shards have nothing of the logs that have left them so far.
func (s *shard) eraseMoveTraces(j *job) error {
	for _, other := range s.siblingsWithTraces() {
		c := &call{ended: make(chan struct{}), done: func(error) { s.inbox.send(message{}) }, run: func(j *job) error {
			if err := other.journal.trimBelow(j, other.traces.sequence); err != nil {
				return err
			}
			return other.checkpointer.awaitCheckpoints(j, other.traces.checkpoints)
		}}
		if !other.inbox.send(message{call: c}) {
			return ErrClosed
		}
		if err := j.until(c.hasEnded); err != nil {
			return err
		}
		if c.err != nil {
			return c.err
		}
	}
	return nil
}
