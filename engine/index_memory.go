package engine

import (
	"slices"
	"time"
)

// The indexes of a shard share its part of Options.IndexBytes. While they fit, each has all its entries. Beyond that
// they are thinned: a seek then reads from an earlier entry, which still takes one disk read.
//
// A sealed segment's index is a cache of its files. The least recently used one is first thinned, and evicted when its
// turn comes again. The index of an unsealed segment must stay in memory. When those fill three quarters of the limit,
// a job thins them all to the same spacing, and they are stored that way. The spacing has an upper bound, so that
// reads stay cheap; a shard with very little memory for its active segments exceeds the limit instead.

const (
	// defaultIndexBytes is a shard's limit if Options.IndexBytes is 0.
	defaultIndexBytes = 64 << 20
	indexEntryBytes   = 16
	// sealedSpacing adds little to the time of a disk read.
	sealedSpacing = 32 << 10
	// spacingMin and spacingMax bound the spacing of unsealed segments. A read buffer holds twice the latter.
	spacingMin = 256
	spacingMax = coldBytesMax / 2
	// newestEntries of an unsealed segment are never dropped: consumers at the end of the log use them for each fetch.
	newestEntries = 32
	// The job pauses for thinPause after it has gone through thinStepBytes of entries.
	thinStepBytes = 1 << 20
	thinPause     = 200 * time.Microsecond
)

// indexCache counts and bounds the memory of a shard's indexes.
type indexCache struct {
	sealedBytes, unsealedBytes int64
	oldest, newest             *segmentFile // the sealed ones
	thinning                   bool
	thinnedBytes               int64 // what the last thinning was to leave of unsealedBytes
}

func (s *shard) indexBytesMax() int64 {
	if s.options.IndexBytes <= 0 {
		return defaultIndexBytes
	}
	return s.options.IndexBytes / s.share.engine
}

// add counts the index of f, which is new, has changed its size or has been sealed, and makes room for it.
func (c *indexCache) add(f *segmentFile) {
	if f.index == nil || f.gone {
		return
	}
	if f.Sealed && !f.indexed {
		c.count(f, 0)
		f.indexed = true
		c.link(f)
	}
	c.count(f, f.index.MemoryBytes())
	s := f.log.shard
	limit := s.indexBytesMax()
	for c.sealedBytes > max(limit-c.unsealedBytes, limit/4) && c.oldest != c.newest {
		if old := c.oldest; c.thin(old, sealedSpacing, 1) || old == f {
			c.touch(old)
		} else {
			c.forget(old)
		}
	}
	if c.needsThinning(s) && !c.thinning && !s.closing {
		c.thinning = true
		s.start("thin indexes", func(j *job) {
			for j.sleep(thinPause) == nil && c.needsThinning(s) && c.thinUnsealed(j) {
			}
			c.thinning = false
		})
	}
}

// addLog counts the indexes of a log that has become the shard's.
func (c *indexCache) addLog(l *Log) {
	for _, f := range l.unsealed() {
		c.add(f)
	}
}

// forget stops counting the index of f, and evicts it if f is sealed.
func (c *indexCache) forget(f *segmentFile) {
	if c.count(f, 0); f.indexed {
		c.unlink(f)
		f.indexed, f.index = false, nil
	}
}

// release stops counting the unsealed ones of segments that have left their log. Eviction takes care of the others.
func (c *indexCache) release(gone []*segmentFile) {
	for _, f := range gone {
		if !f.indexed {
			c.count(f, 0)
		}
	}
}

// count sets how many bytes f is counted with.
func (c *indexCache) count(f *segmentFile, bytes int64) {
	change := bytes - f.indexBytes
	if f.indexBytes = bytes; f.indexed {
		c.sealedBytes += change
	} else {
		c.unsealedBytes += change
	}
	f.log.shard.counters.indexBytes.Add(change)
}

func (c *indexCache) needsThinning(s *shard) bool {
	c.thinnedBytes = min(c.thinnedBytes, c.unsealedBytes)
	return c.unsealedBytes > max(s.indexBytesMax()*3/4, 2*c.thinnedBytes)
}

// thinUnsealed halves the memory of the unsealed indexes at least, if spacingMax allows. It reports whether it freed any.
func (c *indexCache) thinUnsealed(j *job) (freed bool) {
	s := j.shard
	var spacing, visited int64
	spacing, c.thinnedBytes = spacingFor(s.logs.snapshot(), s.indexBytesMax()*3/8)
	for l := range s.logs.all {
		for _, f := range l.unsealed() {
			visited += f.indexBytes
			freed = c.thin(f, spacing, newestEntries) || freed
		}
		if visited >= thinStepBytes {
			if visited = 0; j.sleep(thinPause) != nil {
				return false
			}
		}
	}
	return freed
}

// spacingFor returns the smallest spacing with which the unsealed indexes of logs fit into bytesMax, and their size then.
func spacingFor(logs []*Log, bytesMax int64) (spacing, bytes int64) {
	for spacing = spacingMin; ; spacing, bytes = 2*spacing, 0 {
		for _, l := range logs {
			for _, f := range l.unsealed() {
				bytes += min(f.indexBytes, (f.Bytes/spacing+newestEntries)*indexEntryBytes)
			}
		}
		if bytes <= bytesMax || spacing >= spacingMax {
			return spacing, bytes
		}
	}
}

// thin thins the index of f, and reports whether that freed memory.
//
// No read may be led through corrupt bytes, so the entry after each quarantined range stays. So does the entry for the
// start offset, below which corruption is not tracked. A log whose ranges are being determined is left alone.
func (c *indexCache) thin(f *segmentFile, spacing int64, newest int) bool {
	l, before := f.log, f.indexBytes
	if before == 0 || f.gone || l.opening() || l.truncating() || l.corruptionLock.held {
		return false
	}
	pinned := []int64{l.startDurable, l.start}
	for _, d := range l.corruptRangesOf(f) {
		if _, offset, ok := f.index.Behind(d.to.position - 1); ok {
			pinned = append(pinned, offset)
		}
	}
	for _, d := range l.memory.corruptRanges {
		pinned = append(pinned, d.To)
	}
	slices.Sort(pinned)
	f.index.Thin(spacing, newest, pinned)
	c.count(f, f.index.MemoryBytes())
	return f.indexBytes < before
}

// unsealed returns the segments after the last sealed one.
func (l *Log) unsealed() []*segmentFile {
	first := len(l.segments)
	for first > 0 && !l.segments[first-1].Sealed {
		first--
	}
	return l.segments[first:]
}

func (c *indexCache) touch(f *segmentFile) {
	if f.indexed && c.newest != f {
		c.unlink(f)
		c.link(f)
	}
}

func (c *indexCache) link(f *segmentFile) {
	f.indexPrevious, f.indexNext = c.newest, nil
	if c.newest == nil {
		c.oldest = f
	} else {
		c.newest.indexNext = f
	}
	c.newest = f
}

func (c *indexCache) unlink(f *segmentFile) {
	if f.indexPrevious == nil {
		c.oldest = f.indexNext
	} else {
		f.indexPrevious.indexNext = f.indexNext
	}
	if f.indexNext == nil {
		c.newest = f.indexPrevious
	} else {
		f.indexNext.indexPrevious = f.indexPrevious
	}
	f.indexPrevious, f.indexNext = nil, nil
}
