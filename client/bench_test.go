package client_test

import (
	"strconv"
	"sync"
	"testing"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

// workload is a way to call ProduceAsync with values of 100 bytes.
type workload struct {
	name       string
	keyed      bool
	headers    []client.Header
	done       func(client.Result, error)
	goroutines int
}

var workloads = []workload{
	{name: "plain", goroutines: 1},
	{name: "keys", keyed: true, goroutines: 1},
	{name: "headers", keyed: true, headers: []client.Header{{Key: []byte("traceparent"), Value: payload[:55]}}, goroutines: 1},
	{name: "callbacks", keyed: true, done: func(client.Result, error) {}, goroutines: 1},
	{name: "goroutines", keyed: true, goroutines: 8},
}

// produce stores at least count records.
func (w workload) produce(f *fixture, count int) {
	p := f.producer(client.ProducerConfig{})
	var running sync.WaitGroup
	for range w.goroutines {
		running.Go(func() {
			r := client.Record{Topic: f.topic, Value: payload, Headers: w.headers}
			for i := range count/w.goroutines + 1 {
				if w.keyed {
					r.Key = strconv.AppendInt(r.Key[:0], int64(i), 16)
				}
				if err := p.ProduceAsync(f.ctx, r, w.done); err != nil {
					f.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	f.check(p.Close(f.ctx))
}

// runWorkloads gives each run a new topic of 12 partitions.
func runWorkloads(b *testing.B, run func(*testing.B, *fixture, workload)) {
	_, address := ringlogtest.StartNative(b, ringlogtest.Options{Flags: []string{"--memory", "1GiB", "--journal-bytes", "64MiB"}})
	for _, w := range workloads {
		b.Run(w.name, func(b *testing.B) {
			f := newFixture(b, "", client.Config{Brokers: []string{address}}, client.TopicConfig{Partitions: 12})
			b.ReportAllocs()
			b.ResetTimer()
			run(b, f, w)
		})
	}
}

func BenchmarkProduceAsync(b *testing.B) {
	runWorkloads(b, func(b *testing.B, f *fixture, w workload) { w.produce(f, b.N) })
}

func BenchmarkPoll(b *testing.B) {
	runWorkloads(b, func(b *testing.B, f *fixture, w workload) {
		w.produce(f, b.N)
		c := f.consumer(client.ConsumerConfig{})
		b.ResetTimer()
		for n := 0; n < b.N; {
			records, err := c.Poll(f.ctx)
			f.check(err)
			n += len(records)
		}
	})
}
