package calibrate

import (
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ringlog/admin/sizing"
	"ringlog/perf/lab"
)

// runAt is ten seconds of 1,000-byte records. Without a limit it is the report of an older release.
func runAt(reached, offered int64, limit lab.Limit) (r lab.Result) {
	r.Seconds, r.Workload.Replicas, r.Workload.Rate = 10, 1, float64(offered)
	r.Produce = lab.Flow{RecordsPerSecond: float64(reached), Totals: lab.Totals{Records: reached * 10, Bytes: reached * 10_000, BatchBytes: reached * 10_100}}
	if limit != "" {
		r.Verdict = &lab.RunVerdict{Outcome: lab.NotSustained, Limit: limit}
	}
	return r
}

func TestRunGivesOnlyTheCapacityThatLimitedIt(t *testing.T) {
	link, cluster, volume := runAt(11_800, 0, lab.LimitLink), runAt(60_000, 0, lab.LimitDiskBytes), runAt(40_000, 0, lab.LimitDiskOperations)
	cluster.Workload.Replicas, cluster.Device = 3, &lab.DeviceUse{Brokers: 3, WriteBytes: 3 * 1250e6, WriteOperations: 9000}
	cluster.Brokers = []lab.Usage{{DiskWriteBytes: 3 * 1250e6}, {}, {}}
	volume.Device = &lab.DeviceUse{Brokers: 1, WriteBytes: 500e6, WriteOperations: 30_000}
	for name, c := range map[string]struct {
		runs     lab.Runs
		settings string
		disk     sizing.Basis
		answer   string
		says     string
	}{
		"link, for 1 Gbps":        {lab.Runs{link}, "rate=100k nic=1Gbps", sizing.Assumed, "6 brokers at 1 Gbps, .*bound by network", "the link limited"},
		"link, for 10 Gbps":       {lab.Runs{link}, "rate=100k", sizing.Assumed, "3 brokers", "assumes disks of 1 GB/s"},
		"search on a link":        {lab.Runs{link, runAt(11_900, 12_500, lab.LimitUnknown)}, "rate=100k", sizing.Assumed, "3 brokers", "the link limited"},
		"paced, disk":             {lab.Runs{runAt(244_000, 1e6, lab.LimitDiskBytes)}, "", sizing.Measured, "25 brokers at 10 Gbps, .*bound by disk throughput", "The disk limited"},
		"paced, unknown":          {lab.Runs{link, runAt(244_000, 1e6, lab.LimitUnknown)}, "", sizing.Assumed, "7 brokers at 10 Gbps, .*bound by assumed disk", "needs 25 brokers"},
		"paced, older":            {lab.Runs{runAt(244_000, 1e6, "")}, "", sizing.Assumed, "7 brokers", "limit is unknown"},
		"paced, in flight":        {lab.Runs{runAt(244_000, 1e6, lab.LimitInFlight)}, "", sizing.Assumed, "7 brokers", "too little in flight"},
		"paced, generator":        {lab.Runs{runAt(244_000, 1e6, lab.LimitGenerator)}, "", sizing.Assumed, "7 brokers", "needs 25 brokers"},
		"sustained, older":        {lab.Runs{runAt(244_000, 244_000, "")}, "", sizing.Assumed, "7 brokers", "sustained its offered rate"},
		"given disk":              {lab.Runs{runAt(244_000, 0, "")}, "disk_throughput=500MB/s", sizing.Given, "13 brokers at 10 Gbps, .*bound by disk throughput", "disk-throughput 500 MB/s"},
		"three disks":             {lab.Runs{cluster}, "", sizing.Measured, "100 brokers", "125 MB/s is its throughput"},
		"operations":              {lab.Runs{volume}, "", sizing.Assumed, "150 brokers at 10 Gbps, .*bound by disk operations", "disk-iops 3,000/s"},
		"operations, not counted": {lab.Runs{runAt(40_000, 0, lab.LimitDiskOperations)}, "", sizing.Measured, "150 brokers", "at least"},
	} {
		measured, err := fromRuns(c.runs)
		if err != nil {
			t.Fatal(err)
		}
		plan := planOf(t, measured, c.settings)
		text := strings.Join(sizing.Plans{plan}.Summary()[0].Text, "\n")
		if plan.Inputs["read_interference"].Basis == sizing.Measured {
			t.Errorf("%s: read interference is measured without a consumer", name)
		}
		if plan.Inputs["disk_throughput"].Basis != c.disk || !regexp.MustCompile("^"+c.answer).MatchString(text) || !strings.Contains(strings.Join(strings.Fields(text), " "), c.says) {
			t.Errorf("%s: want %q, %q and a disk that is %s:\n%s", name, c.answer, c.says, c.disk, text)
		}
	}
}

