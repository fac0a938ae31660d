package server

import "time"

const (
	// The pause before a disk is reopened triples from reopenPauseMin to reopenPauseMax, until the disk has worked for reopenStableAfter.
	reopenPauseMin, reopenPauseMax = 2 * time.Second, 5 * time.Minute
	reopenStableAfter              = 15 * time.Minute
	// remountPauseMax bounds the pause for a disk that was unmounted, and so has probably been repaired.
	remountPauseMax = 20 * time.Second
)

// reopenBackoff spaces the attempts to reopen one disk. Each recovery of a flapping device moves leaderships, and that of a
// disk with one failing log interrupts its other logs. Times are monotonic.
type reopenBackoff struct {
	pause, notBefore time.Duration
	online           bool
	onlineSince      time.Duration
}

// failed takes a failure of the disk, or of an attempt to reopen it.
func (b *reopenBackoff) failed(now time.Duration) {
	if b.online && now-b.onlineSince >= reopenStableAfter {
		b.pause = 0
	}
	b.online, b.pause = false, min(max(3*b.pause, reopenPauseMin), reopenPauseMax)
	b.notBefore = now + b.pause
}

func (b *reopenBackoff) recovered(now time.Duration) { b.online, b.onlineSince = true, now }

func (b *reopenBackoff) unmounted(now time.Duration) {
	b.notBefore = min(b.notBefore, now+remountPauseMax)
}

func (b *reopenBackoff) due(now time.Duration) bool { return now >= b.notBefore }
