package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ringlog/perf/lab"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestPerfRunAndCompare(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	run := func(want exitCode, command string, paths ...string) string {
		t.Helper()
		output, complaint, code := s.execute(t, strings.NewReader(""), append(strings.Fields(command), paths...)...)
		if code != want {
			t.Fatalf("%s: exit code %d\n%s", command, code, complaint)
		}
		return output
	}
	directory := t.TempDir()
	measure := func(protocol string, duration time.Duration) error {
		path := filepath.Join(directory, protocol)
		run(exitOK, "perf run scan --rate 500 --warm-up 0s --set prefill_bytes=500000 --protocol "+protocol+" --duration "+duration.String()+" --out", path)
		report, err := lab.ReadReport(path)
		if err != nil {
			t.Fatal(err)
		}
		r := report.Runs[0]
		measured := r.Produce.BatchBytes > 0 && r.Produce.Latency != nil && r.Consume.Latency != nil && r.Scan.Records > 1000 && r.Scan.Latency == nil
		if !measured {
			return fmt.Errorf("%s: a flow was not measured", protocol)
		}
		return nil
	}
	for _, protocol := range []string{"raw", "kafka"} {
		testenv.WithGrowingTimeout(t, 500*time.Millisecond, func(duration time.Duration) error { return measure(protocol, duration) })
	}
	if topics := run(exitOK, "topic list"); strings.Contains(topics, "perf-") {
		t.Errorf("topics were left behind:\n%s", topics)
	}
	raw, kafka, page := filepath.Join(directory, "raw"), filepath.Join(directory, "kafka"), filepath.Join(directory, "page")
	run(exitUsage, "perf compare --html", raw, raw, kafka)
	run(exitFailed, "perf compare --fail-if-worse", raw, kafka)
	requireAll(t, run(exitOK, "perf compare --html", page, raw, kafka), "needs 3 runs", "protocol differs (raw, kafka)")
	if html, err := os.ReadFile(page); !strings.Contains(string(html), "End-to-end latency percentiles") {
		t.Errorf("the page has no percentile plot: %v", err)
	}
}

func TestPerfRunContinuesAfterAFailedWorkload(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	path := filepath.Join(t.TempDir(), "report.json")
	_, complaint, code := s.execute(t, strings.NewReader(""), append(strings.Fields("perf run ping replicated calibrate --warm-up 0s --duration 50ms --out"), path)...)
	report, err := lab.ReadReport(path)
	if runs := report.Runs; code == exitOK || len(runs) != 3 || runs[1].Error == "" || runs[2].Error != "" {
		t.Fatalf("exit code %d, %d runs, %v, %v\n%s", code, len(runs), runs.Warnings(), err, complaint)
	}
	_, complaint, _ = s.execute(t, strings.NewReader(""), "perf", "compare", "--fail-if-worse", path, path)
	requireAll(t, complaint, "a run of the candidate failed")
}
