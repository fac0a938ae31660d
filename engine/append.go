package engine

import (
	"cmp"
	"errors"
	"fmt"

	"ringlog/buffer"
	"ringlog/engine/plan"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

// appendQueue is the appends of one log that wait for room, in order. It is
// bounded by what holds their frames, which is the back-pressure.
type appendQueue struct {
	head, tail *Append
}

func (q *appendQueue) push(a *Append) {
	if q.tail == nil {
		q.head = a
	} else {
		q.tail.next = a
	}
	q.tail = a
}

// bytesUpTo returns the size of the queued batches, or limit if that is less.
func (q *appendQueue) bytesUpTo(limit int64) (bytes int64) {
	for a := q.head; a != nil && bytes < limit; a = a.next {
		bytes += int64(len(a.Batch))
	}
	return min(bytes, limit)
}

// putBack makes a the first again.
func (q *appendQueue) putBack(a *Append) {
	a.next = q.head
	q.head = a
	if q.tail == nil {
		q.tail = a
	}
}

func (q *appendQueue) pop() *Append {
	a := q.head
	q.head = a.next
	if q.head == nil {
		q.tail = nil
	}
	a.next = nil
	return a
}

// tryAppend hands a to the replica, or refuses it; false when it has to wait.
func (l *Log) tryAppend(a *Append) bool {
	if err := l.usable(); err != nil {
		l.refuse(a, err)
		return true
	}
	if l.closing() {
		l.refuse(a, l.closeCause)
		return true
	}
	if series := a.group.Series; series != nil && series.broken != nil {
		l.refuse(a, series.broken)
		return true
	}
	if a.CheckOffset && a.Batch.BaseOffset() != l.next.offset {
		l.refuse(a, ErrOffsetConflict)
		return true
	}
	if a.Cursor != 0 {
		if err := l.checkCopy(a); err != nil {
			l.refuse(a, err)
			return true
		}
	}
	room, err := true, error(nil)
	if a.Cursor != 0 || l.replication.role.Kind != RoleFollower { // a follower needs no room to reject a produce
		room, err = l.room(a.Batch)
	}
	if !room && err == nil && l.shard.device.shedding {
		err = l.noSpace(errDiskStalled)
	}
	if !room && err == nil && l.shard.device.overload.rejects(l) {
		err = l.noSpace(ErrDiskSlow)
	}
	if err != nil {
		if (errors.Is(err, ErrNoSpace) || errors.Is(err, buffer.ErrTooLarge)) && a.Cursor == 0 { // a client may split a large batch
			l.step(Event{Kind: EventShortOfSpace, Append: a})
		}
		l.refuse(a, err)
		return true
	}
	if !room {
		return false
	}
	group := a.group // a may have its answer after the step
	if a.Cursor != 0 {
		l.appendCopy(a)
	} else {
		leaderOnly := a.LeaderOnly
		if l.step(Event{Kind: EventProduce, Append: a}); !leaderOnly && l.replication.role.Kind == RoleLeader {
			l.replication.awaitedEnd = l.next.offset
		}
	}
	group.consumed()
	return true
}

// retryWaiting goes on with the appends that wait, until one has to wait longer.
func (l *Log) retryWaiting() {
	for l.waiting.head != nil {
		// Taken out first: once it is answered its memory is its owner's.
		a := l.popWaiting()
		if !l.tryAppend(a) {
			l.waiting.putBack(a)
			l.shard.counters.waiting.Add(1)
			return
		}
	}
}

// refuseWaiting answers all appends that wait with err.
func (l *Log) refuseWaiting(err error) {
	for l.waiting.head != nil {
		l.refuse(l.popWaiting(), err)
	}
}

// popWaiting takes the first append that waits.
func (l *Log) popWaiting() *Append {
	l.shard.counters.waiting.Add(-1)
	return l.waiting.pop()
}

// refuse answers an append that the replica has not seen.
func (l *Log) refuse(a *Append, err error) {
	if errors.Is(err, ErrNoSpace) && !errors.Is(err, ErrDiskSlow) { // a leader that lacks space leaves without a handover
		l.shard.counters.spaceRefusals.Add(1)
		l.replication.noSpace++
		l.restate()
	}
	a.Err = err
	a.StartOffset = l.startDurable
	group := a.group
	l.answer(a)
	group.consumed()
}

// answer counts that a has its answer.
func (l *Log) answer(a *Append) {
	group := a.group
	a.group = nil
	if group == nil {
		panic(fmt.Sprintf("engine: an append to %s was answered twice", l.label))
	}
	if a.Err != nil {
		a.Err = group.rejected(a.index, a.Err)
	}
	if a.Err != nil && group.Series != nil && group.Series.broken == nil {
		group.Series.broken = a.Err
	}
	if group.Timed {
		l.noteAnswered(a)
	}
	l.shard.unanswered -= int64(a.size)
	group.answered()
}

// room says whether the batch could be appended now: the segment it goes to has
// reserved space for it and there is memory. It starts what makes room and
// returns an error when room cannot be made.
func (l *Log) room(batch record.Batch) (bool, error) {
	if l.shard.device.blocked {
		return false, l.noSpace(errDiskStalled)
	}
	if l.truncating() || l.moving() || !l.shard.fileCheck.admits(l) {
		l.lacks = stages.LogChange
		return false, nil
	}
	if err := cmp.Or(l.side.unnamed, l.descriptorShortage()); err != nil {
		return false, l.noSpace(err)
	}
	if q := &l.shard.journal; !l.path.Direct() && q.full() && !l.entersFullJournal(int64(len(batch))) {
		l.lacks = stages.JournalFull
		return false, l.starve() // until a trim has made room
	}
	size := int64(len(batch))
	if tail := l.shard.options.Tail; plan.PowerOfTwo(size+plan.BlockBytes) > min(int64(tail.MaxBytes()), tail.LimitBytes()/2) { // the whole pool is never free
		return false, fmt.Errorf("%w: a batch of %d bytes for %s", buffer.ErrTooLarge, size, l.label)
	}
	roll := l.rolls(batch)
	if fits, err := l.reserveBatch(batch, roll); !fits {
		l.lacks = stages.SegmentSpace
		return false, err
	}
	if roll {
		l.roll()
	}
	if !l.tail.room(l, size) {
		l.lacks = stages.Memory
		return false, l.starve()
	}
	return true, nil
}

// entersFullJournal reports whether a batch may enter a journal that is too full for heavy logs.
func (l *Log) entersFullJournal(bytes int64) bool {
	return l.takesReserve(bytes) && l.shard.short == nil && l.shard.journal.hasRoom(true)
}

// noSpace is the answer to an append that a lack of space keeps out.
func (l *Log) noSpace(cause error) error { return fmt.Errorf("%w: %s: %w", ErrNoSpace, l.label, cause) }

// rolls says whether the batch begins a new segment.
func (l *Log) rolls(batch record.Batch) bool {
	r := plan.Roll{
		Position:       l.next.position,
		BatchBytes:     int64(len(batch)),
		SegmentBytes:   l.segmentBytes(),
		RelativeOffset: l.next.offset + int64(batch.LastOffsetDelta()) - l.active.BaseOffset,
		AgeMillis:      l.shard.nowMillis - l.active.CreatedMillis,
		SegmentMillis:  l.segmentMillis(),
	}
	if !r.Due() {
		return false
	}
	if r.SegmentMillis = 0; r.Due() { // only a roll by age can wait
		return true
	}
	l.active.mayRoll = l.active.mayRoll || l.shard.checkpointer.due.admit(l)
	return l.active.mayRoll
}

// append gives the batch of a its offset and copies it into the tail. Everything
// it needs was there when room said so.
func (l *Log) append(a *Append, epoch int32) {
	l.enterEpoch(epoch)
	batch := a.Batch
	batch.SetBaseOffset(l.next.offset)
	batch.SetLeaderEpoch(epoch)
	a.BaseOffset = l.next.offset
	l.shard.queue.appending(l, int64(len(batch)))
	l.place(batch)
	if a.group.Timed {
		l.noteAppended(a)
	}
	if r := &l.replication; r.enabled {
		r.unstored.push(unstoredBatch{l.next.offset, int64(len(batch))})
		if a.group.Timed {
			l.timed.add(a, l.next.offset)
		}
		l.restate()
	} else {
		a.size = int32(len(batch))
	}
	l.shard.unanswered += int64(len(batch))
	l.shard.counters.appends.Add(1)
	l.shard.counters.appendBytes.Add(int64(len(batch)))
	if l.config.relaxed() {
		l.shard.counters.relaxedAppends.Add(1)
	}
}

// place copies a batch that has its offset to the end of the log.
func (l *Log) place(batch record.Batch) {
	s := l.shard
	size := int64(len(batch))
	nextOffset := batch.LastOffset() + 1
	if l.next.position == 0 {
		l.active.CreatedMillis = s.nowMillis
	}
	l.tail.put(l, batch, nextOffset)
	l.active.index.Add(batch.BaseOffset(), nextOffset, batch.MaxTimestamp(), len(batch), int64(l.config.IndexIntervalBytes))
	if f := l.active; f.indexBytes != f.index.MemoryBytes() {
		s.indexes.add(f)
	}
	l.next.position += size
	l.next.total += size
	l.next.batches++
	l.next.offset = nextOffset
	l.active.AppendedMillis, l.active.appendedAt, l.active.witnessed = s.nowMillis, s.now, true
	l.active.Bytes, l.active.NextOffset = l.next.position, nextOffset
	l.writes.push(l.next)
	l.noteDirty()
	l.side.bytes += size
	l.work.add(s.now, size)
	l.wantWrites()
	l.published.next.Store(nextOffset)
	if l.replication.role.Kind == RoleFollower {
		l.usage.stored.Add(size)
		l.usage.copied.Add(size) // the leader has counted it as produced
	} else {
		l.usage.took(batch)
	}
	l.reserveAhead()
}
