package scale

import (
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"ringlog/internal/base/resources"
	"ringlog/perf/lab"
)

// trialOf stores 2 GB in 10 s, so 1000 samples are one core.
func trialOf(shards int, stages map[string]Samples) Trial {
	run := lab.Result{Workload: lab.Workload{Producers: 16, Replicas: 1}, Sample: lab.Sample{Seconds: 10,
		Produce: lab.Flow{Totals: lab.Totals{Records: 1, BatchBytes: 2e9}, MBPerSecond: 200, RecordsPerSecond: 100},
		Brokers: []lab.Usage{{CPUSeconds: 10, DiskWriteBytes: 2e9}}}}
	return Trial{Shards: shards, ShardsInUse: shards, Run: run, Traced: run, Profiles: []Profile{{Stages: stages, LockSeconds: map[string]float64{}}}}
}

func TestSerialStageFollowsFromHowWorkSpreads(t *testing.T) {
	for name, c := range map[string]struct {
		one, eight Samples
		share      float64
	}{
		"one goroutine":         {Samples{200, 200, 1}, Samples{200, 200, 1}, 0.2},
		"only with many shards": {Samples{}, Samples{200, 200, 1}, 0.2},
		"per peer":              {Samples{200, 100, 4}, Samples{200, 50, 4}, 0.05},
		"per shard, one busy":   {Samples{200, 200, 1}, Samples{200, 190, 8}, 0.19},
		"per shard, uneven":     {Samples{200, 200, 1}, Samples{200, 60, 8}, 0},
		"per connection":        {Samples{200, 20, 16}, Samples{200, 20, 16}, 0},
		loopStage:               {Samples{200, 200, 1}, Samples{200, 200, 1}, 0},
	} {
		many := trialOf(8, map[string]Samples{shardStage: {800, 110, 8}, name: c.eight})
		many.Run.Brokers = []lab.Usage{{CPUSeconds: 12.5}}
		r := newReport(machine{8, 8}, []Trial{many, trialOf(1, map[string]Samples{shardStage: {800, 800, 1}, name: c.one})})
		if r.Serial.Share != c.share || math.Abs(r.Serial.SecondsPerGB-5*c.share) > 1e-9 || r.Points[1].EfficiencyRatio != 0.8 {
			t.Errorf("%s: %+v, efficiency ratio %g", name, r.Serial, r.Points[1].EfficiencyRatio)
		}
		if err := r.Page().WriteHTML(io.Discard); err != nil {
			t.Error(err)
		}
	}
}

func TestShardsOnOneThreadAreSerialOnlyIfItIsSaturated(t *testing.T) {
	for samples, want := range map[int]string{500: "", 950: shardStage} {
		stages := map[string]Samples{shardStage: {samples, samples, 1}}
		if r := newReport(machine{8, 8}, []Trial{trialOf(1, stages), trialOf(8, stages)}); r.Serial.Stage != want {
			t.Errorf("%d samples: %+v", samples, r.Serial)
		}
	}
}

func TestConditionsStateDurabilityDriverAndCodec(t *testing.T) {
	w, err := lab.Load("bulk", "durability=written", "compression=lz4")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Join(Report{Points: []Point{{Trials: []Trial{{Run: lab.Result{Workload: w}}}}}}.conditions(), "\n")
	if !strings.Contains(text, "no fsync") || !strings.Contains(text, "driver "+w.Protocol+", codec lz4") {
		t.Error(text)
	}
}

func TestTooLittleEvidenceGivesNoSerialShare(t *testing.T) {
	few, enough := map[string]Samples{"a": {9, 9, 1}}, map[string]Samples{"a": {900, 900, 1}}
	for _, trials := range [][]Trial{{trialOf(1, enough)}, {trialOf(1, enough), trialOf(8, few)}, {trialOf(1, few), trialOf(8, enough)}, {{Shards: 1}, {Shards: 8}}} {
		r := newReport(machine{8, 8}, trials)
		if err := r.WriteJSON(io.Discard); err != nil || !strings.Contains(r.measures().Markdown(), limitUnknown) {
			t.Errorf("%+v: %v", r.Serial, err)
		}
	}
}

