package main

import (
	"encoding/json"
	"strings"
	"testing"

	"ringlog/perf"
	"ringlog/test/kit/ringlogtest"
)

func TestPerfReportsWhatApplied(t *testing.T) {
	t.Parallel()
	broker, native := ringlogtest.StartNative(t, ringlogtest.Options{})
	s := script{variables: map[string]string{"RINGLOG_BROKERS": broker.Address}}
	expand := strings.NewReplacer("NATIVE", "--protocol native --native-addr "+native, "METRICS", "--metrics http://"+broker.AdminAddress+"/metrics",
		"DISK", "--duration 20ms --data-dir "+t.TempDir(), "JOURNAL", "--system journal --partitions 2 --journal-bytes 4MiB")
	run := func(wantCode exitCode, line, want string) string {
		t.Helper()
		output, complaint, code := s.execute(t, nil, strings.Fields("perf "+expand.Replace(line))...)
		if code != wantCode || !strings.Contains(output+complaint, want) {
			t.Errorf("%s: exit code %d, want %d and %q\n%s%s", line, code, wantCode, want, output, complaint)
		}
		return output
	}
	const written = "produce w --count 1 --durability written --codec lz4"
	run(exitOK, written+" --partitions 2", "driver raw, written (no fsync), acks all, codec lz4, 2 partitions, 1 replica, 4 connections")
	run(exitOK, written+" --partitions 9 --replication-factor 3", "2 partitions, 1 replica")
	run(exitOK, "consume w", "driver raw, codec lz4, 2 partitions, 1 replica, 2 connections")
	run(exitOK, "consume w --end-to-end", "give it --stamp")
	run(exitOK, "produce w --count 500 --codec zstd NATIVE METRICS", "driver native, durability unknown, acks all, codec zstd, 2 partitions")
	run(exitOK, "produce --count 1 --duration 0 --acks none", "acks none (not durable)")
	run(exitOK, "beside --idle 1 --settle 0 --rate 100 --duration 20ms", "setup: driver raw, durable (fsync)")
	run(exitOK, "device DISK --file-bytes 1MiB --flush each", "the depth was 1 instead of 8")
	run(exitOK, "device DISK --file-bytes 1MiB --flush none", "fsync none")
	run(exitOK, "commit DISK JOURNAL --warm-up 0 --shards 4", "--shards has no effect on journal")
	run(exitOK, "commit DISK JOURNAL --warm-up 0", "running for 20ms")
	run(exitOK, "commit DISK JOURNAL --warm-up 0 --durability written", "written (no fsync)")
	run(exitOK, "produce --count 1 --record-bytes 0", "--record-bytes 0 selects the default, 1024")
	run(exitOK, "produce --count 1 --connections 0", "4 connections")
	run(exitOK, "beside --idle 1 --settle 0 --rate 100 --duration 20ms --rounds 0", "--rounds 0 selects the default, 1")
	run(exitOK, "commit DISK JOURNAL --warm-up 0 --in-flight 0", "--depth 0 selects the default, 1")
	run(exitOK, "consume w --server-pid 2147483647", "is not a process")

	var paced perf.Report
	err := json.Unmarshal([]byte(run(exitOK, "produce --json --rate 10 --duration 200ms NATIVE", "")), &paced)
	if err != nil || paced.Records != 2 || paced.RecordsPerSecond > 10 {
		t.Errorf("%d records at %v/s, %v", paced.Records, paced.RecordsPerSecond, err)
	}
}

func TestBesidePrintsTheMedianOfTwoRounds(t *testing.T) {
	if row := besideRow("alone", []perf.BesidePhase{{MBPerSecond: 0.01}, {MBPerSecond: 0.03}}); row[1] != "0.020" {
		t.Errorf("got %q", row)
	}
}
