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

func TestPerfRunDrainsAnOpenMessagingBacklog(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	workload, out := filepath.Join(t.TempDir(), "w.yaml"), filepath.Join(t.TempDir(), "report.json")
	text := "ramp: 1\ntopics: 3\npartitionsPerTopic: 2\nmessageSize: 1000\nproducersPerTopic: 1\nproducerRate: 100\nsubscriptionsPerTopic: 1\n" +
		"consumerPerSubscription: 1\nconsumerBacklogSizeGB: 0.001\nwarmupDurationMinutes: 0\ntestDurationMinutes: 1\n"
	if err := os.WriteFile(workload, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	testenv.WithGrowingTimeout(t, time.Second, func(duration time.Duration) error {
		output, complaint, code := s.execute(t, strings.NewReader(""), "perf", "run", workload, "--duration", duration.String(), "--out", out)
		report, err := lab.ReadReport(out)
		if code != exitOK || err != nil {
			t.Fatalf("exit code %d, %v\n%s", code, err, complaint)
		}
		requireAll(t, complaint, `w.yaml:1: "ramp" is not honored`)
		requireAll(t, output, `w.yaml:1: "ramp" is not honored`, "topics 3")
		if drain := report.Runs[0].Drain; !drain.CaughtUp || drain.BacklogRecords <= 1000 {
			return fmt.Errorf("the backlog was not drained: %+v", drain)
		}
		return nil
	})
	if topics, _, _ := s.execute(t, strings.NewReader(""), "topic", "list"); strings.Contains(topics, "perf-") {
		t.Errorf("topics were left behind:\n%s", topics)
	}
}

func TestPerfReportsDoNotReplaceThePayloadFile(t *testing.T) {
	t.Parallel()
	payload := filepath.Join(t.TempDir(), "events.json")
	if err := os.WriteFile(payload, []byte(strings.Repeat("x", 100)), 0o600); err != nil {
		t.Fatal(err)
	}
	var s script
	for _, command := range []string{"run", "nic", "scale"} {
		// The unwritable --html keeps the command from running if --out is accepted.
		_, complaint, _ := s.execute(t, strings.NewReader(""), "perf", command, "bulk", "--set", "payload_file="+payload, "--out", payload, "--html", t.TempDir())
		requireAll(t, complaint, "already uses that file")
	}
}

func TestPerfRunNamesTheLimitThatAWorkloadExceeds(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	for arguments, want := range map[string]string{
		"topics --set topics=200000 --partitions 1":           "1 broker(s) hold at most 100000 each",
		"topics --set topics=50000 --partitions 1 --groups 1": "including those of internal topics",
		"backlog --set backlog_bytes=900000000000000":         "GB free; add disks, or lower --set backlog_bytes=N",
	} {
		// One broker cannot create these topics, so nothing is written even if the check is missing.
		_, complaint, code := s.execute(t, strings.NewReader(""), strings.Fields("perf run --replication-factor 2 "+arguments)...)
		if requireAll(t, complaint, want); code == exitOK {
			t.Errorf("%s succeeded", arguments)
		}
	}
}
