package buffer

import "sync/atomic"

// Prefault makes the buffer's memory resident, which can take milliseconds. The content is arbitrary afterwards.
func (b *Buffer) Prefault() {
	b.pool.arena.touch(b.Bytes())
	for word, mask := range b.residentBits {
		word.Or(mask)
	}
}

// NeedsPrefault reports whether a part of the buffer has not been through Prefault since the system provided it.
func (b *Buffer) NeedsPrefault() bool {
	for word, mask := range b.residentBits {
		if word.Load()&mask != mask {
			return true
		}
	}
	return b.order == orderOversized
}

// residentBits yields the buffer's bits in hugePage.resident. Pools below 2 MiB have none.
func (b *Buffer) residentBits(yield func(word *atomic.Uint64, mask uint64) bool) {
	if b.order == orderOversized || len(b.pool.hugePages) == 0 {
		return
	}
	pages := 1 << b.order
	mask := ^uint64(0) >> max(64-pages, 0) << (b.page % 64)
	for page := b.page; page < b.page+pages; page += 64 {
		words := &b.pool.hugePages[page>>orderHuge].resident
		if !yield(&words[page/64%len(words)], mask) {
			return
		}
	}
}

func (h *hugePage) clearResident() {
	for i := range h.resident {
		h.resident[i].Store(0)
	}
}
