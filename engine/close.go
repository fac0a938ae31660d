package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ringlog/engine/segment"
)

// close ends the shard in order: no more appends, everything flushed, side state
// and checkpoint written, the disk given back. The error is the first that
// kept something from being saved; the shard ends all the same.
func (s *shard) close(j *job) error {
	if s.closing {
		return ErrClosed
	}
	s.closing, s.closingAt = true, s.now
	var first error
	keep := func(err error) {
		if err != nil && first == nil && !isClosed(err) {
			first = err
		}
	}
	logs := s.logs.snapshot()
	s.engine.registry.setClosing(logs)
	healthy := slices.DeleteFunc(slices.Clone(logs), func(l *Log) bool { return l.usable() != nil })
	for _, l := range logs {
		l.refuseAppends()
	}
	if err := s.journal.trimAll(j); err != nil && isClosed(err) {
		return err // another error comes back where a log is brought to rest
	}
	// A flush for each side file made a close of 10,000 logs take 6 s.
	s.flushesLater = s.journal.enabled() && !s.options.SyncEachFile
	err := j.parallel(len(logs), settleWorkers, func(j *job, i int) {
		l := logs[i]
		if l.usable() == nil {
			l.hold(holdJob)
			keep(l.settle(j))
			l.release(holdJob)
		}
		s.engine.registry.rested(l.id)
	})
	if err != nil {
		return err
	}
	if err := j.until(func() bool { return !s.checkpointer.writing }); err != nil {
		return err
	}
	if s.flushesLater && s.err == nil {
		s.flushesLater = false
		// A trim that found no space before may have begun again, and flushes by the same round. None begins from here on.
		if err := j.until(func() bool { return !s.journal.trim.running }); err != nil {
			return err
		}
		s.journal.trim.running = true
		keep(s.syncEverything(j))
	}
	if s.err == nil {
		s.journal.closed = true
		err := s.checkpointer.checkpointNow(j)
		if isShortage(err) {
			s.logger.Warn("no space for the recovery checkpoint: the next startup will scan more", "shard", s.number, "error", err)
			err = nil
		}
		keep(err)
	}
	if err := s.stage.close(j); err != nil {
		return err
	}
	for _, l := range healthy {
		keep(l.closeError())
	}
	for _, l := range logs {
		l.shut(ErrClosed)
	}
	for _, l := range logs {
		if err := l.drain(j, 0); err != nil {
			return err
		}
	}
	s.ending = true
	return first
}

// closeError returns why shutdown has not saved a log that was usable when it began, or nil.
func (l *Log) closeError() error {
	switch {
	case l.closed(): // deleted meanwhile
	case l.failed != nil:
		return fmt.Errorf("engine: close %s: %w", l.label, l.failed)
	case l.config.relaxed() && l.durable < l.written:
		return fmt.Errorf("engine: close %s: acknowledged records from offset %d on may not be durable: %w", l.label, l.durable, ErrNoSpace)
	}
	return nil
}

// settleWorkers is how many logs are brought to rest at a time: their flushes
// go through the device together.
const settleWorkers = 64

// refuseAppends is the begin of the end of a log.
func (l *Log) refuseAppends() {
	if l.usable() == nil {
		l.closeWith(beginClose, ErrClosed)
		l.refuseWaiting(l.closeCause)
	}
}

// settle brings a log to rest: everything that has an offset is durable in the
// segments, and nothing is in flight.
func (l *Log) settle(j *job) error {
	err := l.saveAll(j)
	if isShortage(err) && l.failed == nil {
		// A full disk keeps out side state, which is rebuilt, and unacknowledged appends. For relaxed logs, see closeError.
		l.shard.logger.Warn("no space to close a log cleanly: the next startup will scan more", "log", l.label, "error", err)
		if u := l.firstUnnamed(); u != nil {
			err = l.waitFlushed(j, u.BaseOffset)
		} else {
			err = nil
		}
		if isShortage(err) {
			return nil // what was acknowledged is in the journal
		}
	}
	if err != nil {
		return fmt.Errorf("engine: close %s: %w", l.label, err)
	}
	// What was written behind the flushed end before a shortage may have been acknowledged: the next start has to look for it.
	l.settled = l.flushed.offset == l.next.offset
	return nil
}

