package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"

	"ringlog/perf/scale"
	"ringlog/test/kit/ringlogtest"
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
	for _, p := range report.Points {
		if p.ShardsInUse < 1 || p.ShardsInUse > float64(p.Shards) {
			t.Errorf("%v of %d shards were in use", p.ShardsInUse, p.Shards)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestPerfScaleRejectsBadInput(t *testing.T) {
	for _, arguments := range []string{"--shards 4,4", "--shards 0,1", "--rounds 0", "--disk-bytes 1", "--replicas 99", "read", "sweep", "--broker-set shards=2", "--broker-set data-dir=x",
		"--broker-set metadata.log.dir=x"} {
		_, complaint, code := script{}.execute(t, strings.NewReader(""), append(strings.Fields("perf scale "+arguments), "--data-dir", t.TempDir()+"/missing")...)
		if code != exitUsage {
			t.Errorf("%s: exit code %d: %s", arguments, code, complaint)
		}
	}
}

func TestPerfScaleSettings(t *testing.T) {
	for setting, brokersMax := range map[string]int{
		"metadata.log.dir=x": 0, " RINGLOG_METADATA_LOG_DIR =x": 0, "log-dirs=x": 0, "remote-url=file:///x": 0, "audit.log.file=x": 0, "Shards=2": 0,
		"ringlog.cpu.affinity=auto": 1, "cpu-affinity=0-3": 1, "cpu-affinity=off": 3, "cpu-affinity={id}0-{id}7": 3, "memory=1GiB": 3,
	} {
		for _, brokers := range []int{1, 3} {
			if err := checkSweepSettings([]string{setting}, brokers); (err == nil) != (brokers <= brokersMax) {
				t.Errorf("%s on %d brokers: %v", setting, brokers, err)
			}
		}
	}
}

func TestPerfScaleCleansUpAfterClosedPipe(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	reader.Close()
	defer writer.Close()
	command := exec.CommandContext(t.Context(), ringlogtest.Binary(t), append(strings.Fields("perf scale calibrate --shards 1,2 --rounds 1 --warm-up 0s --duration 100ms --disk-bytes 512MiB --data-dir"), dir)...)
	command.Stderr = writer
	if output, err := command.Output(); err == nil || len(output) > 0 {
		t.Errorf("the sweep was not canceled: %v: %s", err, output)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
