package client

// Records that own their bytes turn everything that a consumer reads into garbage. A program with a small heap then
// collects every 4 MB, returns the pages to the kernel and faults them in again, which halves a fast consumer's rate.
// While a consumer reads fast, it therefore holds a ballast: an allocation that is never written, and that makes the
// collector wait for that much more garbage. All consumers of a process share one.

import (
	"runtime/debug"
	"sync"
	"time"
	"weak"
)

const (
	// ballastBytes is also how much a consumer must read within a ballastWindow to hold the ballast.
	ballastBytes  = 32 << 20
	ballastWindow = time.Second
)

type ballast [ballastBytes]byte

var sharedBallast struct {
	sync.Mutex
	pointer weak.Pointer[ballast]
}

// takeBallast returns the ballast of the process, or nil if it would take more than an eighth of GOMEMLIMIT.
func takeBallast() *ballast {
	if debug.SetMemoryLimit(-1) < 8*ballastBytes {
		return nil
	}
	sharedBallast.Lock()
	defer sharedBallast.Unlock()
	held := sharedBallast.pointer.Value()
	if held == nil {
		held = new(ballast)
		sharedBallast.pointer = weak.Make(held)
	}
	return held
}

// ballastHolder holds the ballast while its consumer reads fast.
type ballastHolder struct {
	held        *ballast
	windowStart time.Time
	windowBytes int
}

// note counts the bytes of a Poll's result.
func (h *ballastHolder) note(now time.Time, bytes int) {
	if now.Sub(h.windowStart) >= ballastWindow {
		if h.windowBytes < ballastBytes {
			h.held = nil
		}
		h.windowStart, h.windowBytes = now, 0
	}
	before := h.windowBytes
	h.windowBytes += bytes
	if before < ballastBytes && h.windowBytes >= ballastBytes {
		h.held = takeBallast()
	}
}
