package securitytest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/clientauth"
	"ringlog/internal/ringlogtest"
	"ringlog/internal/tlsconn"
	"ringlog/meta"
)

var (
	rounds = flag.Int("rounds", 3, "rounds of each benchmark")
	length = flag.Duration("length", 2*time.Second, "length of one measurement")
)

// report runs the rounds and reports their median and range.
func report(b *testing.B, unit string, round func() float64) {
	var values []float64
	for range *rounds {
		values = append(values, round())
	}
	slices.Sort(values)
	b.ReportMetric(values[len(values)/2], unit)
	b.ReportMetric(values[0], unit+"-min")
	b.ReportMetric(values[len(values)-1], unit+"-max")
}

// rate repeats step, after a warm-up, and returns the sum of its results per second.
func rate(step func() int) float64 {
	for began := time.Now(); time.Since(began) < *length/4; {
		step()
	}
	began, total := time.Now(), 0
	for time.Since(began) < *length {
		total += step()
	}
	return float64(total) / time.Since(began).Seconds()
}

func (f *fixture) producing(client *kgo.Client, topic string, bytes int) func() int {
	value := make([]byte, bytes)
	return func() int {
		check(client.ProduceSync(f.ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr())
		return bytes
	}
}

func (f *fixture) fillBacklog() {
	for range 1000 {
		f.producing(f.admin, name, 50_000)()
	}
	f.grant(rights{topic: meta.OpAll})
	f.setQuota("user", "alice", "consumer_byte_rate", 1e6)
}

func BenchmarkQuota(b *testing.B) {
	f := start(b)
	f.fillBacklog()
	f.setQuota("user", "alice", "producer_byte_rate", 1e6)
	produce := f.producing(f.client(f.sasl, f.as("alice")), name, 50_000)
	report(b, "produced/quota", func() float64 { return rate(produce) / 1e6 })
	consumer := f.client(f.sasl, f.as("alice"), kgo.ConsumeTopics(name))
	report(b, "fetched/quota", func() float64 {
		return rate(func() int { return consumer.PollFetches(f.ctx).NumRecords() * 50_000 }) / 1e6
	})
}

func BenchmarkTailBesideThrottledBackfill(b *testing.B) {
	f := start(b)
	f.fillBacklog()
	must(kadm.NewClient(f.admin).CreateTopic(f.ctx, 1, 1, nil, "tail"))
	tail, backfill := f.client(f.sasl, f.as("admin"), kgo.ConsumeTopics("tail")), f.client(f.sasl, f.as("alice"), kgo.ConsumeTopics(name))
	p99 := func() float64 {
		var latencies []time.Duration
		rate(func() int {
			began := time.Now()
			f.producing(f.admin, "tail", 100)()
			check(tail.PollFetches(f.ctx).Err())
			latencies = append(latencies, time.Since(began))
			return 0
		})
		slices.Sort(latencies)
		return float64(latencies[len(latencies)*99/100])
	}
	report(b, "p99/alone", func() float64 {
		alone := p99()
		var reading sync.WaitGroup
		defer reading.Wait()
		ctx, cancel := context.WithCancel(f.ctx)
		defer cancel()
		reading.Go(func() {
			for ctx.Err() == nil {
				backfill.PollFetches(ctx)
			}
		})
		return p99() / alone
	})
}

// pipelining returns a function that times a burst of one-record requests without fsync, where a check costs the most.
func (f *fixture) pipelining() func() float64 {
	const requests = 500
	check(must(kadm.NewClient(f.admin).AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Name: "flush.messages", Value: new("1000000000")}}, name))[0].Err)
	conn, request := must(f.dial(f.open, clientauth.Config{})), f.requestWith(kmsg.Produce, 7, fields{"TransactionID": nil, "Records": batchOf(nil)})
	response := must(ringlogtest.Exchange[*kmsg.ProduceResponse](conn, request))
	check(kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
	out, in := bytes.Repeat(kafkaFrame(request), requests), make([]byte, requests*(8+len(response.AppendTo(nil))))
	return func() float64 {
		began := time.Now()
		must(conn.Write(out))
		must(io.ReadFull(conn, in))
		return time.Since(began).Seconds()
	}
}

// speedRatio times a and b in turns of about a millisecond, so that both meet the same noise. It returns the median of b/a.
func speedRatio(a, b func() float64) float64 {
	var ratios []float64
	for began := time.Now(); time.Since(began) < *length; {
		a1, b1, b2, a2, b3, a3, a4, b4 := a(), b(), b(), a(), b(), a(), a(), b()
		ratios = append(ratios, (b1+b2+b3+b4)/(a1+a2+a3+a4))
	}
	slices.Sort(ratios)
	return ratios[len(ratios)/2]
}

// The control compares two brokers without an authorizer, which shows the resolution.
func BenchmarkTenThousandACLs(b *testing.B) {
	prefixes, users := []string{"pay"}, []string{"User:ANONYMOUS"}
	for i := range 99 {
		prefixes, users = append(prefixes, fmt.Sprint("team", i)), append(users, fmt.Sprint("User:", i))
	}
	off := []string{"authorizer.class.name=", "super.users="}
	againstUnchecked := func(f *fixture) float64 { // new brokers in each round, since two alike can differ for their lifetime
		without := start(b, off...)
		defer func() { check(errors.Join(f.server.Shutdown(f.ctx), without.server.Shutdown(f.ctx))) }()
		return speedRatio(f.pipelining(), without.pipelining())
	}
	report(b, "checked/unchecked", func() float64 {
		f := start(b)
		must(kadm.NewClient(f.admin).CreateACLs(f.ctx, kadm.NewACLs().Topics(prefixes...).Allow(users...).Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternPrefixed)))
		return againstUnchecked(f)
	})
	report(b, "control/unchecked", func() float64 { return againstUnchecked(start(b, off...)) })
}

func BenchmarkIdleTLSConnection(b *testing.B) {
	const connections = 300
	f := start(b)
	used := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc + stats.StackInuse)
	}
	report(b, "B/connection", func() float64 {
		before := used()
		for range connections {
			conn := must(f.as("alice").Kafka(new(net.Dialer).DialContext)(f.ctx, "tcp", f.sasl))
			for _, size := range []int{12_000, 200_000} { // so that buffers have grown
				responseText(conn, f.requestWith(kmsg.Produce, 7, fields{"Records": make([]byte, size)}))
			}
			socket := conn.(*tlsconn.Conn).NetConn() // drops the client's TLS state
			b.Cleanup(func() { _ = socket.Close() })
		}
		return (used() - before) / connections
	})
}