func TestUnsupportedAnswerSaysSoInItsFirstParagraph(t *testing.T) {
	for limit, wants := range map[lab.Limit][]string{
		lab.LimitGenerator: {"bound by assumed disk", "not sustained", "assumes disks of 1 GB/s", "needs 25 brokers"},
		lab.LimitBrokerCPU: {"not sustained", "needs 25 brokers", "ignores broker CPU"},
		"":                 {"perf device", "needs 25 brokers"},
	} {
		measured, err := fromRuns(lab.Runs{runAt(244_000, 1e6, limit)})
		if err != nil {
			t.Fatal(err)
		}
		lines := sizing.Plans{planOf(t, measured, ""), planOf(t, measured, "nic=25Gbps")}.Summary()[0].Text
		text := strings.Join(lines, "\n")
		first, rest, _ := strings.Cut(text, "\n\n")
		for _, want := range wants {
			if !strings.Contains(strings.Join(strings.Fields(first), " "), want) || strings.Contains(rest, want) {
				t.Errorf("want %q in the first paragraph only:\n%s", want, text)
			}
		}
	}
}

func TestProduceReportGivesCPUSecondsPerGB(t *testing.T) {
	// Half a core for 10 s is 5 s for 2 GB. One broker of three does not show the cost.
	for replicas, want := range map[string]float64{"1": 2.5, "3": 0} {
		measured, err := fromText(t, `{"kind": "produce", "parameters": {"record_bytes": 1000, "replication_factor": -1}, "setup": {"replication_factor": `+replicas+`},
			"seconds": 10, "records": 2000000, "bytes": 2000000000, "cpu": {"server": {"user": 30, "system": 20}}}`)
		if got := planOf(t, measured, "").Inputs["cpu_produce"].Value; err != nil || math.Abs(got-want) > 1e-6 {
			t.Errorf("%s replicas: %v s/GB, want %v; %v", replicas, got, want, err)
		}
	}
}

func TestDeviceCountsArePerDiskAndWithoutOtherWriters(t *testing.T) {
	for limit, want := range map[lab.Limit]map[string]float64{
		lab.LimitDiskBytes: {"disk_throughput": 50.5e6, "write_amplification": 2},
		lab.LimitLink:      {"measured_writes": 50.5e6, "write_amplification": 1},
	} {
		run := runAt(100_000, 0, limit)
		run.Brokers, run.Device = []lab.Usage{{DiskWriteBytes: 2020e6}}, &lab.DeviceUse{Brokers: 1, Devices: 4, WriteBytes: 2500e6}
		measured, err := fromRuns(lab.Runs{run})
		if err != nil {
			t.Fatal(err)
		}
		expectInputs(t, planOf(t, measured, ""), want)
	}
}

