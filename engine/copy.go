package engine

import (
	"errors"
	"fmt"

	"ringlog/engine/plan"
)

// errStaleCopy is the result of a copied batch that does not continue the log under its current cursor.
var errStaleCopy = errors.New("engine: copied batch does not continue the log")

// checkCopy says why a batch from the leader cannot be appended, or returns nil.
func (l *Log) checkCopy(a *Append) error {
	role, epoch := &l.replication.role, a.Batch.LeaderEpoch()
	if role.Kind != RoleFollower || a.Cursor != role.Cursor {
		return errStaleCopy
	}
	if a.Batch.BaseOffset() != l.next.offset || epoch < l.lastEpoch() || epoch > role.Epoch {
		return fmt.Errorf("%w: it has offset %d and epoch %d, %s ends at offset %d and epoch %d",
			errStaleCopy, a.Batch.BaseOffset(), epoch, l.label, l.next.offset, l.lastEpoch())
	}
	return nil
}

// appendCopy appends a batch from the leader and responds at once; LogState reports when it is durable.
func (l *Log) appendCopy(a *Append) {
	l.step(Event{Kind: EventCopy, Append: a})
	l.append(a, a.Batch.LeaderEpoch())
	age := plan.CopiedAge(a.Age, a.Batch.MaxTimestamp(), l.shard.nowMillis)
	l.active.AppendedMillis = max(l.active.AppendedMillis-age.Milliseconds(), 0)
	l.active.appendedAt -= age
	l.space.copiedAt = l.shard.now
	l.answer(a)
}

// StartAdvance is AdvanceStart without blocking. done is called once, usually on the shard's thread, and must not block.
func (e *Engine) StartAdvance(l *Log, offset int64, done func(error)) {
	e.startOnLog(l, done, func(j *job) error { return l.advanceStart(j, offset) })
}

// StartRewind durably removes everything at and above offset, which may lie below the start offset. done is called as
// for StartAdvance.
func (e *Engine) StartRewind(l *Log, offset int64, done func(error)) {
	e.startOnLog(l, done, func(j *job) error {
		if err := j.until(func() bool { return !l.truncating() && (offset >= l.highWatermark || !l.held(holdRetention)) }); err != nil {
			return err
		}
		if offset < l.segments[0].BaseOffset {
			return l.reset(j, Reset{Offset: offset})
		}
		if offset < l.start {
			return l.holdAppends(j, offset, func() error { return l.runTruncate(j) })
		}
		return l.truncate(j, offset)
	})
}

// StartReset durably replaces the log by an empty one. done is called as for StartAdvance.
func (e *Engine) StartReset(l *Log, reset Reset, done func(error)) {
	e.startOnLog(l, done, func(j *job) error { return l.reset(j, reset) })
}

// startOnLog runs f as a job on a usable log. State is current when done is called.
func (e *Engine) startOnLog(l *Log, done func(error), f func(j *job) error) {
	follow := func(err error) {
		if err == errMoved {
			e.startOnLog(l, done, f)
		} else {
			done(err)
		}
	}
	c := &call{ended: make(chan struct{}), done: follow, run: func(j *job) error {
		if err := j.awaitArrival(l.id); err != nil {
			return err
		}
		if !j.shard.owns(l) {
			return errMoved
		}
		if !j.shard.holds(l) {
			return fmt.Errorf("%w: %s", ErrUnknownLog, l.label)
		}
		if j.shard.closing {
			return ErrClosed
		}
		if err := l.usable(); err != nil {
			return err
		}
		l.hold(holdJob)
		err := f(j)
		l.release(holdJob)
		l.publishState()
		return err
	}}
	if !e.sendToLog(l, message{call: c}) {
		done(ErrClosed)
	}
}
