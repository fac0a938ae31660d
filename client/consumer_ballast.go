package client

// Records that own their bytes turn everything that a consumer reads into garbage, and frequent collections halve a fast
// consumer's rate. While a consumer reads fast, it therefore holds the ballast, which all consumers of a process share.

import (
	"time"

	"ringlog/internal/base/goheap"
)

const (
	// ballastBytes is also how much a consumer must read within a ballastWindow to hold the ballast.
	ballastBytes  = goheap.BallastBytes
	ballastWindow = time.Second
)

// ballastHolder holds the ballast while its consumer reads fast.
type ballastHolder struct {
	held        *goheap.Ballast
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
		h.held = goheap.TakeBallast()
	}
}
