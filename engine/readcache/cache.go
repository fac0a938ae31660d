// Package readcache keeps copies of file ranges in RAM that the kernel may take back at any time.
// The engine needs it because direct I/O bypasses the page cache.
//
// The memory is one anonymous mapping, divided into slabs of 2 MiB. A goroutine copies offered bytes into a slab
// (copier.go) while CPU time is idle (admission.go). A full slab is marked MADV_FREE: under memory pressure the kernel
// then discards its pages as it would clean page cache, and they read as zeros. Read therefore copies the bytes out, and
// afterwards checks that their pages still exist (slab.go). Nothing but the two slabs being filled is ever dirty. As in the
// page cache, a slab joins the kernel's active list, and so a container's working set, only when it is read a second time.
//
//	Offer ─▶ queue ─▶ copier ─▶ open slab ─▶ MADV_FREE ─▶ reused (eviction.go), or discarded by the kernel
//	                                 └────────────┴─▶ Read
//
// The cache knows nothing of changes to a file. Its user calls Drop, and continues with a new File.
//
// This package is implementation, and can change in any release.
package readcache

import (
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"
)

// Source says where offered bytes come from.
type Source uint8

const (
	// Appended bytes are about to leave the engine's own memory.
	Appended Source = iota
	// Loaded bytes have been read from the device.
	Loaded
	sources
)

// File is the cached part of one version of a file. The zero value is empty.
type File struct {
	spans   []span // in order of position, without overlaps
	dropped bool
}

// span is the positions [from, to) of a file, stored in a slab from index at on.
type span struct {
	from, to int64
	slab     *slab
	at       int64
	verified bool
}

// Result is what a read has found.
type Result uint8

const (
	// Missed means that some bytes are not cached.
	Missed Result = iota
	// Unverified means that all bytes were found, and Verified that all were also offered as verified.
	Unverified
	Verified
)

// after returns the index of the first span that ends after position.
func (f *File) after(position int64) int {
	return sort.Search(len(f.spans), func(i int) bool { return f.spans[i].to > position })
}

// covering returns the spans that hold all of [from, to), or nil.
func (f *File) covering(from, to int64) []span {
	first := f.after(from)
	for i := first; i < len(f.spans) && f.spans[i].from <= from; i++ {
		from = f.spans[i].to
		if from >= to {
			return f.spans[first : i+1]
		}
	}
	return nil
}

// firstGap returns the first range within [from, to) that no span holds. It is empty if there is none.
func (f *File) firstGap(from, to int64) (gapFrom, gapTo int64) {
	for _, s := range f.spans[f.after(from):] {
		if s.from > from || from >= to {
			return from, min(s.from, to)
		}
		from = s.to
	}
	return from, to
}

// Options configures a Cache.
type Options struct {
	// Bytes bounds the cache. It takes memory only as it fills.
	Bytes int64
	// Cores is how many the process may use, after a cgroup's quota.
	Cores int
	// Synchronous makes Offer copy at once, whatever the load, so that a run can be replayed. Only one goroutine may then
	// call Offer, and not after Close.
	Synchronous bool
	// Now returns a monotonic time. Any goroutine may call it.
	Now func() time.Duration
}

// Cache is safe for concurrent use.
type Cache struct {
	options Options
	memory  mapping
	copier  copier
	bytes   atomic.Int64 // of all spans

	mapped sync.RWMutex // keeps Close from unmapping the memory during a read
	closed bool

	mu     sync.Mutex // guards the fields below, and those of every File and slab
	filled [sources]slabList
	empty  slabList // slabs without spans, which may still have pages
	unused slabList // slabs without pages
	slabs  int      // that have been made
	reread []*slab  // that the copier has yet to activate
}

// SpareBytes returns the size of the cache for a process with a budget, on a machine or in a cgroup with so much RAM.
// It leaves an eighth for the Go heap and the kernel, so that memory is reclaimed only if others need it.
func SpareBytes(ramBytes, budgetBytes int64) int64 {
	return max(ramBytes-ramBytes/8-budgetBytes, 0)
}

