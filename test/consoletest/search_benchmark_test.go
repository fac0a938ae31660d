package consoletest

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/base/pacing"
)

var searchedMegabytes = flag.Int("searched-mb", 400, "MB of JSON in the search benchmarks; the default exceeds the broker's memory")

// Each query matches one record.
var benchmarkQueries = [][2]string{{"text", "q=Customer-1234%40"}, {"expression", "filter=" + url.QueryEscape(`value.state == "paid" && value.customer.id == 1234`)}}

// startSearched fills the topic orders with uncompressed JSON records of about 500 bytes.
func startSearched(b *testing.B) *single {
	s := startStandalone(b, "memory=256MiB", "journal-bytes=128MiB")
	_, err := s.admin.CreateTopic(b.Context(), 8, 1, nil, "orders")
	must(b, err)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Address), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(64<<10))
	must(b, err)
	defer client.Close()
	items := strings.Repeat(`,{"sku":"SKU-20417","name":"Cable, 2 m","quantity":3,"price":12.5}`, 5)[1:]
	for id, left := 0, *searchedMegabytes*1e6; left > 0; {
		var records []*kgo.Record
		for ; len(records) < 10_000 && left > 0; id++ {
			value := fmt.Appendf(nil, `{"order":%d,"items":[%s],"state":"paid","customer":{"id":%[1]d,"email":"customer-%[1]d@example.org","street":"M\u00fchlweg 4","city":"Köln"},"total":187.5}`, id, items)
			records, left = append(records, &kgo.Record{Topic: "orders", Key: fmt.Append(nil, "order-", id), Value: value}), left-len(value)
		}
		must(b, client.ProduceSync(b.Context(), records...).FirstErr())
	}
	return s
}

// searchOrders follows the cursor until the search or ctx ends. It returns the bytes that were read.
func (s *single) searchOrders(ctx context.Context, query string) (read int) {
	for cursor, found := "", 0; ctx.Err() == nil; {
		var page struct {
			Data struct {
				recordPage
				Bytes      int `json:"scanned_bytes"`
				Unexamined int
			}
		}
		text, err := body(http.Get("http://" + s.AdminAddress + "/v1/console/records?topic=orders&" + query + "&cursor=" + cursor))
		if err == nil {
			err = json.Unmarshal(text, &page)
		}
		cursor, found, read = page.Data.Cursor, found+len(page.Data.Records), read+page.Data.Bytes
		if err != nil || len(page.Data.Errors)+page.Data.Unexamined > 0 || cursor == "" && found != 1 {
			s.t.Errorf("%s found %d records: %v, %.500s", query, found, err, text)
			break
		}
		if cursor == "" {
			break
		}
	}
	return read
}

// BenchmarkSearch searches a whole topic, newest first. Rates count each value once, however often it is read.
func BenchmarkSearch(b *testing.B) {
	const cpu, resident, reserved = "process_cpu_seconds_total", "process_resident_memory_bytes", "ringlog_kafka_request_memory_in_use_bytes"
	s, megabytes := startSearched(b), float64(*searchedMegabytes)
	b.Logf("before-resident-MB: %.0f", s.Metric(resident)/1e6)
	for _, query := range benchmarkQueries {
		var rates, cpuRates []float64
		var peakResident, peakReserved float64
		for range *rounds {
			began, used := time.Now(), s.Metric(cpu)
			running, stop := context.WithCancel(b.Context())
			go func() { s.searchOrders(running, query[1]); stop() }()
			for pacing.Sleep(running, 200*time.Millisecond) == nil {
				peakResident, peakReserved = max(peakResident, s.Metric(resident)), max(peakReserved, s.Metric(reserved))
			}
			rates, cpuRates = append(rates, megabytes/time.Since(began).Seconds()), append(cpuRates, megabytes/(s.Metric(cpu)-used))
		}
		b.Logf("%s-MB/s: %.0f", query[0], rates)
		b.Logf("%s-MB/CPU-s: %.0f", query[0], cpuRates)
		b.Logf("%s-peak-resident-MB: %.0f", query[0], peakResident/1e6)
		b.Logf("%s-peak-request-MB: %.0f", query[0], peakReserved/1e6)
	}
}

// BenchmarkSearchLatency divides the p99 of an open-loop producer during a continuous search, and with five tabs of which
// one tails its topic with a search, by its p99 alone in the same round.
func BenchmarkSearchLatency(b *testing.B) {
	s, length := startSearched(b), *load/2
	names := [...]string{"text", "expression", "tabs", "alone"}
	const tabs, alone = 2, 3
	var latencies, searchRates [len(names)][]float64
	run := func(kind int) (p99, searchRate float64) {
		ctx, stop := context.WithCancel(b.Context())
		defer stop()
		var others sync.WaitGroup
		read, began := 0, time.Now()
		others.Go(func() {
			for kind < tabs && ctx.Err() == nil && !b.Failed() {
				read += s.searchOrders(ctx, benchmarkQueries[kind][1])
			}
		})
		for i, page := range []string{"records?topic=load&tail=true&q=refunded", "overview", "topics", "groups", "latency"} {
			if kind == tabs {
				others.Go(func() { poll(ctx, b, s.ui(page), time.Duration(1+4*min(i, 1))*time.Second) })
			}
		}
		_, p99 = produceLoad(b, s.Broker, "load", "--partitions", "8", "--rate", "20000", "--record-bytes", "500", "--duration", length.String())
		stop()
		others.Wait()
		return p99, float64(read) / 1e6 / time.Since(began).Seconds()
	}
	run(alone) // creates the topic
	for step := range len(names) * *rounds {
		kind := (step + step/len(names)) % len(names) // no case always goes first
		p99, rate := run(kind)
		latencies[kind], searchRates[kind] = append(latencies[kind], p99), append(searchRates[kind], rate)
	}
	b.Logf("alone-p99-ms: %.2f", latencies[alone])
	for kind, name := range names[:alone] {
		for round, p99 := range latencies[alone] {
			latencies[kind][round] /= p99
		}
		if b.Logf("%s-p99-ratio: %.2f", name, latencies[kind]); kind < tabs {
			b.Logf("%s-MB/s: %.0f", name, searchRates[kind])
		}
	}
}
