package devcluster_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ringlog/internal/testkit/ringlogtest"
)

var (
	duration = flag.Duration("duration", 3*time.Second, "length of each measurement")
	baseline = flag.String("baseline", "", "another ringlog binary, for BenchmarkSingleBroker")
)

const noBaseline = "name the binary to compare with: -args -baseline=/path/to/ringlog"

func TestMain(m *testing.M) { ringlogtest.Main(m) }

// samples holds one value per round for each figure.
type samples map[string][]float64

func (s samples) add(unit string, value float64) { s[unit] = append(s[unit], value) }

// report gives the medians as the result and logs every value.
func (s samples) report(b *testing.B) {
	b.ReportMetric(0, "ns/op")
	for unit, values := range s {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
		b.Logf("%s: %.3f", unit, values)
	}
}

func output(b *testing.B, program, arguments string) []byte {
	command := exec.CommandContext(b.Context(), program, strings.Fields(arguments)...)
	var stderr strings.Builder
	command.Stderr = &stderr
	text, err := command.Output()
	if err != nil {
		b.Fatalf("%s: %v\n%s%s", arguments, err, text, &stderr)
	}
	return text
}

type result struct {
	MBPerSecond float64                    `json:"mb_per_s"`
	Micros      struct{ P50, P99 float64 } `json:"ack_latency_us"`
	Errors      map[string]int
}

// produce sends durable 64 KiB batches with acks=all to a new topic. Rate is in 1 KiB records a second; 0 is unlimited.
func produce(b *testing.B, broker string, replicas, rate int) (r result) {
	binary, topic := ringlogtest.Binary(b), fmt.Sprintf("bench-%d --brokers %s", time.Now().UnixNano(), broker)
	output(b, binary, fmt.Sprintf("topic create %s -p 6 --replication-factor %d", topic, replicas))
	load := fmt.Sprintf("perf produce %s --partitions 6 --connections 6 --metrics off --json --rate %d --duration ", topic, rate)
	<-time.After(time.Second) // the last topic's deletion and this one's creation use the disk
	if err := json.Unmarshal(output(b, binary, load+duration.String()), &r); err != nil || len(r.Errors) > 0 {
		b.Fatal(err, r.Errors)
	}
	output(b, binary, "topic delete "+topic)
	return r
}

// BenchmarkReplication interleaves one and three replicas on the same three brokers.
func BenchmarkReplication(b *testing.B) {
	cluster, s := ringlogtest.StartCluster(b, 3, "memory=1GiB", "ringlog.journal.bytes=64MiB"), samples{}
	<-time.After(*duration)
	for _, node := range cluster.Nodes {
		kib, err := strconv.ParseFloat(strings.TrimSpace(string(output(b, "ps", fmt.Sprint("-o rss= -p ", node.PID)))), 64)
		if err != nil {
			b.Fatal(err)
		}
		s.add("idle-MB", kib*1024/1e6)
	}
	broker := cluster.Nodes[0].Kafka
	for b.Loop() {
		paced, one, three := produce(b, broker, 3, 20_000_000/1024), produce(b, broker, 1, 0), produce(b, broker, 3, 0)
		s.add("rf1-MB/s", one.MBPerSecond)
		s.add("rf3-MB/s", three.MBPerSecond)
		s.add("rf3/rf1", three.MBPerSecond/one.MBPerSecond)
		s.add("p50-ms@20MB/s", paced.Micros.P50/1000)
		s.add("p99-ms@20MB/s", paced.Micros.P99/1000)
	}
	s.report(b)
}

// BenchmarkSingleBroker compares this tree with another binary, alternating which goes first.
func BenchmarkSingleBroker(b *testing.B) {
	if *baseline == "" {
		b.Skip(noBaseline)
	}
	s, binaries := samples{}, []string{*baseline, ringlogtest.Binary(b)}
	for round := 0; b.Loop(); round++ {
		var rates [2]float64
		for _, i := range []int{round % 2, 1 - round%2} {
			broker := ringlogtest.Start(b, ringlogtest.Options{Binary: binaries[i], Flags: []string{"--memory", "1GiB", "--journal-bytes", "64MiB"}})
			rates[i] = produce(b, broker.Address, 1, 0).MBPerSecond
			broker.Stop()
		}
		s.add("baseline-MB/s", rates[0])
		s.add("MB/s", rates[1])
		s.add("ratio", rates[1]/rates[0])
	}
	s.report(b)
}
