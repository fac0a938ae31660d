package main

import (
	"testing"

	"ringlog/internal/bench/lab"
	"ringlog/perf"
)

func TestStalledRunOfAPeerHidesNoLoss(t *testing.T) {
	w, _ := lab.Load("latency")
	var runs lab.Runs
	for i, latency := range []perf.Latency{{P99: 9000}, {P99: 900_000}, {P99: 10_000}, {P99: 1000}, {P99: 11_000}, {P99: 2000}} {
		runs = append(runs, lab.Result{Label: []string{"ringlog-written", "kafka"}[i%2], Workload: w, Sample: lab.Sample{Produce: lab.Flow{Latency: &latency}}})
	}
	wantAll(t, list("", losses(runs)), "ringlog-written against kafka: p99 ms x 5 (10 against 2, ranges overlap)")
	if plotted := medianRuns(runs).Labelled("kafka"); len(plotted) != 1 || plotted[0].Produce.Latency.P99 != 2000 {
		t.Errorf("plotted %+v", plotted)
	}
}

func TestCaveatsStandBesideTheirFigures(t *testing.T) {
	w, _ := lab.Load("read")
	sample := lab.Sample{Produce: lab.Flow{MBPerSecond: 1}, Scan: lab.Flow{MBPerSecond: 1}}
	task := &taskRun{experiment: &experiment{current: outcome{Row: "fresh"}}}
	task.warn("too slow")
	all := outcomes{task.current, {Row: "partitions", Report: lab.Report{Runs: lab.Runs{
		{Label: "ringlog", Workload: w, Sample: sample}, {Label: "kafka", Workload: w, Sample: sample, Notes: []string{"overloaded"}}}}}}
	wantAll(t, all.markdown(), "fresh: too slow", "; see the warnings for kafka", "the same 256 MB")
}