// New reserves address space for a cache. It fails if the system cannot take such memory back.
func New(options Options) (*Cache, error) {
	options.Bytes = max(options.Bytes/slabBytes, int64(sources)) * slabBytes
	memory, err := newMapping(options.Bytes)
	if err != nil {
		return nil, err
	}
	c := &Cache{options: options, memory: memory}
	c.copier.start(c)
	return c, nil
}

// Close releases all offered buffers and the memory. Afterwards offers are ignored and reads miss.
func (c *Cache) Close() {
	c.copier.stop()
	c.mapped.Lock()
	defer c.mapped.Unlock()
	if !c.closed {
		c.closed = true
		c.memory.close()
	}
}

// Bytes returns how much is cached. It includes pages that the kernel has taken and no read has missed yet.
func (c *Cache) Bytes() int64 { return c.bytes.Load() }

// LimitBytes returns how much can be cached.
func (c *Cache) LimitBytes() int64 { return c.options.Bytes }

// Has reports whether Read would probably find the positions [from, to) of f.
func (c *Cache) Has(f *File, from, to int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return f.covering(from, to) != nil
}

// Start returns the position from which Read would probably find all of f up to the position end, or end if there is none.
func (c *Cache) Start(f *File, end int64) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	start := end
	for i := min(f.after(end), len(f.spans)-1); i >= 0 && f.spans[i].to >= start; i-- {
		start = min(start, f.spans[i].from)
	}
	return start
}

// Read fills data with the bytes of f from position on. After a miss, data may hold anything.
func (c *Cache) Read(f *File, data []byte, position int64) Result {
	c.mapped.RLock()
	defer c.mapped.RUnlock()
	if c.closed {
		return Missed
	}
	var room [8]span
	end := position + int64(len(data))
	spans := c.pin(room[:0], f, position, end)
	if len(spans) == 0 {
		return Missed
	}
	result := Verified
	for _, s := range spans {
		from, to := max(s.from, position), min(s.to, end)
		if !s.slab.read(data[from-position:to-position], s.at+from-s.from) {
			c.unpin(spans, s.slab)
			return Missed
		}
		if !s.verified {
			result = Unverified
		}
	}
	c.unpin(spans, nil)
	return result
}

// pin appends the spans that hold [from, to) of f, and keeps their slabs from being reused.
func (c *Cache) pin(spans []span, f *File, from, to int64) []span {
	now := c.options.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	spans = append(spans, f.covering(from, to)...)
	for _, s := range spans {
		s.slab.readers++
		c.noteHit(s.slab, min(s.to, to)-max(s.from, from), now)
	}
	return spans
}

// unpin ends a read. lost, if not nil, is a slab of which the kernel has taken a page.
func (c *Cache) unpin(spans []span, lost *slab) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range spans {
		s.slab.readers--
	}
	if lost != nil {
		c.removeSpans(lost)
		c.noteIfEmpty(lost)
	}
}

// Drop removes all of f, for good: bytes that were or will be offered for it are ignored.
func (c *Cache) Drop(f *File) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range f.spans {
		s.slab.liveBytes -= s.to - s.from
		c.bytes.Add(s.from - s.to)
		c.noteIfEmpty(s.slab)
	}
	f.spans, f.dropped = nil, true
}

// addSpan records bytes that the copier has put into a slab. REQUIRES: mu is held.
func (c *Cache) addSpan(f *File, s span) {
	if f.dropped {
		return
	}
	s.slab.liveBytes += s.to - s.from
	c.bytes.Add(s.to - s.from)
	i := f.after(s.from)
	if i > 0 {
		last := &f.spans[i-1]
		if last.slab == s.slab && last.to == s.from && last.at+last.to-last.from == s.at && last.verified == s.verified {
			last.to = s.to
			return
		}
	}
	f.spans = slices.Insert(f.spans, i, s)
	s.slab.owners = append(s.slab.owners, owner{f, s.from})
}

// removeSpans makes the files forget a slab. REQUIRES: mu is held.
func (c *Cache) removeSpans(s *slab) {
	for _, o := range s.owners {
		if !o.file.dropped {
			i := o.file.after(o.from)
			o.file.spans = slices.Delete(o.file.spans, i, i+1)
		}
	}
	c.bytes.Add(-s.liveBytes)
	s.owners, s.liveBytes = nil, 0
}
