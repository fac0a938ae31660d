package perf_test

import (
	"testing"
	"time"

	"ringlog/perf"
)

func TestPacedRunsKeepTheirRate(t *testing.T) {
	for name, c := range map[string]struct {
		rate                     float64
		duration                 time.Duration
		count, records, requests int64
	}{
		"single records":    {100, 100 * time.Millisecond, 0, 10, 10},
		"one request":       {10, 100 * time.Millisecond, 0, 1, 1},
		"partial batches":   {2000, 100 * time.Millisecond, 0, 200, 10},
		"count ends it":     {50, time.Hour, 5, 5, 5},
		"duration ends it":  {50, 100 * time.Millisecond, 99, 5, 5},
		"full batches stay": {50_000, 0, 630, 630, 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bare := bareOptions(t)
			bare.Rate, bare.Duration, bare.Count = c.rate, c.duration, c.count
			check := func(r perf.Report, err error) {
				if err != nil || r.Records != c.records || r.Requests != c.requests || r.RecordsPerSecond > c.rate*1.001 {
					t.Errorf("%s: %d records in %d requests at %v/s, %v", r.Kind, r.Records, r.Requests, r.RecordsPerSecond, err)
				}
				if (len(r.Notes) > 0) != (c.records < c.count) {
					t.Errorf("%s: notes %q", r.Kind, r.Notes)
				}
			}
			check(perf.Bare(t.Context(), bare))
			check(perf.Produce(t.Context(), perf.ProduceOptions{Load: bare.Load, Brokers: []string{startFakeBroker(t).address()}}))
		})
	}
}