// saveAll makes everything that the log has durable in its files, with its side state.
func (l *Log) saveAll(j *job) error {
	if err := l.waitFlushed(j, l.next.offset); err != nil {
		return err
	}
	if err := l.metaLock.lock(j); err != nil {
		return err
	}
	defer l.metaLock.unlock(l.shard)
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.saveEpochs(j); err != nil {
		return err
	}
	return l.runSeal(j, true)
}

// AdvanceStart implements API.
func (e *Engine) AdvanceStart(ctx context.Context, id LogID, offset int64) error {
	return e.onLog(ctx, id, func(j *job, l *Log) error { return l.advanceStart(j, offset) })
}

// Truncate implements API.
func (e *Engine) Truncate(ctx context.Context, id LogID, offset int64) error {
	return e.onLog(ctx, id, func(j *job, l *Log) error {
		if err := l.usable(); err != nil {
			return err
		}
		return l.truncate(j, offset)
	})
}

// Delete implements API.
func (e *Engine) Delete(ctx context.Context, id LogID) error {
	defer e.discardUnresolved(id)
	return e.onLog(ctx, id, func(j *job, l *Log) error { return l.shard.deleteLog(j, l) })
}

// Remove implements API.
func (e *Engine) Remove(ctx context.Context, id LogID) error {
	defer e.discardUnresolved(id)
	for {
		more := e.assigned.duplicate(id) != nil
		err := e.callOwner(ctx, id, func(j *job) error {
			if _, open := j.shard.names[id]; open || j.shard.opening[id] {
				return fmt.Errorf("engine: %s is open: Delete it", id)
			}
			return j.shard.removeLog(j, id, 0)
		})
		if !more || err != nil && !errors.Is(err, ErrUnknownLog) {
			return err
		}
	}
}

// hint is a place in a log from where to look for a timestamp, if there is one.
type hint struct {
	offset int64
	ok     bool
}

// TimeHint implements API.
func (e *Engine) TimeHint(ctx context.Context, id LogID, millis int64) (offset int64, ok bool, err error) {
	found, err := askLog(ctx, e, id, func(j *job, l *Log) (hint, error) {
		offset, ok, err := l.timeHint(j, millis)
		return hint{offset, ok}, err
	})
	return found.offset, found.ok, err
}

// MaxTimestampHint implements API.
func (e *Engine) MaxTimestampHint(ctx context.Context, id LogID) (offset int64, ok bool, err error) {
	found, err := askLog(ctx, e, id, func(_ *job, l *Log) (hint, error) {
		offset, ok := l.maxTimestampHint()
		return hint{offset, ok}, nil
	})
	return found.offset, found.ok, err
}

// timeHint finds the first segment with a timestamp at or above millis, and the
// place in it before which there is none.
func (l *Log) timeHint(j *job, millis int64) (offset int64, ok bool, err error) {
	holds := func(f *segmentFile) bool { return f.NextOffset > l.start && f.maxTimestamp() >= millis }
	err = l.retry(j, func() error {
		i := slices.IndexFunc(l.segments, holds)
		if i < 0 {
			return nil
		}
		x, err := l.indexOf(j, l.segments[i])
		if err != nil {
			return err
		}
		_, offset = x.FindTime(millis)
		offset, ok = max(offset, l.start), true
		return nil
	})
	return offset, ok, err
}

// maxTimestampHint returns the first batch with the log's largest timestamp.
func (l *Log) maxTimestampHint() (offset int64, ok bool) {
	largest := int64(-1)
	for _, f := range l.segments {
		if t := f.maxTimestamp(); t > largest && f.NextOffset > l.start {
			largest, offset = t, f.MaxTimestampOffset
			if f.index != nil {
				offset = f.index.MaxTimestampOffset
			}
		}
	}
	return max(offset, l.start), largest >= 0
}

// maxTimestamp is the largest timestamp of the segment so far, -1 when it is empty.
func (f *segmentFile) maxTimestamp() int64 {
	if f.index != nil {
		return f.index.MaxTimestamp
	}
	return f.MaxTimestamp
}

func newIndex(baseOffset int64) *segment.Index {
	x := new(segment.Index)
	x.Reset(baseOffset)
	return x
}
