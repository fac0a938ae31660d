package scheduler

import (
	"testing"
	"time"
)

func TestLatencyIsThatOfTheFastestRecentCommit(t *testing.T) {
	const fast, slow = time.Millisecond, 500 * time.Millisecond
	for name, c := range map[string]struct {
		commits      []time.Duration
		gap, silence time.Duration
		want         time.Duration
	}{
		"slow and quiet": {commits: []time.Duration{fast, slow, slow, slow}, gap: 5 * time.Second, want: slow},
		"too few":        {commits: []time.Duration{slow, slow}, gap: time.Second},
		"one pause":      {commits: []time.Duration{fast, fast, fast, fast, fast, fast, fast, fast, slow, slow, slow, slow}, gap: 250 * time.Millisecond, want: fast},
		"a busy CPU":     {commits: []time.Duration{slow, fast, slow, slow, slow, slow}, gap: 500 * time.Millisecond, want: fast},
		"recovered":      {commits: []time.Duration{slow, slow, slow, fast}, gap: time.Second, want: fast},
		"rarely used":    {commits: []time.Duration{slow, slow, slow}, gap: 2 * latencyMemory},
		"unused since":   {commits: []time.Duration{slow, slow, slow}, gap: time.Second, silence: 2 * latencyMemory},
	} {
		var d Device
		var s Shard
		var now time.Duration
		for _, took := range c.commits {
			now += c.gap
			s.Committed(took)
			d.Report(now, 0, &s)
		}
		if got := d.Latency.At(now + c.silence); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestQuickCommits(t *testing.T) {
	const quick, slow = 200 * time.Microsecond, 5 * time.Millisecond
	for name, c := range map[string]struct {
		startup                 time.Duration
		commits                 []time.Duration // a second apart
		saturated               bool
		combines, risksBlocking bool
	}{
		"unknown":         {},
		"quick at start":  {startup: quick, combines: true, risksBlocking: true},
		"slow flushes":    {startup: slow, commits: []time.Duration{slow, slow, slow}},
		"one slow commit": {startup: quick, commits: []time.Duration{quick, quick, slow}, combines: true},
		"has slowed down": {startup: quick, commits: []time.Duration{quick, slow, slow, slow}},
		"has sped up":     {startup: slow, commits: []time.Duration{slow, slow, quick}, combines: true, risksBlocking: true},
		"saturated":       {startup: quick, commits: []time.Duration{quick, quick, quick}, saturated: true},
	} {
		var d Device
		var s Shard
		s.Calibrate(c.startup)
		d.Report(0, 0, &s)
		for i, took := range c.commits {
			s.Committed(took)
			d.Report(time.Duration(i+1)*time.Second, 0, &s)
		}
		if c.saturated {
			s.Saturate()
		}
		combines := Journal{QuickCommits: s.QuickCommits()}.CombinesFlush(DurableWriteMax + 1)
		if combines != c.combines || s.RisksBlocking(0) != c.risksBlocking {
			t.Errorf("%s: a large frame includes its fsync: %t; the shard submits it: %t", name, combines, s.RisksBlocking(0))
		}
	}
}

func TestLargeDurableWritesLeaveOtherEstimates(t *testing.T) {
	times := idleTimes{small: 50 * time.Microsecond, durable: 200 * time.Microsecond}
	var steps stepDetector
	for _, took := range []time.Duration{4000, 4000, 4000, 4000, 4000, 250, 250, 250, 250, 250} {
		steps.observe(&times, Operation{Bytes: largeWrite, Durable: true, Probe: true}, took*time.Microsecond)
	}
	if times.small != 50*time.Microsecond || times.durable != 200*time.Microsecond || times.largeDurable == 0 {
		t.Errorf("%+v", times)
	}
}
