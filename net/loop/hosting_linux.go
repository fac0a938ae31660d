package loop

import "time"

const (
	// hostingWindow is the time between decisions. A host that stops delays requests by up to two windows.
	hostingWindow = 100 * time.Millisecond
	// hostingRateMin is in iterations per second. A quieter loop is not hosted, and so needs no timer.
	hostingRateMin = 50
	// The CPU use of the process, in cores, below which hosting starts and above which it ends.
	hostingCoresStart = 0.85
	hostingCoresEnd   = 0.95
	// An iteration that takes hostingStall, as with a slow log device, ends hosting for hostingPause.
	hostingStall = 50 * time.Millisecond
	hostingPause = 5 * time.Second
	// hostingLinger is how long a loop may be hosted after the last request that used storage.
	hostingLinger = time.Minute
)

// storageUser is a protocol that counts the requests which use storage. The others gain nothing from the host, whose
// locked thread costs about twice as much to wake.
type storageUser interface{ StorageRequests() int64 }

// hosting decides who runs a loop. While all work of the process fits on one core, a second thread only adds handoffs.
type hosting struct {
	own, hosted int           // iterations in this window, by the loop's goroutine and by the host
	cores       float64       // smoothed CPU use
	pause       time.Duration // left of hostingPause

	storageRequests int64         // the protocol's count after the last window
	linger          time.Duration // left of hostingLinger
	storageIdle     bool          // never set if the protocol does not count

	wanted bool // the host may run the loop
	parked bool // it does so, and the loop's goroutine only supervises
}

func (h *hosting) noteHosted(took time.Duration) {
	h.hosted++
	if took >= hostingStall {
		h.pause = hostingPause
	}
}

func (h *hosting) noteStorageRequests(total int64, elapsed time.Duration) {
	h.linger = max(h.linger-elapsed, 0)
	if total != h.storageRequests {
		h.storageRequests, h.linger = total, hostingLinger
	}
	h.storageIdle = h.linger == 0
}

func (h *hosting) allowed() bool { return h.wanted && h.pause == 0 }

// endWindow decides for the next window. The process used cpu during elapsed.
func (h *hosting) endWindow(elapsed, cpu time.Duration) {
	h.cores = (h.cores + cpu.Seconds()/elapsed.Seconds()) / 2
	limit := hostingCoresStart
	if h.wanted {
		limit = hostingCoresEnd
	}
	h.pause = max(h.pause-elapsed, 0)
	h.wanted = h.pause == 0 && !h.storageIdle && h.cores < limit && float64(h.own+h.hosted) >= hostingRateMin*elapsed.Seconds()
	h.parked = h.wanted && h.hosted > 0
	h.own, h.hosted = 0, 0
}
