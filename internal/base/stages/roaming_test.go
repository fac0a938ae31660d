package stages

import (
	"slices"
	"testing"
	"time"
)

func TestRoamingThreadExplainsOnlyItsOwnRuns(t *testing.T) {
	const before = time.Second // used by other goroutines
	for name, c := range map[string]struct {
		after   Usage
		unknown bool
		want    []Span
	}{
		"work":               {after: Usage{CPU: before + 5*ms}, want: []Span{{3 * ms, 4 * ms, CPU}, {4 * ms, 9 * ms, ShardBusy}}},
		"an outdated start":  {after: Usage{CPU: before + 8*ms}, want: []Span{{3 * ms, 4 * ms, CPU}, {4 * ms, 9 * ms, ShardBusy}}},
		"no kernel counters": {unknown: true, want: []Span{{3 * ms, 4 * ms, CPU}, {4 * ms, 9 * ms, ShardBusy}}},
		"preempted":          {after: Usage{CPU: before + ms}, want: []Span{{3 * ms, 8 * ms, CPU}, {8 * ms, 9 * ms, ShardBusy}}},
		"an older thread":    {after: Usage{CPU: 2 * before, Sleeps: 9}, want: []Span{{3 * ms, 9 * ms, CPU}}},
		"a newer thread":     {after: Usage{CPU: ms, Sleeps: 9}, want: []Span{{3 * ms, 9 * ms, CPU}}},
		"page faults":        {after: Usage{CPU: before + 5*ms, System: 4 * ms, Faults: 1}, want: []Span{{3 * ms, 4 * ms, CPU}, {4 * ms, 9 * ms, ShardBlocked}}},
		"a system call": {after: Usage{CPU: before + ms, Sleeps: 1},
			want: []Span{{3 * ms, 4 * ms, CPU}, {4 * ms, 8 * ms, ShardBlocked}, {8 * ms, 9 * ms, ShardBusy}}},
	} {
		var usage Usage
		thread := NewRoamingThread("", 0, func() (Usage, bool) { return usage, !c.unknown })
		thread.Sleep(0, false)
		usage.CPU = before
		thread.Resume(4*ms, ms)
		usage = c.after
		thread.Sleep(9*ms, false)
		var got Spans
		if thread.Between(&got, 0, time.Hour); !slices.Equal(got.Delays, c.want) {
			t.Errorf("%s: %v, want %v", name, got.Delays, c.want)
		}
	}
}
