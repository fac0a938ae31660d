package raftctl

import (
	"testing"
	"time"
)

func TestTickClock(t *testing.T) {
	const ms = time.Millisecond
	now := time.Now()
	clock := tickClock{interval: 100 * ms, next: now.Add(100 * ms)}
	for i, step := range []struct {
		quiet        int
		pause, slept time.Duration
		ticks        int
	}{
		{0, 100 * ms, 100 * ms, 1},
		{9, 1000 * ms, 50 * ms, 0},   // an input
		{9, 950 * ms, 200 * ms, 2},   // an input after ticks that were put off
		{9, 950 * ms, 950 * ms, 10},  // the leader is silent
		{9, 1000 * ms, 1100 * ms, 9}, // a late wakeup
		{9, 1000 * ms, 5000 * ms, 1}, // the process was suspended
		{0, 100 * ms, 5000 * ms, 1},
		{1, 200 * ms, 210 * ms, 2},
		{1, 190 * ms, 190 * ms, 2},
	} {
		pause := clock.pause(now, step.quiet)
		now = now.Add(step.slept)
		if ticks := clock.due(now); pause != step.pause || ticks != step.ticks {
			t.Errorf("step %d: pause %v and %d ticks, want %v and %d", i, pause, ticks, step.pause, step.ticks)
		}
	}
	now = now.Add(750 * ms) // a slow fsync
	if pause, ticks := clock.pause(now, 9), clock.due(now); pause != 850*ms || ticks != 1 {
		t.Errorf("after work: pause %v and %d ticks", pause, ticks)
	}
}
