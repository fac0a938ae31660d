package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"ringlog/internal/bench/scale"
	"ringlog/internal/testkit/ringlogtest"
)

func TestPerfScaleReportsAndCleansUpAfterInterrupt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), append(strings.Fields("perf scale calibrate --json --shards 2,1 --rounds 1000 --warm-up 0s --duration 100ms "+
		"--disk-bytes 512MiB --broker-set memory=128MiB --broker-set ringlog.journal.bytes=4MiB --data-dir"), dir)...)
	var output bytes.Buffer
	command.Stdout = &output
	progress, err := command.StderrPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(progress); lines.Scan(); {
		if t.Log(lines.Text()); strings.HasPrefix(lines.Text(), "trial 3/") && strings.HasSuffix(lines.Text(), "starting") {
			_ = command.Process.Signal(os.Interrupt)
		}
	}
	if command.Wait() == nil {
		t.Error("an interrupted sweep succeeded")
	}
	var report scale.Report
	if err := json.Unmarshal(output.Bytes(), &report); err != nil || len(report.Points) != 2 || report.Error == "" || len(report.Points[1].Trials[0].Profiles) != 1 {
		t.Errorf("%v: %s", err, &output)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestPerfScaleRejectsBadInput(t *testing.T) {
	for _, arguments := range []string{"--shards 4,4", "--shards 0,1", "--rounds 0", "--disk-bytes 1", "--replicas 99", "read", "sweep", "--broker-set shards=2", "--broker-set data-dir=x"} {
		_, complaint, code := script{}.execute(t, strings.NewReader(""), append(strings.Fields("perf scale "+arguments), "--data-dir", t.TempDir()+"/missing")...)
		if code != exitUsage {
			t.Errorf("%s: exit code %d: %s", arguments, code, complaint)
		}
	}
}
