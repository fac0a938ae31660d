package engine

import (
	"time"

	"ringlog/engine/disk"
	"ringlog/internal/base/stages"
)

// timedAppends lists a log's appends of timed groups that are not stored yet, in offset order.
type timedAppends struct{ head, tail *Append }

// add takes an append that ends at offset end.
func (t *timedAppends) add(a *Append, end int64) {
	a.timedEnd = end
	if t.tail == nil {
		t.head = a
	} else {
		t.tail.nextTimed = a
	}
	t.tail = a
}

// remove takes a off the list, if it is there.
func (t *timedAppends) remove(a *Append) {
	if a.timedEnd == 0 {
		return
	}
	var before *Append
	link := &t.head
	for ; *link != a; link = &before.nextTimed {
		before = *link
	}
	if *link = a.nextTimed; t.tail == a {
		t.tail = before
	}
	a.timedEnd, a.nextTimed = 0, nil
}

// noteStoredAppends stops the timed appends that now wait only for followers.
func (l *Log) noteStoredAppends() {
	stored := l.durable
	if l.config.relaxed() {
		stored = l.written
	}
	for l.timed.head != nil && l.timed.head.timedEnd <= stored {
		l.noteBatchStored(l.timed.head)
	}
}

// noteTaken starts the timing of an append on its shard.
func (s *shard) noteTaken(a *Append) {
	if a.Timing.Thread, a.Timing.TakenAt = s.thread, s.now; a.group.SentAt != 0 {
		s.thread.Waited(a.group.SentAt)
	}
}

// noteWaiting records why a cannot be appended yet.
func (l *Log) noteWaiting(a *Append) {
	if a.Timing.Room == stages.Unattributed {
		a.Timing.Room = l.lacks
	}
}

func (l *Log) noteAppended(a *Append) {
	a.Timing.AppendedAt, a.Timing.Device = l.shard.now, -l.shard.writing.total(l.shard.now)
}

// noteBatchStored ends the wait of a for the local disk, unless that has ended.
func (l *Log) noteBatchStored(a *Append) {
	l.timed.remove(a)
	if s, t := l.shard, &a.Timing; a.StoredAt == 0 {
		if a.StoredAt, t.StoredAt = s.now, s.now; t.AppendedAt != 0 {
			t.Device += s.writing.total(s.now)
			s.thread.Waited(t.AppendedAt)
		}
	}
}

func (l *Log) noteAnswered(a *Append) {
	l.noteBatchStored(a)
	role := &l.replication.role
	a.Timing.AnsweredAt, a.Timing.Follower, a.Timing.Replicated = l.shard.now, role.Awaited, role.Kind == RoleLeader
	l.shard.thread.Waited(a.Timing.TakenAt)
}

// busyClock runs while at least one operation is in flight.
type busyClock struct {
	inFlight   int
	since, sum time.Duration
}

func (c *busyClock) add(operations int, now time.Duration) {
	c.sum, c.since, c.inFlight = c.total(now), now, c.inFlight+operations
}

func (c *busyClock) total(now time.Duration) time.Duration {
	if c.inFlight == 0 {
		return c.sum
	}
	return c.sum + now - c.since
}

// writes reports whether an operation can write to the device.
func writes(kind disk.Kind) bool {
	switch kind {
	case disk.Read, disk.ReadDirectory, disk.FreeSpace, disk.Map, disk.Prefault, disk.Unmap, disk.Stat:
		return false
	}
	return true
}

// jobOf returns the job that waits for an operation, or nil.
func jobOf(op *disk.Operation) *job {
	switch owner := op.Owner.(type) {
	case *job:
		return owner
	case *transferPiece:
		return owner.transfer.job
	}
	return nil
}

// noteSubmitted and noteCompleted follow what keeps the disk busy.
func (s *shard) noteSubmitted(op *disk.Operation) {
	if s.submitted = true; writes(op.Kind) {
		s.writing.add(1, s.now)
	}
	if j := jobOf(op); j != nil && j.work != stages.NoWork {
		s.activity.Begin(j.work, s.now)
	}
}

func (s *shard) noteCompleted(op *disk.Operation) {
	if writes(op.Kind) {
		s.writing.add(-1, s.now)
	}
	if j := jobOf(op); j != nil && j.work != stages.NoWork {
		s.activity.End(j.work, s.now)
	}
}

// noteSleep is called before the shard waits for its disk. Only a ring does I/O on the shard's own thread.
func (s *shard) noteSleep() {
	if s.thread != nil {
		s.thread.Sleep(s.options.Monotonic(), s.submitted && s.info.Name != "portable")
		s.submitted = false
	}
}

func (s *shard) noteWake() {
	var delay time.Duration
	if parker, ok := s.disk.(disk.Parker); ok {
		delay = parker.WakeDelay()
	}
	s.thread.Resume(s.now, delay)
}

// Activities returns the records of the shards' background work.
func (e *Engine) Activities() []*stages.Activity {
	all := make([]*stages.Activity, len(e.shards))
	for i, s := range e.shards {
		all[i] = &s.activity
	}
	return all
}
