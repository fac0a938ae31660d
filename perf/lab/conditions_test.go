package lab

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/resources"
	"ringlog/perf"
)

// healthyRun sustains 10 MB/s in full batches, with a p99 of 5 ms.
func healthyRun() Result {
	r := unexplainedMiss()
	r.Workload.Rate, r.Workload.Replicas, r.Cluster = 10_000, 3, ClusterState{Partitions: 4, StorageKnown: true}
	r.Produce.Totals, r.Produce.Batches, r.Produce.Latency = Totals{Records: 1e5, Bytes: 1e8, BatchBytes: 1e8}, 1562, &perf.Latency{P99: 5000}
	b := &r.Evidence.Brokers[0]
	b.Storage, b.Devices = resources.Storage{Counted: true, WriteBytes: 1e8}, []resources.Device{{WriteBytes: 1.1e8, WriteOperations: 2000}}
	return r
}

func summariseKinds(list perf.Conditions) (text string) {
	for _, c := range list {
		text += fmt.Sprint(c.Kind, c.Invalidates)
	}
	return text
}

func TestConditionRules(t *testing.T) {
	var r Result
	var b *Witness
	scan := func() { r.Workload.Scanners, r.Scan.Bytes = 1, 1e9 }
	for name, c := range map[string]struct {
		arrange func()
		want    string
	}{
		"healthy":              {func() {}, ""},
		"replica missing":      {func() { r.Cluster.UnderReplicated = 1 }, "under-replicated[disk cpu network]"},
		"election":             {func() { r.Cluster.LeaderChanges = 1 }, "leader-changed[disk cpu network]"},
		"tmpfs":                {func() { r.Cluster.InMemory = []string{"broker 2"} }, "memory-storage[disk]"},
		"saturated disk":       {func() { b.SaturatedSeconds = 5 }, "disk-saturated[]"},
		"short burst":          {func() { b.SaturatedSeconds = 0.4 }, ""},
		"other writer":         {func() { b.Devices[0].WriteBytes = 2e8 }, "foreign-writes[disk]"},
		"other small writes":   {func() { b.Devices[0] = resources.Device{WriteBytes: 2e9, WriteOperations: 5e5} }, "foreign-writes[disk]"},
		"file system journal":  {func() { b.Devices[0] = resources.Device{WriteBytes: 4e8, WriteOperations: 75_000} }, ""},
		"brokers share a disk": {func() { b.Devices[0].WriteBytes = 2e8; r.Evidence.Brokers = []Witness{*b, *b} }, ""},
		"older broker":         {func() { b.Storage, r.Cluster.StorageKnown = resources.Storage{}, false }, "unchecked[]"},
		"other reader":         {func() { b.Devices[0].ReadBytes = 1e9 }, "foreign-reads[disk]"},
		"other producer":       {func() { b.Produce.Requests = 5000 }, "other-producers[disk cpu network]"},
		"other workers":        {func() { b.Produce.Requests, b.CPU.IdleSeconds, r.Worker.Count = 5000, 8, 3 }, ""},
		"busy neighbour":       {func() { b.CPU.IdleSeconds = 8 }, "foreign-cpu[]"},
		"no core spare":        {func() { b.CPU.IdleSeconds = 0 }, "foreign-cpu[cpu]"},
		"own CPU":              {func() { b.CPU.IdleSeconds, b.CPU.Seconds = 0, 19 }, ""},
		"generator's steal":    {func() { r.StolenCPUSeconds = 1 }, "stolen-cpu[]"},
		"broker's steal":       {func() { b.CPU.IdleSeconds, b.CPU.StolenSeconds = 10, 8 }, "stolen-cpu[cpu]"},
		"relaxed topic":        {func() { r.Workload.TopicConfig = []string{"flush.messages=1000"} }, "no-fsync[]"},
		"scan of memory":       {scan, "cached-reads[]"},
		"scan of the disk":     {func() { scan(); b.Storage.ReadBytes, b.Devices[0].ReadBytes = 1e9, 1e9 }, "disk-reads[]"},
		"backlog in memory":    {func() { r.Workload.BacklogBytes, r.Drain.CaughtUp, r.Consume = 1e9, true, r.Produce }, "cached-reads[]"},
		"rate limits batches":  {func() { r.Produce.Batches = 2000 }, "small-batches[]"},
		"client nearly fills":  {func() { r.Produce.Batches, r.Workload.Protocol = 2000, "kafka" }, ""},
		"client sends early":   {func() { r.Produce.Batches, r.Workload.Protocol = 50_000, "kafka" }, "small-batches[]"},
		"codec":                {func() { r.Workload.Compression = "lz4" }, "compressed[]"},
		"note":                 {func() { r.Notes = []string{"a note"} }, "caveat[]"},
	} {
		r = healthyRun()
		b = &r.Evidence.Brokers[0]
		c.arrange()
		r.Conclude()
		r.Conclude() // adds nothing
		if got := summariseKinds(r.Conditions); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
		for _, found := range r.Conditions {
			if slices.Contains(r.Notes, found.Message) == slices.Contains(descriptiveKinds, found.Kind) {
				t.Errorf("%s: notes %q", name, r.Notes)
			}
		}
	}
}

