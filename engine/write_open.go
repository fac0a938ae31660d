package engine

import (
	"cmp"
	"fmt"
	"time"

	"ringlog/engine/segment"
)

const (
	// openRetry is how often a write that found no file descriptor tries again.
	openRetry = 100 * time.Millisecond
	// closingOpenTimeout is for how long after the start of shutdown it does so.
	closingOpenTimeout = 5 * time.Second
)

// issue hands a write to the disk, after opening its segment if that is closed. The write counts as in flight
// meanwhile, so pacing, truncation and shutdown treat the open as part of it.
func (l *Log) issue(w *write) {
	s := l.shard
	if f := w.segment; f.isOpen {
		s.files.touch(f)
		w.op.File = f.file
		w.measured.Bytes = w.bytes
		s.queue.submitted(s, &w.measured, w.source)
		s.submit(&w.op)
		return
	}
	s.start("reopen "+l.label, func(j *job) {
		switch err := l.openForWrite(j, w.segment); {
		case j.abandoned:
		case err == nil:
			l.issue(w)
		default:
			w.op.Err = err
			l.wrote(w)
		}
	})
}

// openForWrite opens f, which a write has pinned. It waits for the end of a descriptor shortage unless the log
// closes or shutdown times out. Acknowledged batches stay in the journal or the staging file either way.
//
// Meanwhile the shard rejects appends to this log and to closed segments, and all appends once the journal is full. If
// the shutdown times out, Close returns an error. Any other failure to open the segment is a failed write.
func (l *Log) openForWrite(j *job, f *segmentFile) error {
	s := l.shard
	if err := s.files.writers.acquire(j, firstStepsMax); err != nil {
		return err
	}
	defer s.files.writers.release(s)
	counted := false
	defer func() {
		if counted {
			s.files.shortWriters--
		}
	}()
	for {
		err := s.files.openPinned(j, f)
		if !isShortage(err) || l.usable() != nil || s.closing && s.since(s.closingAt) >= closingOpenTimeout {
			if l.writes.unopened != nil {
				l.writes.unopened = nil
				s.checkpointer.wantCheckpoint(s) // ends s.short
			}
			return cmp.Or(err, l.failed)
		}
		if !counted {
			counted = true
			s.files.shortWriters++
		}
		l.reportShortage(err)
		l.writes.unopened, s.files.shortage = err, err
		s.shortOf(err)
		if err := j.sleep(openRetry); err != nil {
			return err
		}
	}
}

// descriptorShortage returns why a new batch could not reach its segment, or nil. Writers keep their slots while they
// retry, so their shortage also applies to closed segments that have not been tried.
func (l *Log) descriptorShortage() error {
	if c := &l.shard.files; c.shortWriters > 0 && !l.active.isOpen {
		return c.shortage
	}
	return l.writes.unopened
}

// failIfShortened poisons the log if f, just opened with size bytes, has lost data and may get more writes. They would
// follow a hole, and a trim would then drop their journal entries. Lost preallocated space does not count.
//
// The entries are spilled instead. This check does not detect an outdated copy that is long enough.
func (l *Log) failIfShortened(f *segmentFile, size int64) {
	written := min(f.writtenTo, f.Bytes, f.prepared)
	if size < written && l.shard.holds(l) && (f == l.active || l.completed.offset < f.NextOffset) {
		l.fail(&segment.CorruptError{File: f.path(), Offset: size, Reason: fmt.Sprintf("truncated or replaced after %d bytes were written", written)})
	}
}

// openPinned opens f within the descriptor limit. If the process runs out before that, the shard gives up some of its
// own: they may all wait for the trim that needs f. Failures to close other files do not concern f.
func (c *fileCache) openPinned(j *job, f *segmentFile) error {
	if !f.isOpen {
		_ = c.makeRoom(j)
	}
	err := c.open(j, f)
	if isShortage(err) {
		_ = c.reduceBelow(j, c.descriptors())
		err = c.open(j, f)
	}
	if f.isOpen {
		return nil
	}
	return err
}
