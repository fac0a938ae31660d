package lab

import (
	"strings"
	"testing"
)

func TestSlowestSustainedRoundHasTheHighestP99(t *testing.T) {
	round := func(rate float64, p99Micros int64) Result {
		return Result{Workload: Workload{Rate: 1000, Producers: 1}, Sample: Sample{Seconds: 1, Produce: Flow{RecordsPerSecond: rate}},
			Verdict: &RunVerdict{Outcome: Sustained, RecordsPerSecond: rate, P99Micros: p99Micros}}
	}
	if title := (Runs{round(999, 2000), round(1000, 444_000)}).verdicts()[0].Title; !strings.Contains(title, "p99 444 ms") {
		t.Error(title)
	}
}
