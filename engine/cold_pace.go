package engine

import (
	"time"

	"ringlog/internal/base/pacing"
)

const (
	// coldPaceWindow is how long after an append cold reads are paced. It is short, so that
	// occasional appends such as offset commits hardly slow a scan.
	coldPaceWindow = 5 * time.Millisecond
	// coldPaceFactor spaces reads by this multiple of their duration.
	coldPaceFactor = 4
	// coldRateMin, in bytes per second, is not throttled while commits are fast. On a network disk a read's duration
	// is mostly latency, during which the device is free.
	coldRateMin = 128 << 20
	// coldRateFloor is never throttled.
	coldRateFloor = 64 << 20
	// coldCreditMax bounds a burst of unpaced reads.
	coldCreditMax = 4 << 20
)

// coldPace leaves gaps between the disk reads of lagging consumers, in which commits find the
// device idle.
type coldPace struct {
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
func (p *coldPace) delay(now, sinceAppend time.Duration, bytes int64, pace pacing.Pace) time.Duration {
	if sinceAppend >= coldPaceWindow && pace.Slowdown <= 1 {
		return 0
	}
	free := min(p.credit, bytes)
	p.credit -= free
	start := max(p.readyAt, now)
	gap := min(coldPaceFactor*p.took, time.Duration(bytes)*time.Second/coldRateMin)
	gap += pace.Pause(gap, bytes, max(coldRateFloor, pace.AppendRate))
	p.readyAt = start + gap*time.Duration(bytes-free)/time.Duration(bytes)
	return start - now
}
