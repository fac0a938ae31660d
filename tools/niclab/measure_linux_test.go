package main

import (
	"cmp"
	"testing"

	"ringlog/internal/bench/lab"
)

// The simulated broker stores 400 records/s. Its consumers read 75 from the cache, but only 50 once far behind.
func TestSaturateFindsTheConsumersRate(t *testing.T) {
	best, err := lab.Saturate(func(rate float64) (run lab.Result, _ error) {
		run.Workload.Groups, run.Produce.RecordsPerSecond, run.Consume.RecordsPerSecond = 1, rate, min(rate, 75)
		if rate == 0 {
			run.Produce.RecordsPerSecond, run.Consume.RecordsPerSecond = 400, 50
		}
		return run, nil
	})
	if err != nil || sustained(best) != 75 {
		t.Errorf("sustained %g records/s, want 75: %v", sustained(best), err)
	}
}

func TestSaturateRecoversFromConsumersThatLeftTheCache(t *testing.T) {
	for _, limit := range []float64{44, 100, 390, 540} {
		best, err := lab.Saturate(func(rate float64) (run lab.Result, _ error) {
			run.Workload.Groups, run.Produce.RecordsPerSecond, run.Consume.RecordsPerSecond = 1, cmp.Or(rate, 550), rate
			if rate == 0 || rate > limit {
				run.Consume.RecordsPerSecond = 42
			}
			return run, nil
		})
		if err != nil || sustained(best) < 0.95*limit {
			t.Errorf("sustained %g records/s, want %g: %v", sustained(best), limit, err)
		}
	}
}

func TestObservedLimit(t *testing.T) {
	for want, broker := range map[string]lab.Usage{
		"network":         {Network: map[string]lab.Traffic{"eth0": {TxBytes: 97}}, DiskWriteBytes: 100},
		"CPU":             {CPUSeconds: 1e6},
		"disk throughput": {DiskWriteBytes: 90},
		"cannot tell":     {Network: map[string]lab.Traffic{"eth0": {TxBytes: 77}}, DiskWriteBytes: 60},
	} {
		r := result{Rounds: []round{{IperfBits: 800, Run: lab.Result{Sample: lab.Sample{Seconds: 1, Brokers: []lab.Usage{broker}}}}}}
		if got := r.limit(100); got != want {
			t.Errorf("limit %q, want %q", got, want)
		}
	}
}
