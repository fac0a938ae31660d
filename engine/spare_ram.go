package engine

import (
	"slices"
	"sort"

	"ringlog/buffer"
	"ringlog/engine/readcache"
)

// Options.Cache keeps copies of segments in RAM that the kernel may take back. It gets what consumers, followers and
// compaction read from the device, and the tail's chunks shortly before they are evicted:
//
//	append ─▶ tail ───────▶ Options.Cache ◀──────▶ cold buffer ─▶ response, compaction
//	            └─▶ device ─────────────────────────────┘
//
// A read whose whole range is in the cache and the tail is copied from there, and does not enter the disk's queue.
// Its checksums are computed unless they were before the bytes were cached. The scrub, recovery and repairs always read the device.
//
// Each version of a segment has a readcache.File of its own, so bytes that were read or offered before a truncation
// or patch cannot reach a later read.

const (
	// copyOffloadBytes and more are copied by another goroutine, so that a replay does not delay the shard's appends.
	copyOffloadBytes = 128 << 10
	// A shard offers the oldest part of its tail, up to tailLeadMax, so that it is copied before it is evicted.
	tailLeadShare = 8
	tailLeadMax   = 32 << 20
	// A shard that has more than its share of the pool also evicts more in one turn, so its lead follows its own chunks.
	busyLeadShare = 4
	// tailOffersMax bounds the work of one turn.
	tailOffersMax = 256
	// Disk reads that wait to be copied hold a part of the cold pool, up to loadQueueMax.
	loadQueueShare = 4
	loadQueueMax   = 64 << 20
)

// segmentCopy is a segment's part of the cache.
type segmentCopy struct {
	file     *readcache.File // nil if nothing has been offered
	revision uint64          // of the segment, when file was made
}

// cachedFile returns the cache's file for the present bytes of f. REQUIRES: there is a cache, and f is not gone.
func (f *segmentFile) cachedFile() *readcache.File {
	if f.copy.file == nil || f.copy.revision != f.revision {
		f.dropCopy()
		f.copy = segmentCopy{file: new(readcache.File), revision: f.revision}
	}
	return f.copy.file
}

func (f *segmentFile) dropCopy() {
	if f.copy.file != nil {
		f.log.shard.options.Cache.Drop(f.copy.file)
		f.copy = segmentCopy{}
	}
}

// tailStart returns the position from which the tail holds the rest of f. Everything before it has been written.
func (f *segmentFile) tailStart() int64 {
	held := f.log.tail.held()
	switch {
	case len(held) == 0 || held[0].segment.BaseOffset > f.BaseOffset:
		return f.Bytes
	case held[0].segment == f:
		return held[0].dataStart
	}
	return 0
}

// inMemory reports whether readMemory would probably succeed.
func (f *segmentFile) inMemory(start, bytes int64) bool {
	cache, end := f.log.shard.options.Cache, min(start+bytes, f.tailStart())
	return cache != nil && !f.gone && (start >= end || cache.Has(f.cachedFile(), start, end))
}

// memoryStart returns the offset from which the cache and the tail have the rest of the log. Within a segment it is an
// estimate, because the index may not be in memory.
func (l *Log) memoryStart() int64 {
	start, cache := l.tail.startOffset(l), l.shard.options.Cache
	for _, f := range slices.Backward(l.segments) {
		position := f.tailStart()
		if position == 0 {
			continue
		}
		if cache == nil || f.copy.file == nil || f.copy.revision != f.revision {
			break
		}
		cached := cache.Start(f.copy.file, position)
		if cached > 0 {
			offsets := float64(start-f.BaseOffset) * float64(position-cached) / float64(position)
			return start - int64(offsets)
		}
		start = f.BaseOffset
	}
	return start
}

