package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/stages"
)

// Shards move to the host at hostRateMin, if they use less than hostCoresStart or the host runs an event loop. They
// return below that rate, above hostCoresEnd once the loops have left, or when the host is blocked. Operations that are
// already on a blocked host's ring wait for it.
//
// An event loop moves to the host at 50 iterations a second, if the process uses under 0.85 cores. It returns below
// that rate, above 0.95 cores, when the host stops calling it, and for 5 s after an iteration of 50 ms.

// Each running shard adds its thread's CPU time to a window. Whichever ends the window decides for the next one whether
// the host runs the other shards, so the decision needs no timer and does not depend on the host.
const (
	hostWindow     = 100 * time.Millisecond
	hostReportStep = hostWindow / 8
	// hostRateMin is in messages per second. Quieter shards are not hosted, and so need not wake after lendMax.
	hostRateMin = 50
	// The CPU use of a disk's shards, in cores, below which hosting starts and above which it ends.
	hostCoresStart = 0.6
	hostCoresEnd   = 0.75
)

// loadWindow is what the shards of a disk have done in a period.
type loadWindow struct {
	elapsed, cpu time.Duration
	messages     int
	// loops says that the host has run an event loop. The loops leave it first when the load grows.
	loops bool
	// hostRan and guestWaits tell an idle host from a blocked one.
	hostRan, guestWaits bool
}

// fitsOneThread decides for the next window. It is not inlined, because the cost budgets replace it.
//
//go:noinline
func (w *loadWindow) fitsOneThread(hosting bool) bool {
	limit := hostCoresStart
	if hosting {
		limit = hostCoresEnd
	}
	blocked := w.guestWaits && !w.hostRan
	idle := float64(w.messages) < hostRateMin*w.elapsed.Seconds()
	return !blocked && !idle && (w.loops || w.cpu.Seconds() < limit*w.elapsed.Seconds())
}

type hostLoad struct {
	fits atomic.Bool
	mu   struct {
		sync.Mutex
		since  time.Duration
		window loadWindow
	}
}

// loadMeter is what a shard's thread has done since its last report.
type loadMeter struct {
	reportedAt, cpu time.Duration
	messages        int
	loops           bool
}

// reportLoad runs on the shard's own thread, between turns.
func (s *shard) reportLoad() {
	h, m := s.hosting.host, &s.hosting.meter
	if h == nil || s.now-m.reportedAt < hostReportStep || !s.canShare() {
		return
	}
	usage, _ := stages.CurrentUsage()
	h.load.mu.Lock()
	defer h.load.mu.Unlock()
	w := &h.load.mu.window
	w.cpu += usage.CPU - m.cpu
	w.messages += m.messages
	w.loops, w.hostRan = w.loops || m.loops, w.hostRan || s.isHost()
	*m = loadMeter{reportedAt: s.now, cpu: usage.CPU}
	if w.elapsed = s.now - h.load.mu.since; w.elapsed >= hostWindow {
		w.guestWaits = h.pending.Load() != 0
		h.load.fits.Store(w.fitsOneThread(h.load.fits.Load()))
		*w, h.load.mu.since = loadWindow{}, s.now
	}
}
