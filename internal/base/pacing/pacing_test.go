package pacing

import (
	"testing"
	"time"
)

const ms = time.Millisecond

// device commits back to back, 1,000 bytes per millisecond.
type device struct {
	meter Meter
	now   time.Duration
	pace  Pace
}

// run returns the mean slowdown of so many windows.
func (d *device) run(windows int, background bool, latency func() time.Duration) float64 {
	var sum int64
	for range windows {
		for due := false; !due; {
			took := latency()
			d.now += took
			due = d.meter.Commit(d.now, took)
		}
		d.pace = d.meter.EndWindow(d.now, d.now.Microseconds(), background)
		sum += d.pace.Slowdown
	}
	return float64(sum) / float64(windows)
}

func constant(latency time.Duration) func() time.Duration {
	return func() time.Duration { return latency }
}

func TestSlowdownFollowsTheHarm(t *testing.T) {
	for name, c := range map[string]struct {
		quietWindows        int
		quiet, loaded, harm time.Duration // harm is added at full speed
		least, most         float64
	}{
		"harmless work":          {10, ms, ms, 0, 1, 1},
		"slow device":            {10, 80 * ms, 80 * ms, 0, 1, 1},
		"negligible harm":        {10, ms / 20, ms / 20, ms / 10, 1, 1},
		"moderate harm":          {10, ms, ms, 2 * ms, 4, 8},
		"severe harm":            {10, ms, ms, 20 * ms, 10, 16},
		"harm since startup":     {0, 0, ms, 2 * ms, 3, 8},
		"harmless since startup": {0, 0, ms, 0, 1, 1},
		"heavier load, harmless": {10, ms, 20 * ms, 0, 1, 1},
	} {
		var d device
		d.run(c.quietWindows, false, constant(c.quiet))
		latency := func() time.Duration { return c.loaded + c.harm/time.Duration(max(d.pace.Slowdown, 1)) }
		d.run(100, true, latency)
		if got := d.run(1000, true, latency); got < c.least || got > c.most {
			t.Errorf("%s: mean slowdown %.1f, want %v to %v", name, got, c.least, c.most)
		}
		if rate := d.pace.AppendRate; rate < 999_000 || rate > 1_001_000 {
			t.Errorf("%s: append rate %d", name, rate)
		}
	}
}

func TestRareLongCommitsCount(t *testing.T) {
	var d device
	d.run(10, false, constant(ms))
	commits := 0
	d.run(4, true, func() time.Duration {
		if commits++; commits%80 == 0 {
			return 20 * ms
		}
		return ms
	})
	if d.pace.Slowdown != 16 {
		t.Errorf("slowdown %d", d.pace.Slowdown)
	}
}

func TestBaselineIgnoresAStallAndFollowsALighterLoad(t *testing.T) {
	for name, history := range map[string][3]time.Duration{"stall": {ms, ms, time.Minute}, "lighter load": {50 * ms, ms, ms}} {
		var d device
		d.run(10, false, constant(history[0]))
		d.run(100, true, constant(history[1]))
		d.run(1, false, constant(history[2]))
		if d.run(4, true, constant(3*ms)); d.pace.Slowdown != 16 {
			t.Errorf("%s: slowdown %d", name, d.pace.Slowdown)
		}
	}
}

func TestPauseKeepsTheMinimumRate(t *testing.T) {
	for slowdown, want := range map[int64]time.Duration{0: 0, 1: 0, 4: 3 * ms, 16: 9 * ms} {
		if got := (Pace{Slowdown: slowdown}).Pause(ms, 1000, 100_000); got != want {
			t.Errorf("slowdown %d: %v, want %v", slowdown, got, want)
		}
	}
}
