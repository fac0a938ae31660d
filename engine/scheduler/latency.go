package scheduler

import (
	"slices"
	"time"
)

// A disk's latency is the time of its fastest commit in the last few seconds that had any. The window keeps the device's
// queue short, so an overload hardly raises it. A pause or a busy CPU delays only some commits, and does not raise it either.

const (
	latencySeconds = 3
	// latencyMemory is how long the latency of a disk without commits stays known.
	latencyMemory = time.Minute
)

// Latency measures a disk's latency. The zero value is ready for use.
type Latency struct {
	fastest [latencySeconds]time.Duration // of each second, the newest first; 0 is unknown
	began   time.Duration                 // the newest second
}

// add takes the time of a commit that has just completed.
func (l *Latency) add(now, took time.Duration) {
	if l.expired(now) { // the first commit after a rest can be slow on a healthy disk, as after a spin-down
		*l = Latency{}
	}
	if l.fastest[0] != 0 && now-l.began < time.Second {
		l.fastest[0] = min(l.fastest[0], took)
		return
	}
	copy(l.fastest[1:], l.fastest[:])
	l.fastest[0], l.began = took, now
}

// At returns the latency, or 0 if it is unknown.
func (l *Latency) At(now time.Duration) time.Duration {
	if l.expired(now) {
		return 0
	}
	return slices.Min(l.fastest[:])
}

// Age returns the time since the newest measurement, to within a second.
func (l *Latency) Age(now time.Duration) time.Duration { return now - l.began }

func (l *Latency) expired(now time.Duration) bool { return l.Age(now) > latencyMemory }
