package perf

import (
	"testing"

	"ringlog/internal/base/stalls"
)

func TestStallReportCoversOnlyTheRun(t *testing.T) {
	const device, follower, work = `seconds_total{cause="device",follower=""}`, `seconds_total{cause="follower",follower="3"}`, `background_seconds_total{work="deletion"}`
	before := stallCounts{"requests_total": 5, device: 10, work: 1}
	after := stallCounts{"requests_total": 9, device: 11, follower: 3, work: 3, "threshold_seconds": 0.1}
	r := after.since(before)
	if r.SlowRequests != 4 || stalls.Summarize(r.Causes) != "follower 3 (75 %), device (25 %)" || stalls.SummarizeWork(r.Background) != "deletion (50 %)" || len(r.Remedies) != 2 {
		t.Errorf("the report is %+v", r)
	}
	if r := before.since(after); r != nil {
		t.Errorf("across a restart of the broker: %+v", r)
	}
}

func TestSlowRequestsDoNotExplainALongerLatency(t *testing.T) {
	if r := (&StallReport{SlowSeconds: 0.08}); !r.misses(&Latency{Max: 990_000}) || r.misses(&Latency{Max: 90_000}) || r.misses(nil) {
		t.Error("80 ms of slow requests should explain 90 ms, but not 990 ms")
	}
}

func TestPrefaultIsAdvisedOnlyForFastGrowthIntoNewMemory(t *testing.T) {
	for name, c := range map[string]struct {
		tailMiB, residentMiB int64
		seconds              float64
		want                 bool
	}{
		"fresh":        {2000, 2100, 10, true},
		"prefaulted":   {2000, 30, 10, false},
		"other memory": {0, 1000, 10, false},
		"slow growth":  {2000, 2100, 600, false},
		"short run":    {100, 100, 1, false},
	} {
		after := &EngineCounts{TailBytes: c.tailMiB << 20, residentBytes: c.residentMiB << 20}
		if got := faultedTailIn(new(EngineCounts), after, c.seconds); got != c.want {
			t.Errorf("%s: advised is %v", name, got)
		}
	}
}
