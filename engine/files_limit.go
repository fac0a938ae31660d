package engine

import "time"

const (
	// roomBatch is how many files are closed together at the limit, so that as many can then be opened together.
	roomBatch = 128
	// roomLooks bounds the files of each list that one attempt to free descriptors visits.
	roomLooks = 4096
	// roomTimeout is how long an open waits for pinned files while no descriptor is released.
	roomTimeout = time.Second
)

// resize applies the options to max, and returns the shard's descriptor limit, or 0.
func (c *fileCache) resize(s *shard) (limit int) {
	if limit = s.options.FilesOpenLimit; limit > 0 && limit < filesOpenMin {
		c.max = limit - 1
		return limit
	}
	shards := int(s.share.engine)
	c.max, limit = c.configured, limit/shards
	if s.options.FilesOpenAllowed != nil {
		if allowed := s.options.FilesOpenAllowed() / shards; allowed > 0 && (limit == 0 || allowed < limit) {
			c.max, limit = min(c.max, max(allowed-1, filesOpenMin)), allowed
		}
	}
	if limit == 0 {
		return 0
	}
	return max(limit, c.max+1)
}

// descriptors counts the files that are open, or being opened or closed.
func (c *fileCache) descriptors() int { return c.count + c.closing + len(c.opening) }

// shrink gives descriptors back when fewer are allowed, also if no log opens a file.
func (c *fileCache) shrink(s *shard) {
	if limit := c.resize(s); limit > 0 && c.count >= limit && !c.room.held && s.err == nil && !s.closing {
		s.start("close files", func(j *job) { _ = c.makeRoom(j) }) // the next tick tries again
	}
}

// makeRoom precedes the opening of a log's active segment, and keeps that within the descriptor limit.
//
// A file that an operation uses, or that is rolled and not yet renamed, is never closed. If only such files remain, the
// open waits for up to roomTimeout and then exceeds the limit.
func (c *fileCache) makeRoom(j *job) error {
	limit := c.resize(j.shard)
	if err := c.trim(j); err != nil || limit == 0 {
		return err
	}
	return c.reduceBelow(j, limit)
}

// reduceBelow closes files until fewer than limit descriptors are used: idle files first, then those whose batches are
// still in the tail, then written ones after an fsync. It gives up if none can be closed: the caller's open then
// succeeds or reports the shortage.
func (c *fileCache) reduceBelow(j *job, limit int) error {
	if c.descriptors() < limit {
		return nil
	}
	s := j.shard
	began := s.now
	if err := c.room.lock(j); err != nil {
		return err
	}
	defer c.room.unlock(s)
	for c.descriptors() >= limit {
		var found fileScan
		keep := limit - len(c.opening) - min(limit/2+1, roomBatch)
		c.scan(&found, &c.recent, roomLooks, keep)
		c.scan(&found, &c.unwritten, roomLooks, keep)
		busy := (found.pinned || c.descriptors() > c.count) && s.device.flying+s.jobsReady > 0
		var err error
		switch {
		case len(found.closes) > 0:
			err = c.release(j, found.closes)
		case s.since(max(began, c.closedAt)) >= roomTimeout:
			return nil
		case c.canSync(s):
			err = c.syncFiles(j)
		case busy:
			err = j.awaitProgress()
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// maySync reports whether a round may include f. Recovery fsyncs its own files.
func (s *shard) maySync(f *segmentFile) bool {
	return s.holds(f.log) && f.log.usable() == nil
}

// canSync reports whether syncFiles would make a file closable.
func (c *fileCache) canSync(s *shard) bool {
	for f := c.unsynced.oldest; f != nil; f = f.lruNext {
		if s.maySync(f) || f.log.failed != nil {
			return true
		}
	}
	return false
}

// syncFiles fsyncs the files of the unsynced list in the back round. A failure poisons the shard.
func (c *fileCache) syncFiles(j *job) error {
	s := j.shard
	return s.runBackRound(j, func(r *round) bool {
		for c.unsynced.count > 0 {
			f := c.unsynced.oldest
			if c.touch(f); !s.maySync(f) {
				continue
			}
			pins := f.pins
			if r.capture(f.log); f.pins == pins { // its writes complete no batch
				r.add(f)
			}
		}
		return len(r.files) > 0
	})
}

// awaitProgress lets the jobs that are ready run or, if there are none, waits until an operation completes.
func (j *job) awaitProgress() error {
	s := j.shard
	if s.jobsReady > 0 {
		s.wakeJob(j)
		return j.park()
	}
	seen := s.completions
	return j.until(func() bool { return s.completions != seen })
}
