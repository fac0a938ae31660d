package sizing

import (
	"math"
	"strings"
	"testing"

	"ringlog/internal/bench/lab"
)

func TestCalibrationGivesARange(t *testing.T) {
	run := func(megabytes int64, cpuPerGB float64) (r lab.Result) {
		r.Seconds, r.Workload.Replicas = 10, 1
		r.Produce.Totals = lab.Totals{Records: megabytes * 1e4, Bytes: megabytes * 1e7, BatchBytes: megabytes * 1e7}
		r.Brokers = []lab.Usage{{CPUSeconds: cpuPerGB * float64(megabytes) / 100, DiskWriteBytes: megabytes * 1e7}}
		return r
	}
	// The last run was not limited by the disk.
	measured, err := Calibrate(lab.Runs{run(380, 2), run(400, 2.1), run(420, 1.9), run(100, 2)})
	if err != nil {
		t.Fatal(err)
	}
	plan := planOf(t, "replicas=1 groups=0 rate=4M/s headroom=0 utilization=100%", measured...)
	expect(t, plan, "disk_throughput=400e6 disk_spread=0.100 cpu_spread=0.08 recommended=10 max_rate=4.00e6")
	r := plan.Range
	if r == nil || r.BrokersLow != 10 || r.BrokersHigh != 12 || math.Abs(r.RateLow-3.6e6) > 1 || math.Abs(r.RateHigh-4.4e6) > 1 {
		t.Errorf("range %+v, want 10 to 12 brokers and 3.6 to 4.4 million records/s", r)
	}

	measured, _ = Calibrate(lab.Runs{run(380, 2)})
	if plan := planOf(t, "", measured...); plan.Range != nil || !strings.Contains(strings.Join(plan.Warnings, " "), "no range") {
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
	expect(t, planOf(t, "replicas=1 broker_count=1 groups=4 disk_throughput=420MB/s read_interference=10% nic=100Gbps"), "max_rate=300000")
}

func TestRangeFollowsTheBindingResource(t *testing.T) {
	if r := planOf(t, "1gbps disk_spread=20%").Range; r.RateLow != r.RateHigh || r.BrokersLow != r.BrokersHigh {
		t.Errorf("the disk's spread changes a plan that the network binds: %+v", r)
	}
	if r := planOf(t, "cpu_produce=40s cpu_spread=20%").Range; r.BrokersLow != 8 || r.BrokersHigh != 12 {
		t.Errorf("range %+v, want 8 to 12 brokers", r)
	}
}

func TestNextLimit(t *testing.T) {
	for words, want := range map[string]string{"25gbps": "network", "cpu_produce=40s": "disk throughput", "rate=10 groups=9": "network"} {
		plan := planOf(t, words)
		if answer := strings.Join(Plans{plan}.answer(), "\n"); plan.Next.Resource != want || !strings.Contains(answer, "next limit: "+want) {
			t.Errorf("%s: bound by %s, then by %s, want %s\n%s", words, plan.Binding, plan.Next.Resource, want, answer)
		}
	}
}
