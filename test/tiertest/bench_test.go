package tiertest

import (
	"bytes"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/broker/tier"
	"ringlog/client"
	"ringlog/internal/base/pacing"
)

var (
	rounds  = flag.Int("rounds", 5, "interleaved rounds of each benchmark")
	length  = flag.Duration("length", 3*time.Second, "duration of one measurement")
	dataMiB = flag.Int("mib", 512, "data that a scan reads, and the largest segment; keep it above the 64 MiB cache")
)

// benchSite is a broker that reaches the store without the proxy. Its journal has the default size.
func benchSite(b *testing.B, segmentMiB int) *site {
	store := startS3(b)
	store.proxy, store.flags = store.config.Endpoint, []string{"--journal-bytes", "32MiB"}
	s := startSite(b, store, 1, append(tiered, fmt.Sprint("segment.bytes=", segmentMiB<<20))...)
	s.ctx = b.Context() // the rounds can outlast the timeout of a test
	return s
}

// fill uploads about dataMiB.
func (s *site) fill() tier.Status {
	for range *dataMiB + 1 {
		s.produce(105)
	}
	return s.awaitStatus("the upload", func(p tier.Status) bool { return p.LocalStart > int64(*dataMiB)*103 })
}

func reportSpread(b *testing.B, unit string, values []float64) {
	slices.Sort(values)
	b.ReportMetric(values[len(values)/2], unit)
	b.Logf("%s: %.2f", unit, values)
}

// download returns the seconds that it takes to GET the topic's objects in sequence and discard them.
func (s *site) download() float64 {
	objects, buffer, began := s.list(), make([]byte, 1<<20), time.Now()
	for _, object := range objects {
		body, _, _, err := s.store.core.GetObject(s.ctx, bucket, "some/prefix/"+object.Key, minio.GetObjectOptions{})
		check(s, err)
		_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, buffer)
		check(s, err)
		body.Close()
	}
	return time.Since(began).Seconds()
}

// scan returns the seconds that a new consumer takes to reach offset end.
func (s *site) scan(end int64, options ...kgo.Opt) float64 {
	began := time.Now()
	consumer := s.client(append(options, kgo.ConsumeTopics(topic))...)
	defer consumer.Close()
	for count := 0; int64(count) < end; {
		fetches := consumer.PollFetches(s.ctx)
		check(s, fetches.Err())
		count += fetches.NumRecords()
	}
	return time.Since(began).Seconds()
}

func (s *site) scanNative(end int64) float64 {
	began := time.Now()
	c, err := client.Dial(s.ctx, client.Config{Brokers: []string{s.native}})
	check(s, err)
	defer c.Close()
	consumer, err := c.NewConsumer(s.ctx, client.ConsumerConfig{Topics: []string{topic}})
	check(s, err)
	defer consumer.Close(s.ctx)
	for count := 0; int64(count) < end; {
		records, err := consumer.Poll(s.ctx)
		check(s, err)
		count += len(records)
	}
	return time.Since(began).Seconds()
}

// BenchmarkRemoteScan compares one consumer with sequential downloads of the same objects.
func BenchmarkRemoteScan(b *testing.B) {
	s := benchSite(b, *dataMiB/4)
	p := s.fill()
	scans := map[string]func() float64{
		"franz-go":      func() float64 { return s.scan(p.RemoteEnd) },
		"franz-go-8MiB": func() float64 { return s.scan(p.RemoteEnd, kgo.FetchMaxPartitionBytes(8<<20)) },
		"native":        func() float64 { return s.scanNative(p.RemoteEnd) },
	}
	ratios, speeds := map[string][]float64{}, map[string][]float64{}
	for range *rounds {
		download := meanSeconds(s.download)
		for name, pass := range scans {
			scan := meanSeconds(pass)
			ratios[name], speeds[name] = append(ratios[name], download/scan), append(speeds[name], float64(p.RemoteBytes)/1e6/scan)
		}
	}
	for name := range scans {
		reportSpread(b, name+"-MB/s", speeds[name])
		reportSpread(b, name+"/download", ratios[name])
	}
}

