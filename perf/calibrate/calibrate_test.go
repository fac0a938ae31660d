package calibrate

import (
	"math"
	"strings"
	"testing"

	"ringlog/admin/sizing"
	"ringlog/perf"
	"ringlog/perf/lab"
)

// planOf evaluates measured inputs and the name=value pairs in settings.
func planOf(t *testing.T, measured []sizing.Assignment, settings string) *sizing.Plan {
	t.Helper()
	for setting := range strings.FieldsSeq(settings) {
		name, text, _ := strings.Cut(setting, "=")
		measured = append(measured, sizing.Assignment{Name: name, Text: text, Source: "test"})
	}
	plans, err := sizing.Evaluate(measured...)
	if err != nil {
		t.Fatal(err)
	}
	return plans[0]
}

func expectInputs(t *testing.T, plan *sizing.Plan, want map[string]float64) {
	t.Helper()
	for name, value := range want {
		if got := plan.Inputs[name].Value; !(math.Abs(got/value-1) < 0.002) {
			t.Errorf("%s = %v, want %v", name, got, value)
		}
	}
}

func TestCalibrateRecoversCosts(t *testing.T) {
	run := func(replicas, groups int64) (r lab.Result) {
		r.Seconds, r.Workload.Replicas, r.Brokers = 10, int(replicas), make([]lab.Usage, replicas)
		r.Produce.Totals = lab.Totals{Records: 1e6, Bytes: 990e6, BatchBytes: 1e9}
		r.Consume.BatchBytes = groups * 1e9
		r.Brokers[0] = lab.Usage{CPUSeconds: float64(3 + 2*(replicas-1) + groups), DiskWriteBytes: 2e9 * replicas}
		return r
	}
	measured, err := FromRuns(lab.Runs{run(1, 0), run(3, 1), run(1, 4), {Error: "failed"}})
	if err != nil {
		t.Fatal(err)
	}
	expectInputs(t, planOf(t, measured, ""), map[string]float64{
		"cpu_produce": 3, "cpu_replicate": 2, "cpu_consume": 1, "record_overhead": 10, "disk_throughput": 600e6})
}

func TestShortRunDoesNotLimitTheDisk(t *testing.T) {
	var run lab.Result
	run.Seconds, run.Produce.Totals = 0.05, lab.Totals{Records: 2000, Bytes: 2e6, BatchBytes: 2e6}
	measured, err := FromRuns(lab.Runs{run})
	if err != nil {
		t.Fatal(err)
	}
	expectInputs(t, planOf(t, measured, ""), map[string]float64{"disk_throughput": 1e9})
}

func TestCalibrationGivesARange(t *testing.T) {
	run := func(megabytes int64, cpuPerGB float64) (r lab.Result) {
		r.Seconds, r.Workload.Replicas = 10, 1
		r.Produce.Totals = lab.Totals{Records: megabytes * 1e4, Bytes: megabytes * 1e7, BatchBytes: megabytes * 1e7}
		r.Brokers = []lab.Usage{{CPUSeconds: cpuPerGB * float64(megabytes) / 100, DiskWriteBytes: megabytes * 1e7}}
		return r
	}
	// The last run was not limited by the disk.
	measured, err := FromRuns(lab.Runs{run(380, 2), run(400, 2.1), run(420, 1.9), run(100, 2)})
	if err != nil {
		t.Fatal(err)
	}
	plan := planOf(t, measured, "replicas=1 groups=0 rate=4M/s headroom=0 utilization=100%")
	expectInputs(t, plan, map[string]float64{"disk_throughput": 400e6, "disk_spread": 0.1, "cpu_spread": 0.0816})
	r := plan.Range
	if r == nil || r.BrokersLow != 10 || r.BrokersHigh != 12 || math.Abs(r.RateLow-3.6e6) > 1 || math.Abs(r.RateHigh-4.4e6) > 1 {
		t.Errorf("range %+v, want 10 to 12 brokers and 3.6 to 4.4 million records/s", r)
	}

	measured, _ = FromRuns(lab.Runs{run(380, 2)})
	if plan := planOf(t, measured, ""); plan.Range != nil || !strings.Contains(strings.Join(plan.Warnings, " "), "no range") {
		t.Errorf("one run: range %+v, warnings %q", plan.Range, plan.Warnings)
	}
}

func TestConsumersDisplaceWrites(t *testing.T) {
	speed, interference, spread := fitDisk([]diskRun{{400, 0}, {310, 900}, {400, 0}, {310, 900}})
	if math.Abs(speed-400)+math.Abs(interference-0.1)+spread > 1e-9 {
		t.Errorf("speed %g, interference %g, spread %g; want 400, 0.1 and 0", speed, interference, spread)
	}
	if speed, interference, _ := fitDisk([]diskRun{{400, 0}, {420, 1260}}); speed != 410 || interference != 0 {
		t.Errorf("a faster run with consumers gives speed %g and interference %g, want 410 and 0", speed, interference)
	}
}

func TestPlanSaysWhatARunDidNotMeasure(t *testing.T) {
	for _, c := range []struct {
		setup    perf.Setup
		noFsync  bool
		encoding sizing.Basis
	}{
		{perf.Setup{Driver: "raw", Durability: perf.Written, Acks: "all"}, true, sizing.Measured},
		{perf.Setup{Driver: "raw", Durability: perf.Durable, Acks: "none"}, true, sizing.Measured},
		{perf.Setup{Driver: "native", Durability: perf.Durable, Acks: "all"}, false, sizing.Assumed},
	} {
		measured, err := FromRuns(lab.Runs{produceParameters{RecordBytes: 1000}.result(perf.Report{Setup: c.setup, Seconds: 10, Records: 1e6, Bytes: 1e9})})
		if err != nil {
			t.Fatal(err)
		}
		plan := planOf(t, measured, "record_bytes=500")
		if strings.Contains(strings.Join(plan.Warnings, " "), "did not wait for fsync") != c.noFsync {
			t.Errorf("%+v: %q", c, plan.Warnings)
		}
		if a, b := plan.Inputs["compression"].Basis, plan.Inputs["record_overhead"].Basis; a != c.encoding || b != c.encoding {
			t.Errorf("%+v: compression is %s, overhead is %s", c, a, b)
		}
	}
}

func TestOneWorkersShareGivesNoCost(t *testing.T) {
	var whole lab.Result
	whole.Seconds, whole.Workload.Replicas, whole.Brokers = 10, 1, []lab.Usage{{CPUSeconds: 6}}
	whole.Produce.Totals = lab.Totals{Records: 2e6, Bytes: 2e9, BatchBytes: 2e9}
	share := whole
	share.Worker.Count, share.Produce.Totals = 2, lab.Totals{Records: 1e6, Bytes: 1e9, BatchBytes: 1e9}
	measured, err := FromRuns(lab.Runs{whole, share})
	if err != nil {
		t.Fatal(err)
	}
	expectInputs(t, planOf(t, measured, ""), map[string]float64{"cpu_produce": 3})
}
