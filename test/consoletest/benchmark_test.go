package consoletest

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
)

var (
	partitions = flag.Int("partitions", 10_000, "partitions in BenchmarkPages: a tenth in one topic, the rest in topics of three")
	groups     = flag.Int("groups", 10_000, "groups in BenchmarkPages")
	rounds     = flag.Int("rounds", 5, "measurements of each case in the benchmarks")
	load       = flag.Duration("load", 6*time.Second, "length of each run in BenchmarkOverhead")
)

func summary(values []float64) string {
	slices.Sort(values)
	return fmt.Sprintf("%.1f (%.1f to %.1f)", values[len(values)/2], values[0], values[len(values)-1])
}

// BenchmarkPages times each page on three nodes. Every request comes over a second after the last one that shares its
// data, so the brokers' caches do not help, except that of the lag, which lasts three seconds and is cold for "groups".
func BenchmarkPages(b *testing.B) {
	s, ctx := startSite(b), b.Context()
	wide := max(*partitions/10, 1)
	names := make([]string, (*partitions-wide)/3)
	var records []*kgo.Record
	for i := range names {
		names[i] = fmt.Sprint("topic-", i)
		records = append(records, &kgo.Record{Topic: names[i], Value: []byte("value")})
	}
	for i := range int32(wide) {
		records = append(records, &kgo.Record{Topic: "wide", Partition: i, Key: []byte("key"), Value: []byte("value")})
	}
	_, err := s.admin.CreateTopic(ctx, int32(wide), 1, nil, "wide")
	must(b, err)
	for some := range slices.Chunk(names, 1000) {
		created, err := s.admin.CreateTopics(ctx, 3, 1, nil, some...)
		must(b, err)
		must(b, created.Error())
	}
	s.produce(records...)
	s.commit("wide", "wide", make([]int64, wide)...)
	var committers sync.WaitGroup
	for first := range 32 {
		committers.Go(func() {
			for i := 1 + first; i < *groups; i += 32 {
				s.commit(fmt.Sprint("group-", i), names[i%len(names)], 0, 0, 0)
			}
		})
	}
	committers.Wait()
	s.await("the samples of all groups", func() error {
		var list struct{ Groups []struct{ Lag *int64 } }
		if err := s.get(0, "groups?sort=lag&limit=1", &list); err != nil || len(list.Groups) == 0 || list.Groups[0].Lag == nil {
			_ = pacing.Sleep(ctx, time.Second)
			return fmt.Errorf("a group is not sampled: %v", err)
		}
		return nil
	})
	// The pages of one batch share no cached data, apart from the list of brokers and the lag.
	batches := [][]string{{"groups", "topics", "records?topic=wide", "latency", "transactions", "users", "create-topic"}, {"overview", "group?group=wide", "hot-keys?topic=wide"},
		{"topic?topic=wide", "reset-offsets?group=wide&to=start"}, {"planner", "record?topic=wide&offset=0"}}
	took := map[string][]float64{}
	for range *rounds {
		for _, batch := range batches {
			must(b, pacing.Sleep(ctx, 3100*time.Millisecond))
			for _, page := range batch {
				began := time.Now()
				text, err := body(http.Get(s.ui(page)))
				if took[page] = append(took[page], time.Since(began).Seconds()*1000); err != nil || bytes.Contains(text, []byte("is not included")) {
					b.Fatalf("%s is incomplete: %v", page, err)
				}
			}
		}
	}
	slowest := make([]float64, *rounds)
	for _, times := range took {
		for round, ms := range times {
			slowest[round] = max(slowest[round], ms)
		}
	}
	b.Logf("slowest-ms: %.1f", slowest)
	fmt.Printf("%d partitions, %d groups; milliseconds until the page has arrived, median (range) of %d\n", wide+3*len(names), *groups, *rounds)
	for _, page := range slices.Concat(batches...) {
		fmt.Printf("%-36s %s\n", page, summary(took[page]))
	}
}

var tailCursor = regexp.MustCompile(`data-tail="([^"]*)"`)

// poll requests a page as an open tab does, until ctx ends. It leaves out the browser, which would compete for the CPU.
func poll(ctx context.Context, b *testing.B, address string, pause time.Duration) {
	for since := ""; ; {
		response, err := http.Get(address + since)
		text, err := body(response, err)
		if err != nil {
			b.Error(err)
			return
		}
		factor, _ := strconv.Atoi(response.Header.Get("Ringlog-Refresh-Factor")) // absent in older releases
		if cursor := tailCursor.FindSubmatch(text); cursor != nil {
			since = "&since=" + string(cursor[1])
		}
		if pacing.Sleep(ctx, pause*time.Duration(max(factor, 1))) != nil {
			return
		}
	}
}

// BenchmarkOverhead alternates bulk produce runs with and without five tabs and a live tail, on one broker.
func BenchmarkOverhead(b *testing.B) {
	broker := ringlogtest.Start(b, ringlogtest.Options{Flags: []string{"--memory", "1GiB", "--journal-bytes", "128MiB",
		"--set", "log.retention.bytes=134217728", "--set", "log.segment.bytes=67108864", "--set", "log.retention.check.interval.ms=500", "--set", "log.segment.delete.delay.ms=0"}})
	run := func(tabs ...string) (megabytes, p99 float64) {
		ctx, stop := context.WithCancel(b.Context())
		var open sync.WaitGroup
		defer open.Wait()
		defer stop()
		for _, page := range tabs {
			pause := 5 * time.Second
			if strings.Contains(page, "tail") {
				pause = time.Second
			}
			open.Go(func() {
				if pacing.Sleep(ctx, *load/20) == nil { // once the load runs
					poll(ctx, b, "http://"+broker.AdminAddress+"/ui/"+page, pause)
				}
			})
		}
		return produceLoad(b, broker, "bulk", "--partitions", "8", "--duration", load.String())
	}
	run() // creates the topic and fills it to its retention
	cases := [2][]string{nil, {"overview", "topics", "topic?topic=bulk", "groups", "latency", "records?topic=bulk&tail=true"}}
	var rates, latencies [2][]float64
	for round := range 2 * *rounds {
		i := (round + round/2) % 2 // neither case always goes first
		rate, p99 := run(cases[i]...)
		rates[i], latencies[i] = append(rates[i], rate), append(latencies[i], p99)
	}
	for i, name := range []string{"closed", "open"} {
		b.Logf("%s-MB/s: %.1f", name, rates[i])
		b.Logf("%s-p99-ms: %.2f", name, latencies[i])
	}
}

// produceLoad runs perf produce, and returns MB/s and the p99 in milliseconds.
func produceLoad(b *testing.B, broker *ringlogtest.Broker, arguments ...string) (megabytes, p99 float64) {
	output, err := exec.Command(ringlogtest.Binary(b), append([]string{"perf", "produce", "--brokers", broker.Address, "--metrics", "off", "--json"}, arguments...)...).Output()
	must(b, err)
	var report struct {
		Rate    float64               `json:"mb_per_s"`
		Latency struct{ P99 float64 } `json:"ack_latency_us"`
	}
	if must(b, json.Unmarshal(output, &report)); report.Rate == 0 || report.Latency.P99 == 0 {
		b.Fatalf("unexpected report: %s", output)
	}
	return report.Rate, report.Latency.P99 / 1000
}
