package engine

import "time"

// openRetry is how often a write that found no file descriptor tries again.
const openRetry = 100 * time.Millisecond

// issue hands a write to the disk, after opening its segment if that is closed. The write counts as in flight
// meanwhile, so pacing, truncation and shutdown treat the open as part of it.
func (l *Log) issue(w *write) {
	s := l.shard
	if f := w.segment; f.isOpen {
		s.files.touch(f)
		w.op.File = f.file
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

// openForWrite opens f, which a write has pinned. It waits for the end of a descriptor shortage unless the log or the
// shard closes. Acknowledged batches stay in the journal or the staging file either way.
func (l *Log) openForWrite(j *job, f *segmentFile) error {
	s := l.shard
	if err := s.files.writers.acquire(j, firstStepsMax); err != nil {
		return err
	}
	defer s.files.writers.release(s)
	for {
		err := s.files.openPinned(j, f)
		if !isShortage(err) || l.usable() != nil || s.closing {
			if l.writes.unopened != nil {
				l.writes.unopened = nil
				s.keeper.wantCheckpoint(s) // ends s.short
			}
			return err
		}
		l.reportShortage(err)
		l.writes.unopened = err
		s.shortOf(err)
		if err := j.sleep(openRetry); err != nil {
			return err
		}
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
