package zerocopy

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A partition uses huge pages from 4 MB/s on. Nothing is spliced if the tail is below 64 MiB, or the system lacks huge
// pages, vmsplice or sock_diag. After the eviction of a sent page, a background goroutine unmaps it and touches a new
// one; if 16 MiB are already waiting for that, the shard does it itself.
//
// A page is pinned until its bytes have left the send queue and, for a peer in the same network namespace, the peer's
// receive queue. At the limit the broker copies and counts ringlog_network_splice_limited_bytes_total. It cannot see
// the receive queue of a peer in another container on the same host, or of a connection that was reset. Until that peer
// reads or closes, each run in its receive buffer can keep one more page.

// reclaimPause is how many times its own duration must pass between two scans of the socket queues.
const reclaimPause = 20

// holder is a connection that may pin pages. It outlives its socket until the kernel has dropped the queued bytes.
type holder struct {
	socket endpoints
	sent   atomic.Int64 // bytes that its Sender has written; other writers only delay unpinning

	mu     sync.Mutex // taken before pins.mu
	pinned []pin
}

// pin says that a page is needed until the peer has taken the bytes below end, a value of holder.sent.
type pin struct {
	page uint64
	end  int64
}

// pins bounds the distinct pages that sockets refer to.
type pins struct {
	pagesMax int
	// queued returns how many written bytes the kernel still holds for a socket. It is called under scanning.
	queued func(endpoints) (bytes int64, known bool)

	scanning sync.Mutex
	nextScan atomic.Pointer[time.Time]

	pageCount atomic.Int64 // len(pages)

	mu      sync.Mutex
	pages   map[uint64]int // holders of each
	holders map[*holder]struct{}
}

func newPins(pagesMax int, queued func(endpoints) (int64, bool)) *pins {
	return &pins{pagesMax: pagesMax, queued: queued, pages: map[uint64]int{}, holders: map[*holder]struct{}{}}
}

func (p *pins) count() int { return int(p.pageCount.Load()) }

// add pins a page for h, or returns false at the limit. The caller may be a shard, so the scan, which asks the kernel
// about every holder, runs in the background and starts early.
func (p *pins) add(h *holder, page uint64, end int64) bool {
	added := p.tryAdd(h, page, end)
	if 2*p.count() >= p.pagesMax && p.beginScan() {
		go p.finishScan()
	}
	return added
}

// tryAdd takes the shared lock only for a page that h has not pinned yet.
func (p *pins) tryAdd(h *holder, page uint64, end int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := len(h.pinned) - 1; i >= 0; i-- {
		if h.pinned[i].page == page {
			h.pinned[i].end = end
			return true
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pages[page] == 0 && len(p.pages) >= p.pagesMax {
		return false
	}
	p.pages[page]++
	p.pageCount.Store(int64(len(p.pages)))
	p.holders[h] = struct{}{}
	h.pinned = append(h.pinned, pin{page, end})
	return true
}

// clamp corrects the pins of h after the socket took fewer bytes than were pinned.
func (p *pins) clamp(h *holder) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range h.pinned {
		h.pinned[i].end = min(h.pinned[i].end, h.sent.Load())
	}
}

// reclaim unpins the pages whose bytes have left the kernel, unless a scan is running or was too recent.
func (p *pins) reclaim() {
	if p.beginScan() {
		p.finishScan()
	}
}

func (p *pins) scanDue() bool {
	next := p.nextScan.Load()
	return next == nil || !time.Now().Before(*next)
}

func (p *pins) beginScan() bool {
	if !p.scanDue() || !p.scanning.TryLock() {
		return false
	}
	due := p.scanDue()
	if !due {
		p.scanning.Unlock()
	}
	return due
}

func (p *pins) finishScan() {
	defer p.scanning.Unlock()
	start := time.Now()
	p.scan()
	p.nextScan.Store(new(time.Now().Add(min(reclaimPause*time.Since(start), time.Second))))
}

func (p *pins) scan() {
	p.mu.Lock()
	holders := slices.Collect(maps.Keys(p.holders))
	p.mu.Unlock()
	for _, h := range holders {
		sent := h.sent.Load() // before the query, so that a concurrent write cannot count as delivered
		if queued, known := p.queued(h.socket); known {
			p.unpin(h, sent-queued)
		}
	}
}

func (p *pins) unpin(h *holder, delivered int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	h.pinned = slices.DeleteFunc(h.pinned, func(x pin) bool {
		if x.end > delivered {
			return false
		}
		if p.pages[x.page]--; p.pages[x.page] == 0 {
			delete(p.pages, x.page)
		}
		return true
	})
	p.pageCount.Store(int64(len(p.pages)))
	if len(h.pinned) == 0 {
		delete(p.holders, h)
	}
}
