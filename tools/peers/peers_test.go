package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/internal/bench/lab"
)

func TestPublishStatesLosses(t *testing.T) {
	root, report := t.TempDir(), lab.NewReport()
	for _, page := range []string{"BENCHMARKS.md", "README.md"} {
		if err := os.WriteFile(filepath.Join(root, page), []byte("<!-- begin peers --><!-- end peers -->"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	w, _ := lab.Load("bulk")
	for i, rate := range []float64{99, 198, 100, 200, 101, 202} {
		report.Runs = append(report.Runs, lab.Result{Label: []string{"ringlog", "kafka"}[i%2], Workload: w, Sample: lab.Sample{Produce: lab.Flow{MBPerSecond: rate}}})
	}
	if err := publish(root, "peers", report); err != nil {
		t.Fatal(err)
	}
	for _, want := range [][2]string{
		{"BENCHMARKS.md", "| bulk | kafka | 3 x 30s | 200 [198..202] |"}, {"BENCHMARKS.md", "ringlog against kafka: MB/s x 0.5 (worse)"},
		{"README.md", "(docs/plots/peers-throughput.svg)"}, {"docs/plots/peers-throughput.svg", ">kafka<"},
	} {
		if text, err := os.ReadFile(filepath.Join(root, want[0])); !strings.Contains(string(text), want[1]) {
			t.Errorf("missing %q: %v\n%s", want, err, text)
		}
	}
}

func TestFlat(t *testing.T) {
	if flat([]float64{5, 5, 5}) || flat([]float64{1, 2, 3, 2}) || !flat([]float64{1, 3, 2.8, 3.1}) {
		t.Error("warm-up ends at the wrong point")
	}
}

func TestParseProducerPerformance(t *testing.T) {
	s, err := parseProducerPerformance(`10 records sent, 2.0 records/sec (0.01 MB/sec), 1.0 ms avg latency, 9.0 ms max latency.
1000 records sent, 500.0 records/sec (0.48 MB/sec), 3.50 ms avg latency, 80.00 ms max latency, 2 ms 50th, 9 ms 95th, 30 ms 99th, 70 ms 99.9th.`, 1000)
	if err != nil || s.Seconds != 2 || s.Produce.MBPerSecond != 0.5 || s.Produce.Latency.P99 != 30_000 {
		t.Errorf("%+v, %v", s, err)
	}
}
