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
)

// hosting decides who runs a loop. While all work of the process fits on one core, a second thread only adds handoffs.
type hosting struct {
	oneCore     bool          // the process has no second core, so its CPU use does not matter
	own, hosted int           // iterations in this window, by the loop's goroutine and by the host
	cores       float64       // smoothed CPU use
	pause       time.Duration // left of hostingPause

	wanted bool // the host may run the loop
	parked bool // it does so, and the loop's goroutine only supervises
}

func (h *hosting) noteHosted(took time.Duration) {
	h.hosted++
	if took >= hostingStall {
		h.pause = hostingPause
	}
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
	h.wanted = h.pause == 0 && (h.oneCore || h.cores < limit) && float64(h.own+h.hosted) >= hostingRateMin*elapsed.Seconds()
	h.parked = h.wanted && h.hosted > 0
	h.own, h.hosted = 0, 0
}