// meanSeconds repeats pass for the length of a measurement.
func meanSeconds(pass func() float64) float64 {
	total, count := pass(), 1.0
	for ; total < length.Seconds(); count++ {
		total += pass()
	}
	return total / count
}

const producePause = 500 * time.Microsecond

// produceP99 produces 20 MB/s in an open loop and returns the 99th percentile in milliseconds.
func (s *site) produceP99(name string) float64 {
	latencies, payload, began := make([]time.Duration, *length/producePause), []byte(value(0)), time.Now()
	for i := range latencies {
		due := began.Add(time.Duration(i) * producePause)
		check(s, pacing.Sleep(s.ctx, time.Until(due)))
		s.producer.Produce(s.ctx, &kgo.Record{Topic: name, Value: payload}, func(_ *kgo.Record, err error) {
			if latencies[i] = time.Since(due); err != nil {
				s.Error(err)
			}
		})
	}
	check(s, s.producer.Flush(s.ctx))
	slices.Sort(latencies)
	return latencies[len(latencies)*99/100].Seconds() * 1000
}

// produceP99BesideUploads is the control for the store's use of the machine: the broker serves a local topic,
// while this process uploads objects of a segment's size at the same rate.
func (s *site) produceP99BesideUploads() float64 {
	const records = 1670
	var uploads sync.WaitGroup
	defer uploads.Wait()
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	object := make([]byte, 0, 16<<20)
	for n := range int64(records) {
		object = append(binary.BigEndian.AppendUint64(object, uint64(n)), value(0)...)
	}
	uploads.Go(func() {
		for due := time.Now().Add(records * producePause / 2); pacing.Sleep(ctx, time.Until(due)) == nil; due = due.Add(records * producePause) {
			if err := s.store.Put(s.ctx, "control", bytes.NewReader(object)); err != nil {
				s.Error(err)
			}
		}
	})
	return s.produceP99("local")
}

// BenchmarkProduceDuringUpload compares a tiered topic with a local one.
func BenchmarkProduceDuringUpload(b *testing.B) {
	s := benchSite(b, 16)
	check(b, s.alter("local.retention.bytes=-2"))
	_, err := s.admin.CreateTopic(s.ctx, 1, 1, map[string]*string{"segment.bytes": new(fmt.Sprint(16 << 20))}, "local")
	check(b, err)
	check(b, s.producer.ProduceSync(s.ctx, &kgo.Record{}, &kgo.Record{Topic: "local"}).FirstErr())
	s.produceP99("local") // warms up the broker's memory
	var ratios, locals, controls []float64
	for range *rounds {
		local := s.produceP99("local")
		ratios, locals = append(ratios, s.produceP99(topic)/local), append(locals, local)
		s.awaitStatus("the upload", func(p tier.Status) bool { return p.BacklogBytes == 0 })
		controls = append(controls, s.produceP99BesideUploads()/local)
	}
	reportSpread(b, "local-p99-ms", locals)
	reportSpread(b, "tiered/local", ratios)
	reportSpread(b, "control/local", controls)
}

// BenchmarkMemory reports the broker's peak memory for the same data in small and large segments.
func BenchmarkMemory(b *testing.B) {
	for _, segmentMiB := range []int{*dataMiB / 16, *dataMiB} {
		b.Run(fmt.Sprint(segmentMiB, "MiB"), func(b *testing.B) {
			s := benchSite(b, segmentMiB)
			s.fill()
			s.expectAll(0)
			status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.single.PID()))
			check(b, err)
			var peakKiB float64
			_, line, _ := strings.Cut(string(status), "VmHWM:")
			_, err = fmt.Sscan(line, &peakKiB)
			check(b, err)
			b.ReportMetric(peakKiB/1024, "peak-MiB")
		})
	}
}
