package calibrate

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ringlog/admin/sizing"
	"ringlog/internal/base/resources"
	"ringlog/perf"
	"ringlog/perf/lab"
)

// fromRuns treats runs as those of a report.
func fromRuns(runs lab.Runs) ([]sizing.Assignment, error) {
	c := newCalibration()
	for i, run := range runs {
		c.add(runName("run.json", i, len(runs)), run)
	}
	return c.inputs()
}

// watchedRun stores 101 MB/s with a write amplification of 1.08, on a tenth of a core.
func watchedRun(limit lab.Limit) lab.Result {
	run := runAt(100_000, 0, limit)
	run.Brokers = []lab.Usage{{CPUSeconds: 1.01, DiskWriteBytes: 1.08 * 1010e6}}
	return run
}

func encode[T lab.Result | perf.Conditions](t *testing.T, value T) string {
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// expectSaid checks the summary, the details and the JSON warnings.
func expectSaid(t *testing.T, plan *sizing.Plan, want string) {
	t.Helper()
	plans := sizing.Plans{plan}
	for _, lines := range [][]string{plans.Summary()[0].Text, plans.Report(false).Sections[0].Text, plan.Warnings} {
		if text := strings.Join(strings.Fields(strings.Join(lines, " ")), " "); !strings.Contains(text, want) || strings.Contains(text, "give --measured") {
			t.Fatalf("want %q and no request for --measured in:\n%s", want, strings.Join(lines, "\n"))
		}
	}
}

func TestConditionsInvalidateEveryKindOfReport(t *testing.T) {
	const single = `"seconds": 10, "records": 1000, "bytes": 1000000, "mb_per_s": 100, "conditions": CONDITIONS,
		"parameters": {"record_bytes": 1000, "chunk_bytes": 262144}, "cpu": {"server": {"user": 30}}`
	for kind, c := range map[string]struct{ body, disk, cpu string }{
		"run":     {`"runs": [RUN]`, "disk_throughput write_amplification", "cpu_produce"},
		"nic":     {`"rows": [{"conditions": CONDITIONS, "rounds": [{"run": RUN}]}]`, "disk_throughput write_amplification", "cpu_produce"},
		"scale":   {`"serial": {}, "points": [{"limit": {"stage": "disk"}, "trials": [{"run": RUN}]}]`, "disk_throughput", "cpu_produce cpu_serial"},
		"produce": {single, "measured_writes", "cpu_produce"},
		"bare":    {single, "measured_writes", ""},
		"device":  {single, "disk_throughput", ""},
	} {
		for _, invalid := range []perf.Resource{perf.ResourceDisk, perf.ResourceCPU, perf.ResourceNetwork} {
			run := watchedRun(lab.LimitDiskBytes)
			run.Conditions = perf.Conditions{{Kind: "odd", Message: "the setup was odd", Invalidates: []perf.Resource{invalid}}}
			body := strings.NewReplacer("RUN", encode(t, run), "CONDITIONS", encode(t, run.Conditions)).Replace(c.body)
			measured, err := fromText(t, fmt.Sprintf(`{"kind": %q, %s}`, kind, body))
			if err != nil {
				t.Fatal(kind, err)
			}
			plan := planOf(t, measured, "")
			expectSaid(t, plan, "report.json: the setup was odd.")
			for resource, names := range map[perf.Resource]string{perf.ResourceDisk: c.disk, perf.ResourceCPU: c.cpu} {
				for name := range strings.FieldsSeq(names) {
					if basis := plan.Inputs[name].Basis; (basis == sizing.Measured) == (resource == invalid) {
						t.Errorf("%s with invalid %s: %s is %s", kind, invalid, name, basis)
					}
					if resource == invalid {
						expectSaid(t, plan, "report.json: invalid under the condition odd.")
					}
				}
			}
		}
	}
}

func TestPlanNamesWhatARunDoesNotGive(t *testing.T) {
	device := func(amplification float64) *lab.DeviceUse {
		return &lab.DeviceUse{Brokers: 1, WriteBytes: int64(amplification * 1010e6), WriteOperations: 20_000}
	}
	for _, c := range []struct {
		input, says string
		change      func(*lab.Result)
	}{
		{"write_amplification", "(1.08) in run.json: the device wrote far more", func(r *lab.Result) { r.Device = device(21.3) }},
		{"disk_throughput", "other processes shared it", func(r *lab.Result) { r.Brokers, r.Device = nil, device(21.3) }},
		{"write_amplification", "lacks the brokers' own disk writes", func(r *lab.Result) { r.Brokers, r.Device = nil, device(2) }},
		{"cpu_produce", "lacks the broker's CPU time", func(r *lab.Result) { r.Brokers = nil }},
		{"cpu_produce", "some of its 3 brokers", func(r *lab.Result) { r.Workload.Replicas = 3 }},
		{"cpu_produce", "a light load", func(r *lab.Result) { r.Verdict.Outcome = lab.Sustained }},
		{"cpu_produce", "less than a second", func(r *lab.Result) { r.Seconds = 0.5 }},
	} {
		run := watchedRun(lab.LimitDiskBytes)
		c.change(&run)
		measured, err := fromRuns(lab.Runs{run})
		plan := planOf(t, measured, "")
		if expectSaid(t, plan, c.says); err != nil || plan.Inputs[c.input].Basis != sizing.Assumed {
			t.Errorf("%s: %s is %+v: %v", c.says, c.input, plan.Inputs[c.input], err)
		}
	}
}

func TestPlanNamesDiscardedRunsAmongGoodOnes(t *testing.T) {
	link := watchedRun(lab.LimitLink)
	measured, err := fromRuns(lab.Runs{{Error: "disk full", Workload: lab.Workload{Compression: "lz4"}}, watchedRun(lab.LimitDiskBytes), link, link, runAt(1000, 0, lab.LimitDiskBytes)})
	if err != nil {
		t.Fatal(err)
	}
	plan := planOf(t, measured, "record_bytes=100")
	expectInputs(t, plan, map[string]float64{"disk_throughput": 1.08 * 101e6, "write_amplification": 1.08})
	for _, want := range []string{"run.json #1: the run did not finish: disk full", "run.json #3, #4: the link limited", "run.json #5: it is less than half", "record-bytes (1 kB): test overrides"} {
		expectSaid(t, plan, want)
	}
	if _, err := fromText(t, `{"kind": "produce", "seconds": 1, "bytes": 9, "records": 1, "errors": {"KAFKA_STORAGE_ERROR": 3}}`); err == nil || !strings.Contains(err.Error(), "KAFKA_STORAGE_ERROR") {
		t.Errorf("only a failed run: %v", err)
	}
}

func TestManyConditionsDoNotHideAnotherKind(t *testing.T) {
	run := watchedRun(lab.LimitDiskBytes)
	for i := range 20 {
		run.Conditions = append(run.Conditions, perf.Condition{Kind: "frequent", Message: fmt.Sprint(i)})
	}
	run.Conditions = append(run.Conditions, emulatedVolume)
	measured, _ := fromRuns(lab.Runs{run})
	expectSaid(t, planOf(t, measured, ""), emulatedVolume.Message)
}

func TestBrokersReportTheirOwnCosts(t *testing.T) {
	run := runAt(100_000, 0, lab.LimitDiskBytes)
	run.Evidence.Brokers = []lab.Witness{{Use: resources.Use{Seconds: 20, CPU: resources.CPU{Seconds: 4.04}}}}
	measured, err := fromRuns(lab.Runs{run})
	if err != nil {
		t.Fatal(err)
	}
	expectInputs(t, planOf(t, measured, ""), map[string]float64{"cpu_produce": 2})
}

func TestNICReportGivesCPUButNoEmulatedDisk(t *testing.T) {
	run := watchedRun(lab.LimitOfferedRate)
	first := encode(t, run)
	run.Workload.Compression = "lz4"
	measured, err := fromText(t, `{"kind": "nic", "rows": [{"volume": {"bytes_per_s": 1}, "rounds": [{"run": `+first+`, "limiting": {"limit": "disk-bytes"}}]},
		{"run": `+encode(t, run)+`}]}`)
	if err != nil {
		t.Fatal(err)
	}
	plan := planOf(t, measured, "")
	expectInputs(t, plan, map[string]float64{"cpu_produce": 1, "disk_throughput": 1e9})
	expectSaid(t, plan, "#2: the codec differs")
}
