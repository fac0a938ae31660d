package main

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/perf/lab"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestPerfWorkersCountWhatTheTopicsHold(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s, directory := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}, t.TempDir()
	path := func(index int) string { return filepath.Join(directory, fmt.Sprint(index)) }
	work := func(index int, start time.Time, warmUp time.Duration) string {
		line := fmt.Sprintf("perf run ping --rate 200 --warm-up %v --duration 200ms --keep-topic --workers 2 --worker-index %d --start-at %s --out", warmUp, index, start.Format(time.RFC3339Nano))
		_, complaint, _ := s.execute(t, strings.NewReader(""), append(strings.Fields(line), path(index))...)
		return complaint
	}
	requireAll(t, work(0, time.Now().Add(-time.Minute), 300*time.Millisecond), "choose a later --start-at")
	_, complaint, _ := s.execute(t, strings.NewReader(""), "perf", "merge", path(0))
	requireAll(t, complaint, "choose a later --start-at", "worker 1 is missing")
	testenv.WithGrowingTimeout(t, time.Second, func(lead time.Duration) error { // on a busy machine, workers are late
		start := time.Now().Add(lead)
		var workers sync.WaitGroup
		for index := range 2 {
			workers.Go(func() { t.Log(work(index, start, lead*3/10)) })
		}
		workers.Wait()
		for index := range 2 {
			if err := removeDelays(t, path(index)); err != nil {
				return err
			}
		}
		if _, complaint, code := s.execute(t, strings.NewReader(""), "perf", "merge", path(1), path(0), "--out", path(2)); code != exitOK {
			return errors.New(complaint)
		}
		return nil
	})
	read := func(index int) lab.Result {
		report, err := lab.ReadReport(path(index))
		if err != nil {
			t.Fatal(err)
		}
		return report.Runs[0]
	}
	if k := read(0).Worker; math.Abs(k.Clock.Seconds) > k.Clock.UncertaintySeconds+1 || k.Cluster == "" {
		t.Errorf("cluster %q, offset from the same clock %+v", k.Cluster, k.Clock)
	}
	r, stored := read(2), 0
	for _, topic := range r.KeptTopics {
		stored += strings.Count(succeed(t, s, "", "consume", topic, "--until", "end", "--json"), "\n")
	}
	if stored == 0 || r.AcknowledgedRecords != int64(stored) || r.Workload.Rate != 200 {
		t.Errorf("%d records stored, %d acknowledged at %v/s", stored, r.AcknowledgedRecords, r.Workload.Rate)
	}
}

func TestPerfRunRejectsContradictoryFlags(t *testing.T) {
	const worker = "--start-at 1 --workers 2 --worker-index "
	for flags, want := range map[string]string{
		"--rate 10,0 --max-p99 5ms":                "needs --rate max",
		"--rate max --max-p99 0s":                  "at least 1us",
		"--rate max --max-p99 5ms --set acks=none": "needs acknowledgements",
		"--rate max --keep-topic":                  "--keep-topic",
		"--workers 2":                              "together",
		"--start-at 1800000000000":                 "Unix seconds",
		worker + "2":                               "between 0 and 1",
		worker + "1 --rate max":                    "single run",
		worker + "1 --rate 10,20":                  "one rate",
	} {
		_, complaint, code := script{}.execute(t, strings.NewReader(""), strings.Fields("perf run ping --dry-run "+flags)...)
		if code != exitUsage || !strings.Contains(complaint, want) {
			t.Errorf("%s: exit code %d: %s", flags, code, complaint)
		}
	}
}

// removeDelays rewrites a worker's report as if its host had never been busy. No lead prevents such delays, and
// `perf merge` has a fixed limit for them. The limit here grows with the warm-up, and so with each attempt.
func removeDelays(t *testing.T, path string) error {
	report, err := lab.ReadReport(path)
	if err != nil {
		return err
	}
	r := &report.Runs[0]
	if r.Error != "" {
		return errors.New(r.Error)
	}
	due := r.Worker.StartAt.Add(r.Workload.WarmUp.Duration)
	if early := due.Sub(r.Started); early > 100*time.Millisecond {
		t.Errorf("%s began to measure %v early", path, early)
	}
	if delay := max(r.Started.Sub(due).Seconds(), r.Seconds-r.Workload.Duration.Seconds()); delay > r.Workload.WarmUp.Seconds()/2 {
		return fmt.Errorf("%s began or ended %.2f s late", path, delay)
	}
	r.Started, r.Seconds = due, r.Workload.Duration.Seconds()
	var text bytes.Buffer
	return errors.Join(report.WriteJSON(&text), os.WriteFile(path, text.Bytes(), 0o600))
}
