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
