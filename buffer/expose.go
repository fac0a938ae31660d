package buffer

import (
	"sync/atomic"
	"unsafe"

	"ringlog/internal/base/planted"
)

// After vmsplice the kernel refers to a buffer's pages for an unknown time. Such an exposed page is never reused: when
// its buffer is released, the pool unmaps it, so the kernel keeps the old page and the arena gets a new one. This is
// cheap only for whole huge pages.

// hugePage is the state of 2 MiB of the arena.
type hugePage struct {
	whole      bool   // it belongs to a single buffer
	generation uint32 // how often it has been replaced
	exposed    atomic.Bool
	resident   [1 << orderHuge / 64]atomic.Uint64 // one bit for each page that Prefault has touched
}

// HugePage identifies the huge page in which data starts, and returns how many bytes of data lie in it. It returns 0
// bytes unless the page belongs to a single buffer of this pool, to which the caller must hold a reference.
// A replaced page gets a new id.
func (p *Pool) HugePage(data []byte) (id uint64, bytes int) {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(data))) - uintptr(unsafe.Pointer(unsafe.SliceData(p.arena.bytes)))
	index := at / hugePageBytes
	if !arenaDiscards || index >= uintptr(len(p.hugePages)) || !p.hugePages[index].whole || p.cannotReplace.Load() {
		return 0, 0
	}
	return uint64(p.hugePages[index].generation)<<32 | uint64(index), min(len(data), hugePageBytes-int(at%hugePageBytes))
}

// Expose must be called before a page from HugePage is handed to the kernel. The bytes handed over must not be
// changed afterwards; the rest of the buffer may.
func (p *Pool) Expose(id uint64) { p.hugePages[uint32(id)].exposed.Store(true) }

// hugePagesOf returns the pages that belong to b alone.
func (p *Pool) hugePagesOf(b *Buffer) []hugePage {
	if b.order < orderHuge {
		return nil
	}
	return p.hugePages[b.page>>orderHuge:][:1<<(b.order-orderHuge)]
}

// replaceExposed detaches the exposed pages of a released buffer. If the system refuses, as it does for locked memory,
// the buffer must never be reused.
func (p *Pool) replaceExposed(b *Buffer) (replaced, reusable bool) {
	pages := p.hugePagesOf(b)
	for i := range pages {
		page := &pages[i]
		page.whole = false
		if !page.exposed.Swap(false) || planted.SkipPageRelease.On() {
			continue
		}
		if !p.arena.discard(b.memory[i*hugePageBytes:][:hugePageBytes]) {
			p.cannotReplace.Store(true)
			return replaced, false
		}
		page.clearResident()
		page.generation++
		replaced = true
	}
	return replaced, true
}

// noteEmptiedLocked records that a released buffer lost its pages. A full cache reuses one such page at once. More
// of them, as after the deletion of a topic, go to KeepWarm, so that their next user does not wait for page faults.
func (p *Pool) noteEmptiedLocked(b *Buffer) {
	for i := range p.hugePagesOf(b) {
		p.mu.emptied.add(b.page>>orderHuge + i)
	}
	if p.mu.emptied.next(p.mu.emptied.first()+1) >= 0 {
		p.mu.warmth.wake()
	}
}

// takeEmptiedLocked takes the lowest emptied chunk out of the free block that contains it.
func (p *Pool) takeEmptiedLocked() (page int, found bool) {
	chunk := p.mu.emptied.first()
	for order := orderHuge; chunk >= 0 && order <= p.orderLimit; order++ {
		if block := chunk << orderHuge >> order; p.mu.buddy.free[order].next(block) == block {
			p.mu.emptied.remove(chunk) // another worker takes the next one
			return chunk << orderHuge, p.mu.buddy.split(block<<order, order, chunk<<orderHuge, orderHuge)
		}
	}
	return 0, false
}

func (p *Pool) hasEmptied() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.emptied.first() >= 0
}