func TestLimit(t *testing.T) {
	saturate := func(stage string) func(*Trial) {
		return func(t *Trial) {
			t.Profiles[0].Stages[stage] = Samples{950, 950, 1}
			t.Run.Evidence.Brokers = []lab.Witness{{Use: resources.Use{Seconds: 10, DiskWaitSeconds: new(9.0)}}}
		}
	}
	for i, c := range []struct {
		want   string
		change func(*Trial)
	}{
		{limitUnknown, func(*Trial) {}},
		{limitShard, saturate(shardStage)},
		{limitLoops, saturate(loopStage)},
		{limitSerial, saturate("funnel")},
		{limitParallel, saturate("reader")},
		{limitDisk, saturate(runtimeStage)},
		{limitSerial, func(t *Trial) { t.Profiles[0].LockSeconds["f"] = 9 }},
		{limitCPU, func(t *Trial) { t.Profiles[0].LockSeconds["f"], t.Run.Brokers[0].CPUSeconds = 9, 75 }},
		{limitGenerator, func(t *Trial) { t.Run.Generator.CPUSeconds = 65 }},
		{limitGenerator, func(t *Trial) { t.Run.Generator.CPUSeconds, t.Run.Workload.Producers = 9, 1 }},
		{limitGenerator, func(t *Trial) { t.Run.Workload.Rate = 100 }},
		{limitUnknown, func(t *Trial) { t.Run.OtherCPUSeconds = 65 }},
		{limitUnknown, func(t *Trial) { t.DiskBusy = 1 }},
		{limitUnknown, func(t *Trial) { t.DiskBusy, t.Profiles = 1, nil }},
		{limitUnknown, func(t *Trial) { t.DiskBusy, t.Run.Produce.Records = 1, 0 }},
	} {
		trial := trialOf(1, map[string]Samples{shardStage: {300, 300, 1}})
		c.change(&trial)
		if got := trial.limit(machine{8, 8}, []Stage{{Name: shardStage}, {Name: loopStage}, {Name: "funnel", Serial: true}}); got.Stage != c.want {
			t.Errorf("case %d: %v, want %s", i, got, c.want)
		}
	}
	disk, cpu := Limit{Stage: limitDisk}, Limit{Stage: limitCPU}
	if majority([]Limit{disk, cpu, cpu}) != cpu || majority([]Limit{disk, cpu}).Stage != limitUnknown {
		t.Error("the limit is not that of most rounds")
	}
}

func TestSpaceIsBounded(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "segment"), []byte(strings.Repeat("x", 1<<16)), 0o600); err != nil {
		t.Fatal(err)
	}
	_, tooLarge := Sweep(t.Context(), Options{Dir: dir, DiskBytes: math.MaxInt64})
	for _, err := range []error{tooLarge, watchSpace(t.Context(), dir, 100)} {
		if err == nil || !strings.Contains(err.Error(), "--disk-bytes") {
			t.Errorf("got %v, want advice on --disk-bytes", err)
		}
	}
}

func TestSerialShareNeedsTwiceTheShards(t *testing.T) {
	report := func(most int) Report {
		return newReport(machine{8, 8}, []Trial{trialOf(3, map[string]Samples{shardStage: {900, 300, 3}}),
			trialOf(most, map[string]Samples{shardStage: {900, 900 / most, most}, "funnel": {950, 950, 1}})})
	}
	if r := report(4); r.Serial != nil || findStage(r.Points[1].Stages, shardStage).Serial || r.Points[1].Limit.Stage != limitUnknown || !strings.Contains(strings.Join(r.limits(), ""), "twice") {
		t.Errorf("3 and 4 shards: %q", r.limits())
	}
	if r := report(6); r.Serial == nil || r.Serial.Stage != "funnel" {
		t.Errorf("3 and 6 shards: %q", r.limits())
	}
}

func TestUsableCoresIgnoreGOMAXPROCS(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.NumCPU() + 1))
	cores := float64(runtime.NumCPU())
	for quota, want := range map[float64]float64{0: cores, 0.5: 0.5, cores + 2: cores} {
		if got := currentMachine(quota).usable; got != want {
			t.Errorf("quota %g: %g cores, want %g", quota, got, want)
		}
	}
}

func TestFailedBrokerShowsItsLogAndInheritsNoSettings(t *testing.T) {
	t.Setenv("KAFKA_METADATA_LOG_DIR", "inherited")
	t.Setenv("RINGLOG_REMOTE_URL", "inherited")
	binary := filepath.Join(t.TempDir(), "broker")
	if err := os.WriteFile(binary, []byte("#!/bin/sh\necho \"cause<$KAFKA_METADATA_LOG_DIR$RINGLOG_REMOTE_URL>\"; seq 50; exit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	_, err := Sweep(t.Context(), Options{Binary: binary, Dir: t.TempDir(), DiskBytes: 1 << 20, Shards: []int{1}, Rounds: 1, Workload: lab.Workload{Replicas: 1}, Progress: func(string) {}})
	if err == nil || !strings.Contains(err.Error(), "cause<>") {
		t.Errorf("got %v", err)
	}
}
