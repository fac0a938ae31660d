package engine

import (
	"time"

	"ringlog/internal/base/pacing"
)

const (
	// coldPaceWindow is how long after an append cold reads are paced. It is short, so that
	// occasional appends such as offset commits hardly slow a scan.
	coldPaceWindow = 5 * time.Millisecond
	// coldGapMax bounds the gap between reads, as a multiple of their duration.
	coldGapMax = 16
	// coldCreditMax bounds a burst of unpaced reads.
	coldCreditMax = 4 << 20
)

// coldPace leaves gaps between the disk reads of lagging consumers, in which commits find the
// device idle.
type coldPace struct {
	pacing.Reads
	readyAt time.Duration // when the next paced read may start
	took    time.Duration // duration of the last read
	credit  int64         // bytes that may be read without pacing
}

// appended lets every lagging consumer of a log read the appended bytes unpaced, so that the
// paced reads all reduce lag.
func (p *coldPace) appended(bytes int64, consumers int) {
	p.credit = min(p.credit+bytes*int64(consumers), max(coldCreditMax, bytes*int64(consumers)))
}

// delay schedules a read and returns how long it must wait.
func (p *coldPace) delay(now time.Duration, bytes int64, paced bool) time.Duration {
	if !paced {
		return 0
	}
	free := min(p.credit, bytes)
	p.credit -= free
	start := max(p.readyAt, now-2*p.took) // a reader that comes slightly late keeps its rate
	p.readyAt = start + min(p.Gap(bytes-free), coldGapMax*p.took)
	return max(start-now, 0)
}
