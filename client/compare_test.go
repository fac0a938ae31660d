package client_test

import (
	"flag"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

var (
	rounds = flag.Int("rounds", 5, "interleaved rounds of a benchmark")
	length = flag.Duration("length", 2*time.Second, "duration of one client's run in a round")
)

// pipe is a producer and a consumer on separate connections. receive returns a number of records.
type pipe struct {
	send    func()
	receive func() int
	close   func()
}

var payload = make([]byte, 100)

func nativePipe(f *fixture) pipe {
	p, c := f.producer(client.ProducerConfig{}), f.consumer(client.ConsumerConfig{})
	return pipe{
		send: func() { f.check(p.ProduceAsync(f.ctx, client.Record{Topic: f.topic, Value: payload}, nil)) },
		receive: func() int {
			records, err := c.Poll(f.ctx)
			f.check(err)
			return len(records)
		},
		close: func() { f.check(p.Close(f.ctx)); f.check(c.Close(f.ctx)) },
	}
}

// franzPipe matches the native defaults: idempotent, acks=all, no compression, about 32 MiB buffered.
func franzPipe(f *fixture, linger time.Duration) pipe {
	p := f.franz(kgo.ProducerLinger(linger), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(250_000))
	c := f.franz(kgo.ConsumeTopics(f.topic))
	return pipe{
		send: func() { p.Produce(f.ctx, &kgo.Record{Value: payload}, nil) },
		receive: func() int {
			fetches := c.PollFetches(f.ctx)
			f.check(fetches.Err())
			return fetches.NumRecords()
		},
		close: func() { f.check(p.Flush(f.ctx)); p.Close(); c.Close() },
	}
}

func (p pipe) roundTrip() {
	for p.send(); p.receive() == 0; {
	}
}

// latency sends one record at a time and waits until the consumer has it.
func latency(p pipe, _ *ringlogtest.Broker, length time.Duration) map[string]float64 {
	var micros []float64
	for start := time.Now(); time.Since(start) < length; {
		sent := time.Now()
		p.roundTrip()
		micros = append(micros, float64(time.Since(sent))/1e3)
	}
	slices.Sort(micros)
	return map[string]float64{"p50-µs": micros[len(micros)/2], "p99-µs": micros[len(micros)*99/100]}
}

// cpuSeconds is the CPU time of this process and the broker so far.
func cpuSeconds(broker *ringlogtest.Broker) float64 {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return float64(usage.Utime.Nano()+usage.Stime.Nano())/1e9 + broker.Metric("process_cpu_seconds_total")
}

// throughput produces at full speed, never more than 250,000 records ahead of the consumer.
func throughput(p pipe, broker *ringlogtest.Broker, length time.Duration) map[string]float64 {
	const chunk = 1000
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	chunks, cpuBefore, start := make(chan struct{}, 250), cpuSeconds(broker), time.Now()
	go func() {
		defer close(chunks)
		for time.Since(start) < length {
			chunks <- struct{}{}
			for range chunk {
				p.send()
			}
		}
	}()
	sent, received := 0, 0
	for range chunks {
		for sent += chunk; received < sent; {
			received += p.receive()
		}
	}
	rate, cpu := float64(received)/time.Since(start).Seconds(), cpuSeconds(broker)-cpuBefore
	runtime.ReadMemStats(&after)
	return map[string]float64{
		"Mrec/s":     rate / 1e6,
		"Mrec/CPU-s": float64(received) / 1e6 / cpu,
		"allocs/rec": float64(after.Mallocs-before.Mallocs) / float64(received),
	}
}

// BenchmarkCompare runs the native client and franz-go alternately against one broker process.
// Use -benchtime 1x; -rounds and -length set the duration.
func BenchmarkCompare(b *testing.B) {
	broker, address := ringlogtest.StartNative(b, ringlogtest.Options{Flags: []string{"--memory", "1GiB", "--journal-bytes", "64MiB"}})
	for _, scenario := range []struct {
		name, flushMessages string
		linger              time.Duration
		measure             func(pipe, *ringlogtest.Broker, time.Duration) map[string]float64
	}{
		{"latency-relaxed", "1000000000", 0, latency},
		{"latency-durable", "1", 0, latency},
		{"throughput-durable", "1", 10 * time.Millisecond, throughput},
	} {
		b.Run(scenario.name, func(b *testing.B) {
			topic := client.TopicConfig{Partitions: 1, Configs: map[string]string{"flush.messages": scenario.flushMessages}}
			open := []func(*fixture) pipe{nativePipe, func(f *fixture) pipe { return franzPipe(f, scenario.linger) }}
			samples := []map[string][]float64{{}, {}}
			for run := range 2 * *rounds {
				side := (run + run/2) % 2 // ABBA
				f := newFixture(b, broker.Address, client.Config{Brokers: []string{address}}, topic)
				p := open[side](f)
				runtime.GC()
				p.roundTrip()
				scenario.measure(p, broker, *length/4) // warm-up
				for unit, value := range scenario.measure(p, broker, *length) {
					samples[side][unit] = append(samples[side][unit], value)
				}
				p.close()
				f.Close()
				_, err := kadm.NewClient(f.franz()).DeleteTopic(f.ctx, f.topic)
				f.check(err)
			}
			report(b, samples[0], samples[1])
		})
	}
}

func report(b *testing.B, native, franz map[string][]float64) {
	for unit, n := range native {
		f, median := franz[unit], len(n)/2
		slices.Sort(n)
		slices.Sort(f)
		b.Logf("native-%s: %g", unit, n)
		b.Logf("franz-go-%s: %g", unit, f)
		b.ReportMetric(n[median]/f[median], unit+"-ratio")
	}
	b.ReportMetric(0, "ns/op")
}
