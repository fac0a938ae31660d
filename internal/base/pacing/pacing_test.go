package pacing

import (
	"testing"
	"time"
)

func TestPauseKeepsTheMinimumRate(t *testing.T) {
	const ms = time.Millisecond
	for slowdown, want := range map[int64]time.Duration{0: 0, 1: 0, 4: 3 * ms, 16: 9 * ms} {
		if got := (Pace{Slowdown: slowdown}).Pause(ms, 1000, 100_000); got != want {
			t.Errorf("slowdown %d: %v, want %v", slowdown, got, want)
		}
	}
}
