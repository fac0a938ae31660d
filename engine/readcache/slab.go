package readcache

import (
	"bytes"
	"sync/atomic"
	"time"
)

const (
	// slabBytes is one huge page, which the kernel frees whole.
	slabBytes = 2 << 20
	// pageBytes divides the page size of every system.
	pageBytes = 4 << 10
	slabPages = slabBytes / pageBytes
	// slabSpansMax keeps the index, which is on the heap, at about 0.3 % of the cache.
	slabSpansMax = 128
)

// slab is a piece of the mapping. It is filled from the start, sealed, and later reused whole.
type slab struct {
	memory []byte
	// sealed says that the kernel may have taken pages, and that blank is valid.
	sealed atomic.Bool
	blank  [slabPages / 64]uint64 // a bit for each page that held only zeros when it was sealed

	// Guarded by Cache.mu.
	owners       []owner
	liveBytes    int64 // in spans
	readers      int
	readBytes    int64         // since it was opened, including the reads from the device that filled it
	active       bool          // its pages are on the kernel's active list, or are about to be
	used         time.Duration // when it was filled or last read
	list         *slabList     // nil while the copier has it
	older, newer *slab
}

// owner names a span of a slab.
type owner struct {
	file *File
	from int64
}

var zeroPage [pageBytes]byte

// isZero is fast for a page with records, because it stops at the first other byte.
func (s *slab) isZero(page int64) bool {
	return bytes.Equal(s.memory[page*pageBytes:][:pageBytes], zeroPage[:])
}

// seal must be called before the kernel is allowed to take the pages.
func (s *slab) seal() {
	clear(s.blank[:])
	for page := range int64(slabPages) {
		if s.isZero(page) {
			s.blank[page/64] |= 1 << (page % 64)
		}
	}
	s.sealed.Store(true)
}

// read fills data from index at on, and reports whether the bytes are those that were stored. A page that the kernel
// has taken stays zero until the slab is reused. So a page that is not zero after the copy was intact during it.
func (s *slab) read(data []byte, at int64) bool {
	copy(data, s.memory[at:])
	if !s.sealed.Load() {
		return true
	}
	for page := at / pageBytes; page*pageBytes < at+int64(len(data)); page++ {
		if s.blank[page/64]&(1<<(page%64)) == 0 && s.isZero(page) {
			return false
		}
	}
	return true
}

// slabList has slabs in the order in which they were added.
type slabList struct {
	oldest, newest *slab
	count          int
}

// push moves s to the end of the list.
func (l *slabList) push(s *slab) {
	s.unlink()
	s.list, s.older = l, l.newest
	if l.newest == nil {
		l.oldest = s
	} else {
		l.newest.newer = s
	}
	l.newest = s
	l.count++
}

func (s *slab) unlink() {
	l := s.list
	if l == nil {
		return
	}
	if s.older == nil {
		l.oldest = s.newer
	} else {
		s.older.newer = s.newer
	}
	if s.newer == nil {
		l.newest = s.older
	} else {
		s.newer.older = s.older
	}
	l.count--
	s.list, s.older, s.newer = nil, nil, nil
}

// oldestIdle returns the oldest slab that nobody is reading, or nil.
func (l *slabList) oldestIdle() *slab {
	s := l.oldest
	for s != nil && s.readers > 0 {
		s = s.newer
	}
	return s
}