func TestWriteAmplificationCountsOnlyIfTheDiskLimitedTheRun(t *testing.T) {
	run := func(limit lab.Limit, amplification float64) lab.Result {
		r := runAt(100_000, 0, limit)
		r.Brokers = []lab.Usage{{DiskWriteBytes: int64(amplification * float64(r.Produce.BatchBytes))}}
		return r
	}
	check := func(settings string, want float64, basis sizing.Basis, runs ...lab.Result) {
		t.Helper()
		measured, err := fromRuns(runs)
		if err != nil {
			t.Fatal(err)
		}
		plan := planOf(t, measured, settings)
		lines := sizing.Plans{plan}.Summary()[0].Text
		text := strings.Join(lines, "\n")
		said := strings.Contains(strings.Join(strings.Fields(text), " "), "write amplification (2) in run.json")
		if got := plan.Inputs["write_amplification"]; got.Value != want || got.Basis != basis || said != (want != 2) {
			t.Errorf("got %+v, want %v (%s):\n%s", got, want, basis, text)
		}
	}
	for _, limit := range []lab.Limit{lab.LimitOfferedRate, lab.LimitLink, lab.LimitBrokerCPU, lab.LimitGenerator, lab.LimitInFlight, lab.LimitUnknown, limitOfSweep, ""} {
		other := run(limit, 2)
		check("", 1, sizing.Assumed, other)
		check("write_amplification=3", 3, sizing.Given, other)
		check("", 1.25, sizing.Measured, other, run(lab.LimitDiskBytes, 1.25))
		check("", 1.5, sizing.Measured, run(lab.LimitDiskOperations, 1.5), other)
	}
	either := run(lab.LimitUnknown, 2) // as release 2630857 reports it
	either.Verdict.Next = "The disk was the limit, by either bytes or operations. Compare both rates with the volume's specification."
	check("", 2, sizing.Measured, either)
}

func fromText(t *testing.T, report string) ([]sizing.Assignment, error) {
	path := filepath.Join(t.TempDir(), "report.json")
	if err := os.WriteFile(path, []byte(report), 0o600); err != nil {
		t.Fatal(err)
	}
	return FromReports([]string{path})
}

func TestReportWithoutVerdictGivesNoDiskThroughput(t *testing.T) {
	for _, kind := range []string{"produce", "bare"} {
		for rate, saturated := range map[string]bool{"0": true, "1000000": true, "244000": false} {
			measured, err := fromText(t, `{"kind": "`+kind+`", "parameters": {"record_bytes": 1000, "rate": `+rate+`},
				"seconds": 1, "records": 244000, "bytes": 244000000, "records_per_s": 244000, "mb_per_s": 244}`)
			plan := planOf(t, measured, "")
			warns := strings.Contains(strings.Join(plan.Warnings, " "), "needs 25 brokers")
			if got := plan.Inputs["disk_throughput"]; err != nil || got.Basis != sizing.Assumed || warns != saturated {
				t.Errorf("%s at rate %s: %+v, %v", kind, rate, got, err)
			}
		}
	}
}

func TestSmallDeviceWritesAreALowerBound(t *testing.T) {
	for size, want := range map[string]bool{"4096": true, "262144": false} {
		measured, err := fromText(t, `{"kind": "device", "mb_per_s": 12, "parameters": {"chunk_bytes": `+size+`}}`)
		if got := planOf(t, measured, "").Inputs["disk_throughput"]; err != nil || got.Value != 12e6 || got.LowerBound != want {
			t.Errorf("writes of %s bytes: %+v, %v", size, got, err)
		}
	}
}

func TestBadReportNamesKeyAndLine(t *testing.T) {
	for rest, key := range map[string]string{
		`"run", "runs": [{"seconds": -1}]}`:      "runs[0].seconds",
		`"produce", "parameters": {"rate": ""}}`: "parameters.rate",
		`"scale", "points": 3}`:                  "points",
	} {
		if _, err := fromText(t, "{\n\"kind\": "+rest); err == nil || !strings.Contains(err.Error(), "report.json:2") || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", rest, err)
		}
	}
}

func TestConsumersGiveReadInterference(t *testing.T) {
	alone, read := runAt(100_000, 0, lab.LimitDiskBytes), runAt(80_000, 0, lab.LimitDiskBytes)
	read.Consume = read.Produce
	measured, err := fromRuns(lab.Runs{alone, read})
	if err != nil {
		t.Fatal(err)
	}
	expectInputs(t, planOf(t, measured, ""), map[string]float64{"read_interference": 0.25})
}
