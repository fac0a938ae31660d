package niclab

import (
	"math"
	"testing"

	"ringlog/admin/drill/loopdev"
	"ringlog/perf/lab"
)

// The calibration wrote 1,000-byte records once, in writes of 100 kB.
func TestPredictionUsesTheLimits(t *testing.T) {
	run := lab.Result{Workload: lab.Workload{Replicas: 1}, Device: &lab.DeviceUse{Brokers: 1, WriteBytes: 1e9, WriteOperations: 1e4},
		Sample: lab.Sample{Seconds: 1, Produce: lab.Flow{Totals: lab.Totals{Records: 1e6, Bytes: 1e9, BatchBytes: 1e9}}, Brokers: []lab.Usage{{CPUSeconds: 0.1}}}}
	run.Verdict = &lab.RunVerdict{Limit: lab.LimitDiskBytes}
	for _, c := range []struct {
		volume loopdev.Spec
		rate   float64
		limit  lab.Limit
	}{
		{loopdev.Spec{}, 119_500, lab.LimitLink},
		{loopdev.Spec{BytesPerSecond: 50e6, OperationsPerSecond: 3000}, 50_000, lab.LimitDiskBytes},
		{loopdev.Spec{OperationsPerSecond: 200}, 20_000, lab.LimitDiskOperations},
	} {
		r := result{Gbps: 1, Volume: c.volume, Rounds: []round{{Run: run}}}
		if err := r.predict(lab.Runs{run}); err != nil || math.Abs(r.Predicted/c.rate-1) > 0.01 || r.Binding != limitName(c.limit) {
			t.Errorf("%+v: %g records/s, bound by %s: %v", c, r.Predicted, r.Binding, err)
		}
	}

	// A volume with room got every byte twice, in writes of 20 kB. The model's writes of 256 KiB batches count instead.
	run.Verdict.Limit, run.Workload.BatchBytes = lab.LimitGenerator, 256<<10
	run.Device.WriteBytes, run.Device.WriteOperations = 2e9, 1e5
	for volume, rate := range map[loopdev.Spec]float64{{BytesPerSecond: 50e6}: 48_000, {OperationsPerSecond: 200}: 10_500} {
		r := result{Gbps: 1, Volume: volume, Rounds: []round{{Run: run}}}
		if err := r.predict(lab.Runs{run}); err != nil || math.Abs(r.Predicted/rate-1) > 0.01 {
			t.Errorf("%+v with room: %g records/s, want %g: %v", volume, r.Predicted, rate, err)
		}
	}
}
