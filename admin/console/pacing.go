package console

import (
	"strconv"
	"time"

	"ringlog/internal/base/pacing"
)

const (
	// refreshHeader tells a live page by what factor to lengthen its refresh interval.
	refreshHeader    = "Ringlog-Refresh-Factor"
	refreshFactorMax = 4
	// scanPauseMax bounds the time that a scan yields to other threads.
	scanPauseMax = scanTime / 2
)

func refreshFactor(pace pacing.Pace) string {
	return strconv.FormatInt(min(max(pace.Slowdown, 1), refreshFactorMax), 10)
}

// yieldBytes take a search about 0.1 ms.
const yieldBytes = 16 << 10

// yielder lets other threads run on the core of a scan. A shard that wakes there would otherwise wait for the rest of
// the scan's time slice. A nil yielder does nothing.
type yielder struct {
	bytes  int
	waited time.Duration
}

func (y *yielder) after(bytes int) {
	if y == nil || y.waited >= scanPauseMax { // on a saturated machine the scan must still advance
		return
	}
	if y.bytes += bytes; y.bytes >= yieldBytes {
		began := time.Now()
		yieldCore()
		y.bytes, y.waited = 0, y.waited+time.Since(began)
	}
}
