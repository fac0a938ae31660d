package lab

import (
	"errors"
	"strings"
	"testing"

	"ringlog/internal/base/affinity"
	"ringlog/internal/base/resources"
	"ringlog/perf"
)

// unexplainedMiss is ten seconds at half the offered rate, on two hosts with everything to spare.
func unexplainedMiss() Result {
	idle := func(name string) []Witness {
		return []Witness{{Name: name, Use: resources.Use{Host: name, Seconds: 10,
			CPU: resources.CPU{Seconds: 2, BusiestThreadSeconds: 1, Allowed: affinity.Set{0, 1}, IdleSeconds: 18}}}}
	}
	r := Result{Label: "system", Workload: defaultWorkload("w"), Evidence: Evidence{Generators: idle("generator"), Brokers: idle("broker 1")}}
	r.Workload.Protocol, r.Workload.Rate, r.Seconds, r.Produce.RecordsPerSecond = "raw", 20_000, 10, 10_000
	r.Evidence.Brokers[0].Produce = resources.Produce{Requests: 1000, Seconds: 1, StorageSeconds: 0.9}
	return r
}

func TestJudgeNamesTheLimit(t *testing.T) {
	var r Result
	var b, g *Witness
	capped := func(w *Witness, unit resources.Unit, share float64) {
		w.Caps = append(w.Caps, resources.Cap{Unit: unit, PerSecond: 125e6, Used: share * 125e7})
	}
	disk := func(wait, busy, size float64) {
		b.Produce = resources.Produce{Requests: 200 / wait, Seconds: 200, StorageSeconds: 190}
		b.Devices = []resources.Device{{Name: "vdb", WriteOperations: 30_000, WriteBytes: 30_000 * size, BusySeconds: 10 * busy}}
	}
	shared := func(broker, generator float64) {
		g.Host, b.CPU.Seconds, g.CPU.Seconds, b.CPU.IdleSeconds, g.CPU.IdleSeconds = b.Host, 10*broker, 10*generator, 0, 0
	}
	backlog := func() { g.SendQueues = SendQueues{WaitSeconds: 0.1, PathSeconds: 0.001, BacklogShare: 1} }
	kafka := func() { r.Evidence.Brokers, r.Evidence.Gaps = nil, []string{"not Ringlog"} }
	for _, c := range []struct {
		name    string
		arrange func()
		want    Limit
		says    string
	}{
		{"nothing saturated", func() {}, LimitUnknown, "0.20 of 2 cores"},
		{"sustained near a limit", func() { r.Workload.Rate = 10_000; capped(b, resources.DiskBytes, 0.96) }, LimitOfferedRate, "120 of 125 MB/s"},
		{"throttled bytes, idle device", func() { disk(0.1, 0.05, 4096); capped(b, resources.DiskBytes, 1) }, LimitDiskBytes, "125 of 125 MB/s"},
		{"tighter of two limits", func() { capped(b, resources.DiskOperations, 1); capped(b, resources.DiskBytes, 0.9) }, LimitDiskOperations, "operations/s"},
		{"limit not reached", func() { capped(b, resources.DiskBytes, 0.6) }, LimitUnknown, "75 of 125"},
		{"limit not enforced", func() { capped(b, resources.LinkBytes, 3) }, LimitUnknown, ""},
		{"unit of a later release", func() { capped(b, "other", 1) }, LimitUnknown, ""},
		{"cloud volume, large writes", func() { disk(0.1, 1, 256<<10) }, LimitDiskBytes, "no published limit"},
		{"cloud volume, small writes", func() { disk(0.1, 1, 4096) }, LimitDiskOperations, "3,000 operations/s"},
		{"cloud volume, medium writes", func() { disk(0.1, 1, 42_000) }, LimitDisk, "either bytes or operations"},
		{"hidden throttle", func() { disk(0.1, 0.05, 4096) }, LimitUnknown, "I/O limit"},
		{"busy parallel device", func() { disk(0.001, 1, 256<<10) }, LimitUnknown, "Double"},
		{"slow follower", func() { disk(0.1, 1, 4096); b.Produce.StorageSeconds, b.Produce.ReplicationSeconds = 50, 150 }, LimitUnknown, "75 % waiting for followers"},
		{"generator's NIC", func() { capped(g, resources.LinkBytes, 0.95) }, LimitLink, "950 of 1,000 Mbps"},
		{"slow hop", backlog, LimitLink, "100 ms in send queues"},
		{"slow hop to Kafka", func() { backlog(); kafka() }, LimitLink, "not Ringlog"},
		{"Kafka does not read", func() { backlog(); kafka(); g.SendQueues.ReceiverShare = 0.9 }, LimitUnknown, "Watch the brokers"},
		{"send queue before a slower disk", func() { backlog(); disk(0.2, 1, 256<<10) }, LimitDiskBytes, ""},
		{"long path", func() { backlog(); g.SendQueues.PathSeconds = 0.1 }, LimitInFlight, "101 ms"},
		{"one request at a time", func() { r.Workload.Producers, r.Workload.Depth, r.Workload.BatchBytes = 1, 1, 12_000 }, LimitInFlight, "11,000 records/s"},
		{"broker quota", func() { disk(0.1, 1, 4096); b.CPU.QuotaCores = 0.2 }, LimitBrokerCPU, "0.20 of 0.2 cores"},
		{"broker thread", func() { b.CPU.Seconds, b.CPU.BusiestThreadSeconds = 11, 9.8 }, LimitBrokerCPU, "--shards"},
		{"one of several generators", func() {
			spare := *g
			g.Name, g.CPU.Seconds = "worker 1", 19
			r.Evidence.Generators = []Witness{spare, *g}
		}, LimitGenerator, "worker 1: 1.90"},
		{"both out of CPU", func() { b.CPU.Seconds, g.CPU.Seconds = 19, 19 }, LimitUnknown, "Both sides"},
		{"shared cores, mostly broker", func() { shared(1.5, 0.4) }, LimitBrokerCPU, "share cores"},
		{"shared cores, mostly generator", func() { shared(0.4, 1.5) }, LimitGenerator, "share cores"},
		{"shared cores, evenly", func() { shared(1, 0.9); disk(0.1, 1, 4096) }, LimitUnknown, "own cores"},
		{"slow consumers", func() { r.Workload.Groups, r.Consume.RecordsPerSecond = 2, 8000 }, LimitUnknown, "group read 4,000"},
		{"backlog remains", func() { r.Workload.Rate, r.Workload.BacklogBytes, r.Drain.RemainingRecords = 10_000, 1, 500 }, LimitUnknown, "500 records behind"},
		{"few slow requests", func() { b.Produce = resources.Produce{Requests: 100, Seconds: 10, StorageSeconds: 10} }, LimitUnknown, "Double"},
		{"too short", func() { r.Seconds = 0.2; capped(b, resources.DiskBytes, 1) }, LimitUnknown, "--duration"},
		{"failed", func() { r.Error = "broken pipe"; capped(b, resources.DiskBytes, 1) }, LimitUnknown, "broken pipe"},
		{"older report", func() { r.Evidence = Evidence{} }, LimitUnknown, ""},
	} {
		r = unexplainedMiss()
		b, g = &r.Evidence.Brokers[0], &r.Evidence.Generators[0]
		c.arrange()
		v := Judge(r)
		if v.Limit != c.want || v.Next == "" || (v.Outcome == Sustained) != (c.want == LimitOfferedRate) || !strings.Contains(strings.Join(v.Evidence, "\n")+v.Next, c.says) {
			t.Errorf("%s: got %+v, want %s with %q", c.name, v, c.want, c.says)
		}
	}
}

