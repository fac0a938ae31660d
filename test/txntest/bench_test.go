package txntest

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/test/kit/ringlogtest"
)

var (
	duration = flag.Duration("duration", 2*time.Second, "length of each measurement")
	kafka    = flag.String("kafka", "", "address of a running Kafka broker to compare with")
	idleIDs  = flag.Int("ids", 100_000, "number of idle transactional ids")
)

// load produces records of 1 KiB to four partitions and flushes or commits at an interval; 0 is after every record.
type load struct {
	name, address string
	transactional bool
	producers     int
	interval      time.Duration
}

func (l load) recordsPerSecond(b *testing.B) float64 {
	ctx, topic := b.Context(), fmt.Sprint("bench-", time.Now().UnixNano())
	admin := kadm.NewClient(connect(b, l.address))
	_, err := admin.CreateTopic(ctx, 4, -1, nil, topic)
	check(b, err)
	defer admin.DeleteTopic(ctx, topic)
	producers := make([]*kgo.Client, l.producers)
	for i := range producers {
		options := []kgo.Opt{kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression())}
		if l.transactional {
			options = append(options, kgo.TransactionalID(fmt.Sprint(topic, "-", i)))
		}
		producers[i] = connect(b, l.address, options...)
		defer producers[i].Close()
		l.cycle(b, producers[i])
	}
	var records atomic.Int64
	var running sync.WaitGroup
	began := time.Now()
	for _, p := range producers {
		running.Go(func() {
			for time.Since(began) < *duration && !b.Failed() {
				records.Add(l.cycle(b, p))
			}
		})
	}
	running.Wait()
	return float64(records.Load()) / time.Since(began).Seconds()
}

func (l load) cycle(b *testing.B, p *kgo.Client) (records int64) {
	ctx, value := b.Context(), make([]byte, 1024)
	report := func(_ *kgo.Record, err error) {
		if err != nil && !b.Failed() {
			b.Error(err)
		}
	}
	if l.transactional {
		report(nil, p.BeginTransaction())
	}
	for began := time.Now(); records == 0 || time.Since(began) < l.interval; records++ {
		p.Produce(ctx, &kgo.Record{Value: value}, report)
	}
	report(nil, p.Flush(ctx))
	if l.transactional {
		report(nil, p.EndTransaction(ctx, kgo.TryCommit))
	}
	return records
}

// compare interleaves loads and reports the median and range of each.
func compare(b *testing.B, loads ...load) {
	rates := make([][]float64, len(loads))
	for b.Loop() {
		for i, l := range loads {
			rates[i] = append(rates[i], l.recordsPerSecond(b))
		}
	}
	for i, r := range rates {
		slices.Sort(r)
		b.ReportMetric(r[len(r)/2], loads[i].name+"-records/s")
		b.Logf("%s-records/s: %.0f", loads[i].name, r)
	}
}

func BenchmarkCommitEvery100ms(b *testing.B) {
	address := ringlogtest.Start(b, ringlogtest.Options{}).Address
	compare(b, load{"transactional", address, true, 1, 100 * time.Millisecond}, load{"idempotent", address, false, 1, *duration})
}

func BenchmarkSmallTransactions(b *testing.B) {
	address := ringlogtest.Start(b, ringlogtest.Options{}).Address
	loads := []load{{"ringlog-1", address, true, 1, 0}, {"ringlog-16", address, true, 16, 0}}
	if *kafka != "" {
		loads = append(loads, load{"kafka-1", *kafka, true, 1, 0}, load{"kafka-16", *kafka, true, 16, 0})
	}
	compare(b, loads...)
}

func BenchmarkIdleIDs(b *testing.B) {
	broker := ringlogtest.Start(b, ringlogtest.Options{})
	_, _, err := connect(b, broker.Address, kgo.TransactionalID("first")).ProducerID(b.Context())
	check(b, err)
	before := broker.Metric("process_resident_memory_bytes")
	var next atomic.Int64
	var running sync.WaitGroup
	for range 64 {
		coordinator := connect(b, broker.Address).SeedBrokers()[0]
		running.Go(func() {
			for n := next.Add(1); n <= int64(*idleIDs) && !b.Failed(); n = next.Add(1) {
				request := kmsg.InitProducerIDRequest{TransactionalID: new(fmt.Sprintf("application-%036d", n)), TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
				if response, err := request.RequestWith(b.Context(), coordinator); err != nil || response.ErrorCode != 0 {
					b.Error(response, err)
				}
			}
		})
	}
	running.Wait()
	b.ReportMetric((broker.Metric("process_resident_memory_bytes")-before)/1e6, "added-RSS-MB")
}
