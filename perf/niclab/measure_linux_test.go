package niclab

import (
	"cmp"
	"testing"

	"ringlog/perf/lab"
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

func TestLimitComesFromTheLowestMiss(t *testing.T) {
	run := func(rate float64, limit lab.Limit) lab.Result {
		return lab.Result{Workload: lab.Workload{Rate: rate}, Verdict: &lab.RunVerdict{Limit: limit}}
	}
	runs := lab.Runs{run(0, lab.LimitDiskBytes), run(50, lab.LimitOfferedRate), run(60, lab.LimitLink), run(90, lab.LimitBrokerCPU)}
	for best, want := range []lab.Limit{lab.LimitDiskBytes, lab.LimitLink} {
		if got := limiting(runs[best], runs).Limit; got != want {
			t.Errorf("best run %d: limit %s, want %s", best, got, want)
		}
	}
}

func TestUnexplainedMissTakesTheLimitOfASimilarRun(t *testing.T) {
	for throughput, want := range map[float64]lab.Limit{62: lab.LimitDisk, 600: lab.LimitUnknown} {
		best := lab.Result{Workload: lab.Workload{Rate: 58}, Verdict: &lab.RunVerdict{Limit: lab.LimitOfferedRate}}
		narrowMiss := lab.Result{Workload: lab.Workload{Rate: 60}, Verdict: &lab.RunVerdict{Limit: lab.LimitUnknown}}
		unpaced := lab.Result{Verdict: &lab.RunVerdict{Limit: lab.LimitDisk}}
		unpaced.Produce.RecordsPerSecond = throughput
		if got := limiting(best, lab.Runs{unpaced, best, narrowMiss}).Limit; got != want {
			t.Errorf("unpaced run at %g records/s: limit %s, want %s", throughput, got, want)
		}
	}
}
