package main

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"ringlog/internal/base/fsinfo"
	"ringlog/perf/lab"
	"ringlog/test/kit/ringlogtest"
)

const needsSharedMemory = "the test runs where /dev/shm is a writable tmpfs"

// perfOutput runs a perf command against the brokers, and rejects output that contains unwanted.
func perfOutput(t *testing.T, brokers, command string, want exitCode, unwanted ...string) string {
	t.Helper()
	s := script{variables: map[string]string{"RINGLOG_BROKERS": brokers}}
	output, complaint, code := s.execute(t, strings.NewReader(""), strings.Fields("perf "+command)...)
	if code != want {
		t.Fatalf("%s: exit code %d\n%s%s", command, code, output, complaint)
	}
	for _, text := range unwanted {
		if strings.Contains(output, text) {
			t.Errorf("%s says %q:\n%s", command, text, output)
		}
	}
	return output
}

func TestPerfNeverCallsTmpfsDurable(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("/dev/shm", "ringlog-perf-")
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if info, _ := fsinfo.Of(dir); err != nil || !info.Volatile {
		t.Skip(needsSharedMemory)
	}
	broker := ringlogtest.Start(t, ringlogtest.Options{DataDirectory: dir + "/broker"})
	for _, command := range []string{
		"run latency --rate 1k --partitions 1 --warm-up 0s --duration 50ms",
		"produce t --count 10",
		"consume t",
		"beside --idle 1 --rate 100 --duration 50ms --settle 0s",
		"device --duration 10ms --file-bytes 4194304 --data-dir " + dir + "/device",
		"commit --system files --partitions 1 --warm-up 10ms --duration 10ms --space-bytes 16777216 --data-dir " + dir + "/commit",
	} {
		requireAll(t, perfOutput(t, broker.Address, command, exitOK, "durable"), "tmpfs or ramfs")
	}
}

func TestPerfSaysWhatItSent(t *testing.T) {
	t.Parallel()
	brokers := ringlogtest.Start(t, ringlogtest.Options{}).Address
	requireAll(t, perfOutput(t, brokers, "produce t --count 20 --rate 1000 --codec lz4 --durability written", exitOK),
		"MB/s of compressed batches", "the uncompressed values were", "of 10 record(s) each", "before any fsync")
	perfOutput(t, brokers, "produce u --count 100", exitOK, "compress", "record(s) each", "before any fsync")
	requireAll(t, perfOutput(t, brokers, "run latency --rate 1k --warm-up 0s --duration 50ms --max-p99 1us", exitFailed), "(bound 0.001 ms)")
}

func TestPerfReportsALostBroker(t *testing.T) {
	t.Parallel()
	cluster := ringlogtest.StartCluster(t, 3)
	brokers := cluster.Brokers()[:2]
	const run = "run replicated-latency --rate 100 --warm-up 0s --duration 50ms"
	w, err := lab.Load("replicated-latency", "protocol=kafka", "rate=100", "warm_up=0s", "duration=50ms")
	if err != nil {
		t.Fatal(err)
	}
	stopBroker := func(context.Context, time.Duration) error { return cluster.Nodes[2].Stop() }
	during, err := lab.Run(t.Context(), w, lab.Target{Brokers: brokers, Observe: stopBroker}, func(string) {})
	if err != nil || !lab.HasKind(during.Conditions, lab.UnderReplicated) {
		t.Errorf("%+v, %v", during.Conditions, err)
	}
	for _, command := range []string{run, "produce t --count 10 --replication-factor 3", "consume t"} {
		requireAll(t, perfOutput(t, brokers[0], command, exitOK, "SUSTAINED:", "replicas 3", ", 3 replicas"), "(DEGRADED", "2 of 3 replicas in sync")
	}
	requireAll(t, perfOutput(t, brokers[0], "produce unreplicated --count 10 --replication-factor 1", exitOK), "(DEGRADED", "1 registered broker(s) were down")
}

func TestPerfGivesNoLatencyForRejections(t *testing.T) {
	t.Parallel()
	s := newEndingScene(t)
	s.must("topic create t --set flush.messages=1 --set max.message.bytes=500")
	for _, flags := range []string{"", " --protocol native"} {
		output, _ := s.run(t.Context(), "perf produce t --count 10"+flags, "", func() {})
		if requireAll(t, output, "(INCOMPLETE"); strings.Contains(output, "p50") {
			t.Error(output)
		}
	}
}
