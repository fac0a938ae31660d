package main

import (
	"context"
	"fmt"

	"ringlog/internal/bench/scale"
)

func shardSweep(replicas int) *task {
	return &task{run: func(ctx context.Context, t *taskRun) error {
		arguments := fmt.Sprintf("scale --shards 1,8 --replicas %d --rounds %d --duration %v", replicas, t.rounds, t.length()) +
			pick(t.profile, " --warm-up 100ms --disk-bytes 8GiB", "", "")
		t.describe("`ringlog perf %s`", arguments)
		report, err := runPerf[scale.Report](ctx, t, arguments, "--data-dir", t.dir)
		if err == nil {
			t.addSweep(fmt.Sprintf("Bulk at RF %d, ", replicas), report)
		}
		return err
	}}
}

func (t *taskRun) addSweep(prefix string, report scale.Report) {
	efficiency := map[int][]float64{}
	for _, p := range report.Points {
		name := fmt.Sprint(prefix, "shards=", p.Shards)
		for _, run := range p.Runs() {
			t.add(name+", MB/s", run.Produce.MBPerSecond)
			efficiency[p.Shards] = append(efficiency[p.Shards], float64(run.Produce.Bytes)/1e6/run.BrokerTotal().CPUSeconds)
		}
		t.add(name+", MB per broker CPU second", efficiency[p.Shards]...)
		t.current.Method += fmt.Sprintf(". Limit with shards=%d: %s", p.Shards, p.Limit.Stage)
		t.warn(p.Runs().Warnings()...)
	}
	t.addRatios(prefix+"bytes per broker CPU second, 8 shards over 1", efficiency[8], efficiency[1])
	switch serial := report.Serial; {
	case serial == nil:
		t.omit("the serial share is not known: %s", report.NoSerialReason)
	case serial.Stage == "":
		t.current.Method += fmt.Sprintf(". None of %d CPU samples was in a serial stage", serial.Samples)
	default:
		for _, share := range serial.Rounds {
			t.add(fmt.Sprintf("%sCPU share of the largest serial stage (`%s`), %%", prefix, serial.Stage), 100*share)
		}
	}
}