// readMemory fills data from position start of f, as far as f has batches. After a miss the caller reads the device.
// REQUIRES: the job is within a view of f.
func (j *job) readMemory(f *segmentFile, data []byte, start int64) (readcache.Result, error) {
	if !f.inMemory(start, int64(len(data))) {
		return readcache.Missed, nil
	}
	data = data[:min(int64(len(data)), f.Bytes-start)]
	older := data[:min(max(f.tailStart()-start, 0), int64(len(data)))]
	if !f.readTail(data[len(older):], start+int64(len(older))) {
		return readcache.Missed, nil
	}
	if len(older) == 0 {
		return readcache.Verified, nil
	}
	cache, file := j.shard.options.Cache, f.cachedFile()
	if len(older) < copyOffloadBytes {
		return cache.Read(file, older, start), nil
	}
	var result readcache.Result // declared here because it is on the heap
	err := j.offload(func() error {
		result = cache.Read(file, older, start)
		return nil
	})
	return result, err
}

// readTail fills data from a position of f, and reports whether the tail had all of it.
func (f *segmentFile) readTail(data []byte, position int64) bool {
	if len(data) == 0 {
		return true
	}
	held := f.log.tail.held()
	first := sort.Search(len(held), func(i int) bool {
		c := held[i]
		return c.segment.BaseOffset > f.BaseOffset || c.segment == f && c.dataEnd > position
	})
	for _, c := range held[first:] {
		if len(data) == 0 || c.segment != f || c.dataStart > position {
			break
		}
		n := copy(data, c.at(position, c.dataEnd))
		data, position = data[n:], position+int64(n)
	}
	return len(data) == 0
}

// deviceRead is what the cache may keep of a read from the device.
type deviceRead struct {
	file        *readcache.File // nil for nothing
	start, size int64
}

// beginDeviceRead must be called before the read is submitted: only bytes that were written by then are certain.
func (f *segmentFile) beginDeviceRead(start, bytes int64) deviceRead {
	size := min(bytes, f.tailStart()-start)
	if f.log.shard.options.Cache == nil || f.gone || size <= 0 {
		return deviceRead{}
	}
	return deviceRead{file: f.cachedFile(), start: start, size: size}
}

// offer gives the cache the indexes [from, to) of the completed read, which is at the start of b. Nobody may change b afterwards.
func (r deviceRead) offer(s *shard, b *buffer.Buffer, from, to int64, verified bool) {
	to = min(to, r.size)
	if r.file == nil || from >= to {
		return
	}
	s.options.Cache.Offer(readcache.Offer{
		Source: readcache.Loaded, File: r.file, Position: r.start + from, Data: b.Bytes()[from:to], Buffer: b, Verified: verified,
		QueueBytesMax: min(s.options.Cold.LimitBytes()/loadQueueShare, loadQueueMax),
	})
}

// tailLead is the oldest clean chunks of a shard, which have been offered to the cache.
type tailLead struct {
	newest *chunk
	bytes  int64
	wanted bool // the tail has evicted since the lead was complete
}

// remove is called before c leaves the list of clean chunks.
func (t *tailLead) remove(c *chunk) {
	if !c.offered {
		return
	}
	c.offered = false
	t.bytes -= int64(len(c.bytes))
	if t.newest == c {
		t.newest = c.cleanPrevious
	}
}

// offerOldest completes the lead. A tail that never fills therefore costs no copy.
func (t *tailCache) offerOldest() {
	s, lead := t.shard, &t.lead
	if !lead.wanted || s.options.Cache == nil || s.options.CacheOnlyReads {
		return
	}
	share := t.pool.LimitBytes() / tailLeadShare / s.share.tail
	bytesMax := min(max(share, t.cleanBytes/busyLeadShare), tailLeadMax)
	for range tailOffersMax {
		c := t.oldest
		if lead.newest != nil {
			c = lead.newest.cleanNext
		}
		if c == nil || lead.bytes >= bytesMax {
			lead.wanted = false
			return
		}
		c.offered, lead.newest = true, c
		lead.bytes += int64(len(c.bytes))
		if c.log.usable() == nil && !c.segment.gone { // a poisoned log has clean chunks that were never written
			s.options.Cache.Offer(readcache.Offer{
				Source: readcache.Appended, File: c.segment.cachedFile(), Position: c.dataStart, Data: c.at(c.dataStart, c.dataEnd), Buffer: c.buffer,
				Verified: true, QueueBytesMax: min(t.pool.LimitBytes()/tailLeadShare, s.share.tail*tailLeadMax) + 2*int64(len(c.bytes)),
			})
		}
	}
}
