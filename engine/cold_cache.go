package engine

import (
	"slices"
	"sort"
	"time"

	"ringlog/record"
)

// extentIdle is how long an unused extent is kept, so that an idle broker can return the memory to the system.
const extentIdle = 10 * time.Minute

// extent is the verified batches of one disk read. Its bytes never change, so any number of responses can share them.
type extent struct {
	slot
	next   int64 // the offset after its last batch
	cursor int64 // where in memory the last seek ended

	used         time.Duration
	older, newer *extent
}

// seek returns the extent from the batch that holds offset on.
func (x *extent) seek(offset int64) slot {
	data := x.memory.Bytes()
	if record.Batch(data[x.cursor:]).BaseOffset() > offset {
		x.cursor = x.at
	}
	rest := x.skipTo(x.cursor, offset)
	rest.cached, x.cursor = !x.scouted, rest.at
	x.scouted = false
	return rest
}

// logExtents is the cached extents of one log.
type logExtents struct {
	sorted  []*extent // by offset; they may overlap, but none contains another
	version uint64    // counts invalidations, so that a read that spans one is not cached
}

// after returns the index of the first extent that ends after offset.
func (e *logExtents) after(offset int64) int {
	return sort.Search(len(e.sorted), func(i int) bool { return e.sorted[i].next > offset })
}

// coldCache keeps what a shard has read from disk for consumers, until the cold pool needs the memory. It evicts the
// least recently used extent. The scrubber, compaction, repair and reads with coldRead.uncached bypass it.
type coldCache struct {
	oldest, newest *extent
	idle           *extent // for reuse, linked by newer
	timer          timer
}

// find returns the extent that holds offset, or nil.
func (c *coldCache) find(l *Log, offset int64) *extent {
	i := l.cached.after(offset)
	if i == len(l.cached.sorted) || l.truncating() {
		return nil
	}
	x := l.cached.sorted[i]
	if x.offset > offset || x.file != l.segmentOf(offset) { // compaction swaps segments before it invalidates
		return nil
	}
	c.unlink(x)
	c.link(x)
	return x
}

// add caches batches that end before the offset next. version is the log's from before they were read.
func (c *coldCache) add(batches slot, next int64, version uint64) {
	l := batches.file.log
	s, e := l.shard, &l.cached
	if batches.end <= batches.at || version != e.version {
		return
	}
	if s.engine.tailUsers(s.options.Cold) > 0 || len(batches.memory.Bytes()) > s.options.Cold.MaxBytes() {
		return // appends, or the next oversized batch, would wait for this memory
	}
	if i := e.after(next - 1); i < len(e.sorted) && e.sorted[i].offset <= batches.offset {
		return
	}
	if !c.makeRoom(s, int64(len(batches.memory.Bytes()))) {
		return
	}
	i := e.after(next)
	for ; i > 0 && e.sorted[i-1].offset >= batches.offset; i-- {
		c.remove(e, i-1, i)
	}
	x := c.idle
	if x == nil {
		x = new(extent)
	} else {
		c.idle = x.newer
	}
	*x = extent{slot: batches, next: next, cursor: batches.at}
	s.counters.coldCacheBytes.Add(int64(len(x.memory.Retain().Bytes())))
	e.sorted = slices.Insert(e.sorted, i, x)
	c.link(x)
	if c.timer.index == 0 {
		s.timers.set(&c.timer, x.used+extentIdle, c)
	}
}

// makeRoom evicts until the shard may cache bytes more, and reports whether it may. A shard that is blocked on a hung
// disk cannot evict, so with several disks the shards of each share half of the pool.
func (c *coldCache) makeRoom(s *shard, bytes int64) bool {
	if !s.engine.several() {
		return true
	}
	share := s.options.Cold.LimitBytes() / 2 / s.share.disk
	if bytes > share {
		return false
	}
	s.evictBytes(coldKind, s.counters.coldCacheBytes.Load()+bytes-share)
	return true
}

// expire evicts the extents that were not used for extentIdle.
func (c *coldCache) expire(s *shard) {
	for c.oldest != nil && c.oldest.used+extentIdle <= s.now {
		c.evict()
	}
	if c.oldest != nil {
		s.timers.set(&c.timer, c.oldest.used+extentIdle, c)
	}
}

// remove releases the extents [from, to) of a log.
func (c *coldCache) remove(e *logExtents, from, to int) {
	for _, x := range e.sorted[from:to] {
		c.unlink(x)
		x.file.log.shard.counters.coldCacheBytes.Add(-int64(len(x.memory.Bytes())))
		x.memory.Release()
		*x = extent{newer: c.idle}
		c.idle = x
	}
	e.sorted = slices.Delete(e.sorted, from, to)
}

func (c *coldCache) victim() (at time.Duration, bytes int64) {
	if c.oldest == nil {
		return 0, 0
	}
	return c.oldest.used, int64(len(c.oldest.memory.Bytes()))
}

func (c *coldCache) evict() bool {
	if c.oldest == nil {
		return false
	}
	e := &c.oldest.file.log.cached
	i := e.after(c.oldest.next - 1)
	c.remove(e, i, i+1)
	return true
}

func (c *coldCache) link(x *extent) {
	x.used, x.older, x.newer = x.file.log.shard.now, c.newest, nil
	if c.newest == nil {
		c.oldest = x
	} else {
		c.newest.newer = x
	}
	c.newest = x
}

func (c *coldCache) unlink(x *extent) {
	fromOlder, fromNewer := &c.oldest, &c.newest
	if x.older != nil {
		fromOlder = &x.older.newer
	}
	if x.newer != nil {
		fromNewer = &x.newer.older
	}
	*fromOlder, *fromNewer = x.newer, x.older
}

// invalidateCold drops all that was read from the log's files: cached, read ahead or in flight.
func (l *Log) invalidateCold() {
	l.dropExtents()
	for _, f := range l.segments {
		f.dropCopy()
	}
}

// dropExtents is invalidateCold for a log whose remaining segments have not changed.
func (l *Log) dropExtents() {
	q := &l.shard.reads.cold
	for l.streams != nil {
		q.streams.drop(l.streams)
	}
	q.cache.remove(&l.cached, 0, len(l.cached.sorted))
	l.cached.version++
}

// trimCold releases the extents below the log's start.
func (l *Log) trimCold() { l.shard.reads.cold.cache.remove(&l.cached, 0, l.cached.after(l.start)) }
