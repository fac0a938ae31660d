package tiertest

import (
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/internal/devcluster"
	"ringlog/internal/tier"
)

var (
	rounds  = flag.Int("rounds", 5, "interleaved rounds of each benchmark")
	length  = flag.Duration("length", 3*time.Second, "duration of one latency measurement")
	dataMiB = flag.Int("mib", 512, "data that a scan reads, and the largest segment; keep it above the 64 MiB cache")
)

// benchSite is a broker that reaches the store without the proxy.
func benchSite(b *testing.B, segmentMiB int) *site {
	store := startS3(b)
	store.proxy = store.config.Endpoint
	return startSite(b, store, 1, append(tiered, fmt.Sprint("segment.bytes=", segmentMiB<<20))...)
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

// BenchmarkRemoteScan compares one consumer with sequential downloads of the same objects.
func BenchmarkRemoteScan(b *testing.B) {
	s := benchSite(b, *dataMiB/4)
	p := s.fill()
	var ratios, speeds []float64
	for range *rounds {
		objects, began := s.list(), time.Now()
		for _, object := range objects {
			body, _, _, err := s.store.core.GetObject(s.ctx, bucket, "some/prefix/"+object.Key, minio.GetObjectOptions{})
			check(b, err)
			_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, make([]byte, 1<<20))
			check(b, err)
			body.Close()
		}
		download := time.Since(began)
		consumer := s.client(kgo.ConsumeTopics(topic))
		for count := 0; int64(count) < p.RemoteEnd; {
			fetches := consumer.PollFetches(s.ctx)
			check(b, fetches.Err())
			count += fetches.NumRecords()
		}
		scan := (time.Since(began) - download).Seconds()
		consumer.Close()
		ratios, speeds = append(ratios, download.Seconds()/scan), append(speeds, float64(p.RemoteBytes)/1e6/scan)
	}
	reportSpread(b, "scan-MB/s", speeds)
	reportSpread(b, "scan/download", ratios)
}

// produceP99 produces 20 MB/s in an open loop and returns the 99th percentile in milliseconds.
func (s *site) produceP99(name string) float64 {
	const pause = 500 * time.Microsecond
	latencies, payload, began := make([]time.Duration, *length/pause), []byte(value(0)), time.Now()
	for i := range latencies {
		due := began.Add(time.Duration(i) * pause)
		check(s, devcluster.Sleep(s.ctx, time.Until(due)))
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

// BenchmarkProduceDuringUpload compares a tiered topic with a local one.
func BenchmarkProduceDuringUpload(b *testing.B) {
	s := benchSite(b, 16)
	check(b, s.alter("local.retention.bytes=-2"))
	_, err := s.admin.CreateTopic(s.ctx, 1, 1, map[string]*string{"segment.bytes": new(fmt.Sprint(16 << 20))}, "local")
	check(b, err)
	check(b, s.producer.ProduceSync(s.ctx, &kgo.Record{}, &kgo.Record{Topic: "local"}).FirstErr())
	var ratios, locals []float64
	for range *rounds {
		local := s.produceP99("local")
		ratios, locals = append(ratios, s.produceP99(topic)/local), append(locals, local)
		s.awaitStatus("the upload", func(p tier.Status) bool { return p.BacklogBytes == 0 })
	}
	reportSpread(b, "local-p99-ms", locals)
	reportSpread(b, "tiered/local", ratios)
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
