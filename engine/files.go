package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/engine/disk"
)

// fileCache holds a shard's open segment files. Above max it closes the idle ones, least recently used first. Busy
// logs may keep more open, up to the descriptor limit (files_limit.go).
//
// Each open file is in one list. A scan moves a busy file out of recent, so that later scans do not visit it, and
// its next write or fsync moves it back.
type fileCache struct {
	max        int
	configured int // max, unless a limit lowers it
	count      int
	closing    int                       // descriptors that are being released; not in count
	closedAt   time.Duration             // when the last of them was
	opening    map[*segmentFile]*jobLock // those that a job is opening; others wait for it

	recent    fileList
	unwritten fileList // have batches to write: closed only at the limit
	unsynced  fileList // have writes that no fsync covers: never closed, because an error could go unreported

	room    jobLock  // held by the job that frees descriptors; others wait for it
	writers jobSlots // of the jobs that open a file for a write

	shortWriters int   // writers that wait for a descriptor
	shortage     error // the last error of one of them
}

func (c *fileCache) init() { c.opening = make(map[*segmentFile]*jobLock) }

func (c *fileCache) setLimit(limit int) { c.max, c.configured = limit, limit }

// open makes sure that f is open, and closes others to stay within the bound. It stays open up to the job's next wait, and
// longer only if it is in use: whoever waits before using it pins it.
func (c *fileCache) open(j *job, f *segmentFile) error { return c.openWith(j, f, 0) }

// openReadable is open for a job that only reads. On a file system that has become read-only, it poisons the log, so that
// nothing writes to the descriptor, and opens f for reading.
func (c *fileCache) openReadable(j *job, f *segmentFile) error {
	err := c.open(j, f)
	if !errors.Is(err, errReadOnly) {
		return err
	}
	f.log.fail(err)
	return c.openWith(j, f, disk.ReadOnly)
}

func (c *fileCache) openWith(j *job, f *segmentFile, flags disk.Flags) error {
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
	defer func() {
		if !lock.held {
			delete(c.opening, f)
		}
	}()
	if err := lock.lock(j); err != nil {
		return err
	}
	defer lock.unlock(j.shard)
	if f.isOpen {
		c.touch(f)
		return nil
	}
	size, err := c.openFile(j, f, flags)
	if err != nil {
		return fmt.Errorf("engine: open %s: %w", f.path(), err)
	}
	if f.revoked { // removed during the open, and its name may be another segment's now
		return cmp.Or(c.close(j, f), errOvertaken)
	}
	f.log.failIfShortened(f, size)
	f.prepared = max(f.prepared, size&^(disk.BlockBytes-1))
	f.pin() // who opens others meanwhile closes another one
	defer f.unpin()
	err = c.trim(j)
	return cmp.Or(err, j.overtaken())
}

// openFile opens f, which is closed, and returns its size.
func (c *fileCache) openFile(j *job, f *segmentFile, flags disk.Flags) (size int64, err error) {
	j.one = disk.Operation{Kind: disk.Open, Path: f.path(), Flags: flags}
	if err := j.do(&j.one); err != nil {
		return 0, err
	}
	f.file, f.inode, f.isOpen = j.one.File, j.one.Inode, true
	c.count++
	f.log.shard.counters.filesOpen.Add(1)
	c.recent.moveToEnd(f)
	return j.one.Length, nil
}

// trimLooks is how many files one open looks at for those that can be closed.
const trimLooks = 32

// trim closes idle files, down to max.
func (c *fileCache) trim(j *job) error {
	var scan fileScan
	c.scan(&scan, &c.recent, trimLooks, c.max)
	return c.release(j, scan.closes)
}

// fileScan is the result of a search for files to close.
type fileScan struct {
	closes []disk.Operation
	pinned bool // a file stayed open because an operation or a job uses it
}

// scan visits the oldest files of a list while more than keep are open. The caller releases what it found.
func (c *fileCache) scan(found *fileScan, list *fileList, looks, keep int) {
	for looks = min(looks, list.count); looks > 0 && c.count > keep; looks-- {
		switch f := list.oldest; {
		case !f.renamed && !f.isIdleSpace(): // it could not be opened again during its rename
			c.touch(f)
		case f.pins > 0:
			found.pinned = true
			c.touch(f)
		case f.unflushed() && f.log.failed == nil:
			c.unsynced.moveToEnd(f)
		case list == &c.recent && f.awaitsWrites():
			c.unwritten.moveToEnd(f)
		default:
			c.closed(f)
			found.closes = append(found.closes, disk.Operation{Kind: disk.Close, File: f.file})
		}
	}
}

// isIdleSpace reports whether f is space for a later segment that no job is preparing. A roll opens it again.
func (f *segmentFile) isIdleSpace() bool {
	l := f.log
	return !l.held(holdPrepare) && (f == l.coming || slices.Contains(l.spares, f))
}

// awaitsWrites reports whether the tail has batches of f that are not submitted yet.
func (f *segmentFile) awaitsWrites() bool {
	l := f.log
	return l.failed == nil && l.writes.boundary.offset < min(f.NextOffset, l.next.offset)
}

// release closes descriptors concurrently.
func (c *fileCache) release(j *job, closes []disk.Operation) error {
	if len(closes) == 0 {
		return nil
	}
	for i := range closes {
		j.submit(&closes[i])
	}
	c.closing += len(closes)
	err := j.join()
	c.closing, c.closedAt = c.closing-len(closes), j.shard.now
	for i := range closes {
		err = cmp.Or(err, closes[i].Err)
	}
	return err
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
	f.lru.remove(f)
	f.isOpen = false
	c.count--
	f.log.shard.counters.filesOpen.Add(-1)
}

// touch makes an open file the most recently used one.
func (c *fileCache) touch(f *segmentFile) { c.recent.moveToEnd(f) }

// fileList is a doubly linked list of open files.
type fileList struct {
	oldest, newest *segmentFile
	count          int
}

// moveToEnd takes f out of its list, if it has one, and makes it the newest of q.
func (q *fileList) moveToEnd(f *segmentFile) {
	if q.newest == f {
		return
	}
	if f.lru != nil {
		f.lru.remove(f)
	}
	f.lru, f.lruPrevious = q, q.newest
	if q.newest == nil {
		q.oldest = f
	} else {
		q.newest.lruNext = f
	}
	q.newest = f
	q.count++
}

func (q *fileList) remove(f *segmentFile) {
	if f.lruPrevious == nil {
		q.oldest = f.lruNext
	} else {
		f.lruPrevious.lruNext = f.lruNext
	}
	if f.lruNext == nil {
		q.newest = f.lruPrevious
	} else {
		f.lruNext.lruPrevious = f.lruPrevious
	}
	f.lru, f.lruPrevious, f.lruNext = nil, nil, nil
	q.count--
}
