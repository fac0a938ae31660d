package readcache

import "time"

// In a full cache each source may have half of the slabs, and more while the other leaves them or does not use its own.
//
// Appended slabs are replaced in the order of their writes, so the cache covers a continuous lag. Loaded slabs are
// replaced only once nobody has read them for staleAfter. A scan that is larger than the cache therefore keeps its
// beginning for the next reader; replacing the least recently used slab would leave that reader nothing.
//
// All functions here require that Cache.mu is held.

// staleAfter is how long a loaded slab is protected from other loads after its last use.
const staleAfter = 10 * time.Minute

// takeSlab returns a slab without spans for bytes of a source, or nil if they are not worth another's place.
func (c *Cache) takeSlab(source Source, now time.Duration) *slab {
	s := c.empty.oldestIdle()
	if s == nil {
		s = c.unused.oldest
	}
	if s == nil && int64(c.slabs)*slabBytes < c.options.Bytes {
		s = &slab{memory: c.memory.bytes[c.slabs*slabBytes:][:slabBytes]}
		c.slabs++
	}
	if s == nil {
		s = c.victim(source, now)
	}
	if s != nil {
		c.removeSpans(s)
		s.unlink()
		s.sealed.Store(false)
		s.readBytes, s.active = 0, false
	}
	return s
}

func (c *Cache) victim(source Source, now time.Duration) *slab {
	appended, loaded := c.filled[Appended].oldestIdle(), c.filled[Loaded].oldestIdle()
	mostlyLoaded := c.filled[Loaded].count >= c.filled[Appended].count
	switch {
	case loaded != nil && now-loaded.used >= staleAfter:
		return loaded
	case source == Appended && mostlyLoaded:
		return loaded
	case source == Appended || !mostlyLoaded:
		return appended
	case appended != nil && now-appended.used >= staleAfter:
		return appended
	}
	return nil
}

// grows reports whether the next slab will need new pages.
func (c *Cache) grows() bool {
	return c.empty.count == 0 && (c.unused.count > 0 || int64(c.slabs)*slabBytes < c.options.Bytes)
}

func (c *Cache) noteHit(s *slab, bytes int64, now time.Duration) {
	s.used = now
	if loaded := &c.filled[Loaded]; s.list == loaded {
		loaded.push(s)
	}
	s.readBytes += bytes
	c.noteIfReread(s)
}

// noteIfReread has a filled slab activated once half of it is read a second time. The reads of one consumer overlap a little.
func (c *Cache) noteIfReread(s *slab) {
	if !s.active && s.list != nil && 2*s.readBytes > 3*s.liveBytes && len(c.reread) < c.slabs {
		s.active = true
		c.reread = append(c.reread, s)
		c.copier.wake()
	}
}

// noteIfEmpty makes a filled slab the next to be reused once it has no spans.
func (c *Cache) noteIfEmpty(s *slab) {
	if s.liveBytes == 0 && s.list != nil && s.list != &c.empty {
		s.owners = nil
		c.empty.push(s)
		c.copier.wake()
	}
}
