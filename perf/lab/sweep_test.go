package lab

import (
	"cmp"
	"errors"
	"strings"
	"testing"
	"time"

	"ringlog/perf"
)

// simulatedLink carries 100,000 records/s, with a p99 of 1 ms plus 1 ms for every 10,000. Its unpaced run is off by a factor.
func simulatedLink(unpacedFactor float64) func(int, Workload) (Result, error) {
	const capacity = 100_000
	return func(_ int, w Workload) (Result, error) {
		r := Result{Workload: w, Sample: Sample{Seconds: 10}, Verdict: &RunVerdict{Limit: LimitOfferedRate}}
		queue := int64(5e6 * max(0, w.Rate/capacity-1))
		r.Produce = Flow{RecordsPerSecond: cmp.Or(min(w.Rate, capacity), unpacedFactor*capacity),
			Latency: &perf.Latency{P50: 500 + queue, P99: 1000 + int64(w.Rate/10) + 2*queue}}
		if w.Rate == 0 || !r.KeptUp() {
			r.Verdict.Limit = LimitLink
		}
		return r, nil
	}
}

func TestMaxRateWasSustainedByAPacedRun(t *testing.T) {
	for _, test := range []struct {
		unpacedFactor float64
		bound         time.Duration
		want          float64
		limit         Limit
	}{
		{1, 0, 100_000, LimitLink},
		{3, 0, 100_000, LimitLink},
		{0.1, 0, 100_000, LimitLink},
		{1, 5 * time.Millisecond, 40_000, LimitP99Bound},
		{1, 1500 * time.Microsecond, 5000, LimitP99Bound},
	} {
		m, runs, err := FindMaxRate(defaultWorkload("w"), test.bound, simulatedLink(test.unpacedFactor))
		if err != nil || m.Best == nil || m.Best.Offered < 0.96*test.want || m.Best.Offered > 1.011*test.want ||
			m.Best.Outcome != Sustained || m.Next.Outcome == Sustained || m.Limit != test.limit || len(runs) > SweepStepsMax {
			t.Errorf("%+v: best %+v of %+v, %v", test, m.Best, m, err)
		}
		if err := (Report{MaxRates: []MaxRate{m}, Runs: runs}).RequireSustained(); err != nil {
			t.Error(err)
		}
		var page strings.Builder
		if err := (Report{MaxRates: []MaxRate{m}, Runs: runs}).Page().WriteHTML(&page); err != nil ||
			!strings.Contains(page.String(), "HIGHEST SUSTAINED RATE") || !strings.Contains(page.String(), "latency against throughput") {
			t.Errorf("the page lacks the answer or its plot: %v", err)
		}
	}
}

func TestMaxRateSaysWhenItHasNoAnswer(t *testing.T) {
	m, runs, err := FindMaxRate(defaultWorkload("w"), 900*time.Microsecond, simulatedLink(1))
	if title := m.callout(runs).Title; err != nil || m.Best != nil || title != "NO RATE SUSTAINED with p99 up to 0.9 ms" {
		t.Errorf("%s: %+v, %v", title, m, err)
	}
	if err := (Report{MaxRates: []MaxRate{m}, Runs: runs}).RequireSustained(); !errors.Is(err, errNoSustainedRate) {
		t.Error(err)
	}
	broken := errors.New("broken")
	m, runs, err = FindMaxRate(defaultWorkload("w"), 0, func(step int, w Workload) (Result, error) {
		if step == 3 {
			return Result{Workload: w, Error: "broken"}, broken
		}
		return simulatedLink(1)(step, w)
	})
	if title := m.callout(runs).Title; !errors.Is(err, broken) || len(runs) != 3 || title != "SEARCH FAILED: broken" {
		t.Errorf("%s: %+v, %v", title, m, err)
	}
}

func TestAMissBelowTheMaxRateFailsTheSweep(t *testing.T) {
	m, runs, _ := FindMaxRate(defaultWorkload("w"), 0, func(step int, w Workload) (Result, error) {
		r, err := simulatedLink(1)(step, w)
		if step > 2 { // the burst credits are spent
			r.Produce.RecordsPerSecond = min(w.Rate, 30_000)
		}
		return r, err
	})
	err := Report{MaxRates: []MaxRate{m}, Runs: runs}.RequireSustained()
	if title := m.callout(runs).Title; !errors.Is(err, errOverloaded) || title != "UNSTABLE: 99,000 records/s passed, but a later run missed 49,500" {
		t.Errorf("%s: %v", title, err)
	}
}
