package killtest

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/loopfs"
	"ringlog/test/kit/ringlogtest"
)

var (
	diskRateFlag   = flag.Int64("disk-rate", 30, "write limit of each disk in BenchmarkTwoDisks, in MB/s")
	diskTimeFlag   = flag.Duration("disk-time", 7*time.Second, "length of one measurement of BenchmarkTwoDisks, after a warm-up of a quarter of that")
	diskRoundsFlag = flag.Int("disk-rounds", 3, "rounds of BenchmarkTwoDisks")
)

// BenchmarkTwoDisks compares acks=all throughput on one and on two loop devices that are throttled to the same rate.
//
//	go test ./test/killtest -run '^$' -bench TwoDisks -benchtime 1x
func BenchmarkTwoDisks(b *testing.B) {
	var rates [2][]float64
	var ratios []float64
	for round := range *diskRoundsFlag {
		var rate [2]float64
		for turn := range 2 {
			i := (round + turn) % 2
			b.Run(fmt.Sprintf("round=%d/disks=%d", round+1, i+1), func(b *testing.B) {
				rate[i] = throttledRate(b, i+1)
				b.ReportMetric(rate[i], "MB/s")
			})
		}
		if rate[0] == 0 || rate[1] == 0 {
			return // skipped or failed
		}
		rates[0], rates[1], ratios = append(rates[0], rate[0]), append(rates[1], rate[1]), append(ratios, rate[1]/rate[0])
	}
	b.Run("all", func(b *testing.B) {
		b.Logf("one-MB/s: %.2f", rates[0])
		b.Logf("two-MB/s: %.2f", rates[1])
		b.Logf("two/one: %.2f", ratios)
	})
}

// throttledRate returns the MB/s that a new broker acknowledges to one producer, which spreads them over 12 partitions.
func throttledRate(b *testing.B, disks int) float64 {
	const valueBytes = 500_000
	limit := *diskRateFlag * 1e6
	var systems []*loopfs.FileSystem
	var paths []string
	for range disks {
		fs := loopfs.New(b, loopfs.Ext4, 1<<30+2*limit*int64(diskTimeFlag.Seconds()))
		systems, paths = append(systems, fs), append(paths, fs.Path)
	}
	broker := ringlogtest.Start(b, ringlogtest.Options{DataDirectory: strings.Join(paths, ","), Flags: []string{"--journal-bytes", "64MiB"}})
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Address), kgo.DefaultProduceTopic("bulk"), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.MaxBufferedBytes(int(2*limit))) // with much less in flight, the disks idle
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(b.Context(), 12, 1, nil, "bulk"); err != nil {
		b.Fatal(err)
	}
	for _, fs := range systems {
		fs.Throttle(broker.PID(), limit)
	}
	// The window runs from one acknowledgement to another, so that it cuts no request in two.
	var first, last, bytes atomic.Int64
	began, warmUp, value := time.Now(), *diskTimeFlag/4, make([]byte, valueBytes)
	for time.Since(began) < warmUp+*diskTimeFlag && !b.Failed() {
		client.Produce(context.Background(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			switch at := time.Since(began); {
			case err != nil:
				b.Error(err)
			case at < warmUp || at > warmUp+*diskTimeFlag:
			case first.CompareAndSwap(0, int64(at)) || at-time.Duration(first.Load()) < time.Millisecond:
			default:
				bytes.Add(valueBytes)
				last.Store(int64(at))
			}
		})
	}
	if err := client.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	return float64(bytes.Load()) / 1e6 / time.Duration(last.Load()-first.Load()).Seconds()
}