func TestMemoryReadPercent(t *testing.T) {
	for read, want := range map[float64]float64{0: 100, 25e7: 75, 2e9: 0} {
		r := healthyRun()
		r.Consume.BatchBytes, r.Scan.Bytes = 4e8, 6e8
		r.Evidence.Brokers[0].Storage.ReadBytes = read
		if got := r.memoryReadPercent(); got != want {
			t.Errorf("%g bytes from disk: got %g, want %g", read, got, want)
		}
	}
}

func TestWatchRemembersWhatRecovered(t *testing.T) {
	state := func(leader, epoch int32, isr ...int32) kmsg.MetadataResponseTopicPartition {
		return kmsg.MetadataResponseTopicPartition{Leader: leader, LeaderEpoch: epoch, Replicas: []int32{1, 2, 3}, ISR: isr}
	}
	full := state(1, 0, 1, 2, 3)
	for want, polls := range map[string][]kmsg.MetadataResponseTopicPartition{
		"[]":                      {state(-1, 0), full, full},
		"1 of 3 replicas in sync": {full, state(1, 0, 1), state(1, 0, 1, 2), full},
		"lost or changed":         {full, state(-1, 0, 1, 2, 3), full},
		"changed their leader":    {full, state(1, 2, 1, 2, 3)},
	} {
		all := partitionHistories{}
		for _, p := range polls {
			all.observe("t", p)
		}
		if got := fmt.Sprint(Messages(all.state().conditions())); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestEveryReportShowsOneBadRun(t *testing.T) {
	good, bad := healthyRun(), healthyRun()
	bad.Cluster.merge(ClusterState{UnderReplicated: 1, InSync: 2, Replicas: 3, InMemory: []string{"broker 2"}})
	good.Conclude()
	bad.Conclude()
	parts := threeWorkers()
	parts[1].Runs[0].Cluster, parts[1].Runs[0].Notes = bad.Cluster, []string{"a note"}
	parts[1].Runs[0].Conclude()
	merged, err := Merge(parts)
	if err != nil || len(merged.Runs[0].Conditions) != 3 || !states(merged.Runs[0].Conditions, "worker 1: a note") {
		t.Fatalf("%v, %v", merged.Runs.Conditions(), err)
	}
	m, steps, _ := FindMaxRate(defaultWorkload("w"), 0, func(step int, w Workload) (Result, error) {
		r, err := simulatedLink(1)(step, w)
		if step == 1 {
			r.Cluster, r.Conditions = bad.Cluster, bad.Conditions
		}
		return r, err
	})
	for name, report := range map[string]Report{"rounds": {Runs: Runs{good, bad}}, "merge": merged, "sweep": {MaxRates: []MaxRate{m}, Runs: steps}} {
		var page strings.Builder
		if err := report.Page().WriteHTML(&page); err != nil {
			t.Fatal(err)
		}
		for part, want := range map[string]bool{" (DEGRADED, IN MEMORY):": true, "2 of 3 replicas": true, "tmpfs": true, "replicas 3": false, "durable": false} {
			if strings.Contains(page.String(), part) != want {
				t.Errorf("%s: want %q: %v", name, part, want)
			}
		}
	}
	for want, baseline := range map[string]Result{"UNEQUAL CONDITIONS": good, "CONDITIONS": bad} {
		if got := Compare(Runs{baseline}, Runs{bad}).Callouts(); len(got) != 1 || !strings.HasPrefix(got[0].Title, want) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestLowerRateOverTheBoundIsUnstable(t *testing.T) {
	m, runs, _ := FindMaxRate(defaultWorkload("w"), 30*time.Millisecond, func(step int, w Workload) (Result, error) {
		r, err := simulatedLink(1)(step, w)
		if w.Rate < 60_000 {
			r.Produce.Latency.P99 = 40_000
		}
		return r, err
	})
	err := Report{MaxRates: []MaxRate{m}, Runs: runs}.RequireSustained()
	if title := m.callout(runs).Title; err == nil || !strings.HasPrefix(title, "UNSTABLE") || !strings.Contains(title, "p99 of 40") {
		t.Errorf("%s: %v", title, err)
	}
}

func TestObjectiveAtAFixedRate(t *testing.T) {
	for want, arrange := range map[string]func(*Flow){
		"SUSTAINED":          func(*Flow) {},
		"OVER THE P99 BOUND": func(f *Flow) { f.Latency.P99++ },
		"NOT SUSTAINED":      func(f *Flow) { f.RecordsPerSecond /= 2 },
	} {
		runs := Runs{healthyRun(), healthyRun()}
		arrange(&runs[1].Produce)
		runs.SetObjective(5 * time.Millisecond)
		if title, err := runs.verdicts()[0].Title, runs.RequireObjective(); !strings.HasPrefix(title, want) || (err == nil) != (want == "SUSTAINED") {
			t.Errorf("want %s: %s, %v", want, title, err)
		}
	}
	parts := threeWorkers()
	for _, p := range parts {
		p.Runs.SetObjective(2 * time.Millisecond)
	}
	if merged, err := Merge(parts); !errors.Is(merged.Runs.RequireObjective(), errObjectiveMissed) {
		t.Errorf("the merged run met the bound: %v", err)
	}
	parts[1].Runs.SetObjective(time.Second)
	if _, err := Merge(parts); err == nil {
		t.Error("workers with different bounds were merged")
	}
}