func TestDeviceUseCountsEachDeviceOnce(t *testing.T) {
	on := func(host string) Witness {
		return Witness{Use: resources.Use{Host: host, Seconds: 8, Devices: []resources.Device{{Name: "vdb", WriteBytes: 800, WriteOperations: 8}}}}
	}
	e := Evidence{Brokers: []Witness{on("a"), on("a"), on("b")}}
	if got := e.DeviceUse(10); got == nil || *got != (DeviceUse{Brokers: 3, Devices: 2, WriteBytes: 2000, WriteOperations: 20}) {
		t.Errorf("got %+v", got)
	}
	if e.Gaps = []string{"broker 4"}; e.DeviceUse(10) != nil {
		t.Error("a partial sum was reported")
	}
}

func TestOneMissedRoundIsAMiss(t *testing.T) {
	miss, hit, unpaced := unexplainedMiss(), unexplainedMiss(), unexplainedMiss()
	hit.Produce.RecordsPerSecond, unpaced.Workload.Rate = 20_000, 0
	report := Report{Runs: Runs{hit, miss, hit}}
	if got := report.Page().Sections[0].Callouts; len(got) != 1 || got[0].Title != "NOT SUSTAINED: 10,000 of 20,000 records/s" {
		t.Errorf("got %+v", got)
	}
	if err := report.RequireSustained(); !errors.Is(err, errOverloaded) {
		t.Errorf("with a miss: %v", err)
	}
	if err := (Report{Runs: Runs{hit, unpaced}}).RequireSustained(); err != nil {
		t.Error(err)
	}
	if (Report{Runs: Runs{unpaced}}).RequireSustained() == nil {
		t.Error("a run without a rate counted as sustained")
	}
}

func TestTermsStateTheEffectiveDurability(t *testing.T) {
	for override, want := range map[string]string{
		"compression=lz4":                  "durable (fsync before acknowledgement), acks all, replicas 1, driver raw, codec lz4",
		"durability=written":               "written (no fsync",
		"topic_config=flush.messages=1000": "written (no fsync",
		"acks=none":                        "unacknowledged",
	} {
		if w, err := Load("bulk", override); err != nil || !strings.HasPrefix(w.Terms(), want) {
			t.Errorf("%s: got %q, %v", override, w.Terms(), err)
		}
	}
}

func TestAGrowingQueueIsAMiss(t *testing.T) {
	for median, want := range map[int64]Outcome{2000: Sustained, 750_000: NotSustained} {
		r := unexplainedMiss()
		r.Workload.Rate, r.Seconds, r.Produce = 1e6, 60, Flow{RecordsPerSecond: 975_000, Latency: &perf.Latency{P50: median}}
		if v := Judge(r); v.Outcome != want {
			t.Errorf("median of %d us: %+v", median, v)
		}
	}
}

func TestAStallAfterTheDrainIsAMiss(t *testing.T) {
	for lag, want := range map[int64]Outcome{5000: Sustained, 50_000: NotSustained} {
		r := unexplainedMiss()
		r.Workload.Rate, r.Workload.Groups, r.Workload.BacklogBytes, r.Drain = 10_000, 2, 1, Drain{CaughtUp: true, BacklogRecords: 900_000}
		r.Produce.Records, r.Consume = 100_000, newFlow(Totals{Records: 2 * (1e6 - lag)}, perf.NewHistogram(), r.Seconds)
		if v := Judge(r); v.Outcome != want {
			t.Errorf("lag of %d: %+v", lag, v)
		}
	}
}

func TestTermsNeedNoPartitions(t *testing.T) {
	if terms := (Workload{RetentionBytes: 1, Acks: Acks{Code: -1}}).Terms(); !strings.HasPrefix(terms, "durable") {
		t.Error(terms)
	}
}
