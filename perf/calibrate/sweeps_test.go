package calibrate

import (
	"path/filepath"
	"slices"
	"testing"

	"ringlog/admin/sizing"
	"ringlog/perf/lab"
	"ringlog/perf/scale"
)

func TestSweepGivesOnlyWhatItMeasured(t *testing.T) {
	var limit scale.Limit
	read := func(serial *scale.Serial, failure string) ([]sizing.Assignment, error) {
		run := lab.Result{Workload: lab.Workload{Replicas: 1}, Sample: lab.Sample{Seconds: 2, Brokers: []lab.Usage{{CPUSeconds: 6}},
			Produce: lab.Flow{Totals: lab.Totals{Records: 1e6, Bytes: 1e9, BatchBytes: 1e9}}}}
		report := scale.Report{Kind: scale.Kind, Serial: serial, Error: failure, Points: []scale.Point{{}, {MBPerSecond: 500, Limit: limit, Trials: []scale.Trial{{Run: run}}}, {}}}
		path := filepath.Join(t.TempDir(), "scale.json")
		if err := lab.Save(path, report.WriteJSON); err != nil {
			t.Fatal(err)
		}
		return FromReports([]string{path})
	}
	measured, err := read(&scale.Serial{SecondsPerGB: 0.25}, "")
	if err != nil {
		t.Fatal(err)
	}
	plans, err := sizing.Evaluate(measured...)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]float64{"cpu_serial": 0.25, "measured_cores": 3, "measured_replicas": 1, "cpu_consume": 6} {
		if got := plans[0].Inputs[name].Value; got != want {
			t.Errorf("%s = %g, want %g", name, got, want)
		}
	}
	for stage, want := range map[string]bool{"disk": true, "machine CPU": false, "cannot tell": false} {
		limit.Stage = stage
		measured, err := read(&scale.Serial{}, "")
		for _, name := range []string{"disk_throughput", "disk_spread"} {
			if got := slices.ContainsFunc(measured, func(a sizing.Assignment) bool { return a.Name == name }); err != nil || got != want {
				t.Errorf("limit %s: %s measured: %t, %v", stage, name, got, err)
			}
		}
	}
	if _, err := read(nil, ""); err == nil {
		t.Error("an unmeasured serial cost was accepted")
	}
	if _, err := read(&scale.Serial{}, "interrupted"); err == nil {
		t.Error("an incomplete sweep was accepted")
	}
}
