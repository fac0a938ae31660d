package main

import (
	"path/filepath"
	"strings"
	"testing"

	"ringlog/perf/lab"
	"ringlog/test/kit/ringlogtest"
)

func TestPerfRunPrintsTheVerdictFirst(t *testing.T) {
	t.Parallel()
	broker := ringlogtest.Start(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	path := filepath.Join(t.TempDir(), "report.json")
	// The linger holds every record until the measured period is over.
	miss := "perf run bulk --rate 1000 --set producers=1 --set linger=1s --record-bytes 100 --warm-up 0s --duration 50ms --durability written --require-sustained --out"
	output, complaint, code := s.execute(t, strings.NewReader(""), append(strings.Fields(miss), path)...)
	if code != exitFailed || !strings.HasPrefix(output, "NOT SUSTAINED") {
		t.Fatalf("exit code %d\n%s%s", code, output, complaint)
	}
	requireAll(t, output, "no fsync", "acks all", "driver kafka", "codec none")
	report, err := lab.ReadReport(path)
	if err != nil {
		t.Fatal(err)
	}
	if r := report.Runs[0]; r.Verdict.Outcome != lab.NotSustained || len(r.Evidence.Brokers) != 1 {
		t.Errorf("verdict %+v, evidence %+v", r.Verdict, r.Evidence)
	}
}
