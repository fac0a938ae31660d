package engine

import (
	"cmp"
	"fmt"
	"time"

	"ringlog/engine/disk"
)

// fileCache keeps at most max segment files open, and closes the one that was
// used longest ago. A file in use stays: one that is pinned, that has writes to come or
// writes that no flush covers. So the bound may be passed by the number of busy logs.
type fileCache struct {
	max            int
	configured     int // max, unless Options.FilesOpenAllowed lowers it
	count          int
	closing        int // descriptors that closeIdle has not released yet; not in count
	oldest, newest *segmentFile
	opening        map[*segmentFile]*jobLock // those that a job is opening; others wait for it
	room           jobLock                   // held by the job that frees descriptors; others wait for it
	roomTried      int                       // attempts of all its holders
}

func (c *fileCache) init(limit int) {
	c.max, c.configured = limit, limit
	c.opening = make(map[*segmentFile]*jobLock)
}

// open makes sure that f is open, and closes others to stay within the bound. It stays open up to the job's next wait, and
// longer only if it is in use: whoever waits before using it pins it.
func (c *fileCache) open(j *job, f *segmentFile) error {
	if f.isOpen {
		c.touch(f)
		return nil
	}
	// Two jobs must not open one file twice. Different files are opened side by side: a start opens
	// thousands, and one at a time would be one a turn of the shard.
	lock := c.opening[f]
	if lock == nil {
		lock = new(jobLock)
		c.opening[f] = lock
	}
	if err := lock.lock(j); err != nil {
		return err
	}
	defer func() {
		if lock.unlock(j.shard); !lock.held {
			delete(c.opening, f)
		}
	}()
	if f.isOpen {
		c.touch(f)
		return nil
	}
	file, size, err := j.open(f.path(), 0)
	if err != nil {
		return fmt.Errorf("engine: open %s: %w", f.path(), err)
	}
	c.opened(f, file)
	f.prepared = max(f.prepared, size&^(disk.BlockBytes-1))
	f.pins++ // who opens others meanwhile closes another one
	defer func() { f.pins-- }()
	return c.trim(j)
}

// opened takes note that f is open as file.
func (c *fileCache) opened(f *segmentFile, file disk.File) {
	f.file, f.isOpen = file, true
	c.count++
	f.log.shard.counters.filesOpen.Add(1)
	c.link(f)
}

// trimLooks is how many files one open looks at for one that can be closed. A look at all
// would be one at ten thousand for each open when as many logs are busy (measured: half of
// the time of a shard whose 10,000 logs get an append each).
const trimLooks = 32

// trim closes files that were used longest ago, down to the bound. One that is in
// use counts as just used.
func (c *fileCache) trim(j *job) error { return c.closeIdle(j, trimLooks) }

// closeIdle is trim with a given number of looks. The files are closed concurrently.
func (c *fileCache) closeIdle(j *job, looks int) error {
	var closes []disk.Operation
	for ; looks > 0 && c.count > c.max; looks-- {
		if f := c.oldest; f.inUse() {
			c.touch(f)
		} else {
			c.closed(f)
			closes = append(closes, disk.Operation{Kind: disk.Close, File: f.file})
		}
	}
	if len(closes) == 0 {
		return nil
	}
	for i := range closes {
		j.submit(&closes[i])
	}
	c.closing += len(closes)
	err := j.join()
	c.closing -= len(closes)
	for i := range closes {
		err = cmp.Or(err, closes[i].Err)
	}
	return err
}

// resize applies Options.FilesOpenAllowed to the bound, and returns the shard's limit for busy logs, or 0.
func (c *fileCache) resize(s *shard) (limit int) {
	shards := len(s.engine.shards)
	c.max, limit = c.configured, s.options.FilesOpenLimit/shards
	if s.options.FilesOpenAllowed == nil {
		return limit
	}
	if allowed := s.options.FilesOpenAllowed() / shards; allowed > 0 && (limit == 0 || allowed < limit) {
		c.max, limit = min(c.max, max(allowed-1, filesOpenMin)), allowed
	}
	return limit
}

// shrink gives descriptors back when fewer are allowed, also if no log opens a file.
func (c *fileCache) shrink(s *shard) {
	if limit := c.resize(s); limit > 0 && c.count > max(limit, c.max) && !c.room.held && s.err == nil && !s.closing {
		s.start("close files", func(j *job) { _ = c.makeRoom(j) }) // the next tick tries again
	}
}

// makeRoom closes idle files before a log that has none open opens one. At
// Options.FilesOpenLimit it first syncs busy logs, so that their files become idle. It gives up
// when that frees nothing: the open then succeeds or reports the shortage.
func (c *fileCache) makeRoom(j *job) error {
	s := j.shard
	limit := c.resize(s)
	full := func() bool { return limit > 0 && c.count+c.closing+len(c.opening) >= max(limit, c.max+1) }
	if err := c.trim(j); err != nil || !full() {
		return err
	}
	giveUpAt := c.roomTried + roomTries // attempts made while this job waits count for it too
	if err := c.room.lock(j); err != nil {
		return err
	}
	defer c.room.unlock(s)
	for ; full(); c.roomTried++ {
		if err := c.closeIdle(j, min(c.count, roomLooks)); err != nil || !full() || c.roomTried >= giveUpAt || s.short != nil {
			return err
		}
		if err := j.sleep(roomPause); err != nil {
			return err
		}
		if err := s.journal.trimBelow(j, s.journal.sequence); err != nil {
			return err
		}
	}
	return nil
}

// makeRoom tries roomTries times and waits roomPause for pending opens and writes each time. One try looks at
// up to roomLooks files.
const (
	roomLooks = 4096
	roomTries = 200
	roomPause = 5 * time.Millisecond
)

// inUse says whether f must stay open.
func (f *segmentFile) inUse() bool {
	if f.pins > 0 || f.unflushed() || f == f.log.coming || !f.renamed {
		return true // one without its final name could not be opened again while it gets it
	}
	l := f.log
	return f.BaseOffset >= l.flushed.segment.BaseOffset && l.flushed.offset < l.next.offset && l.failed == nil
}

// close closes f. REQUIRES: nothing is in flight on it.
func (c *fileCache) close(j *job, f *segmentFile) error {
	if !f.isOpen {
		return nil
	}
	c.closed(f)
	return j.close(f.file)
}

// closed takes note that f is no longer open. The caller closes its descriptor.
func (c *fileCache) closed(f *segmentFile) {
	c.unlink(f)
	f.isOpen = false
	c.count--
	f.log.shard.counters.filesOpen.Add(-1)
}

func (c *fileCache) touch(f *segmentFile) {
	if c.newest != f {
		c.unlink(f)
		c.link(f)
	}
}

func (c *fileCache) link(f *segmentFile) {
	f.lruPrevious, f.lruNext = c.newest, nil
	if c.newest == nil {
		c.oldest = f
	} else {
		c.newest.lruNext = f
	}
	c.newest = f
}

func (c *fileCache) unlink(f *segmentFile) {
	if f.lruPrevious == nil {
		c.oldest = f.lruNext
	} else {
		f.lruPrevious.lruNext = f.lruNext
	}
	if f.lruNext == nil {
		c.newest = f.lruPrevious
	} else {
		f.lruNext.lruPrevious = f.lruPrevious
	}
	f.lruPrevious, f.lruNext = nil, nil
}
