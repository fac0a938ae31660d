package securitytest

import (
	"bytes"
	"context"
	"flag"
	"fmt"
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

	"ringlog/broker/brokertest"
	"ringlog/buffer"
	"ringlog/frontend/kafka"
	"ringlog/frontend/security"
	"ringlog/internal/auth/tlsconn"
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
	b.Logf("%s: %g", unit, values)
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

// One-record requests without network or disk make the check's share large. Both sides use one broker, because
// two alike differ by up to 10 %. The control has no authorizer on either side, which shows the resolution.
func BenchmarkTenThousandACLs(b *testing.B) {
	node, _ := brokertest.Start(b, brokertest.NewEngine(), brokertest.Options{})
	brokertest.CreateTopic(b, node, name, 1, nil)
	acls := []meta.ACL{{ACLPattern: meta.ACLPattern{Resource: topic, Name: "pay", Prefixed: true}, Principal: "User:ANONYMOUS", Host: "*", Operation: meta.OpWrite}}
	for i := range 9999 {
		acl := acls[0]
		acl.Name, acl.Principal = fmt.Sprint("team", i/100), fmt.Sprint("User:", i%100)
		acls = append(acls, acl)
	}
	check(node.AlterAccess(b.Context(), meta.AlterAccess{AddACLs: acls}))
	protocol, pool := kafka.New(kafka.Options{Broker: node}), buffer.NewPool("benchmark", 8<<20)
	burst := bytes.Repeat(kafkaFrame(new(fixture).requestWith(kmsg.Produce, 7, fields{"TransactionID": nil, "Records": batchOf(nil)})), 500)
	side := func(settings security.Settings) func() float64 {
		authority := must(settings.NewAuthority())
		authority.Image = node.Image
		listener := protocol.ForListener(kafka.Listener{Name: "TEST", Security: must(settings.NewListener(authority, nil, "PLAINTEXT", "TEST"))})
		return func() float64 {
			began := time.Now()
			replies := (&fuzzConn{replies: make(chan []byte, 1), closed: make(chan struct{})}).send(b, listener, pool, burst)
			took, response := time.Since(began), kmsg.ProduceResponse{Version: 7}
			check(response.ReadFrom(replies[8:]))
			check(kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
			return took.Seconds()
		}
	}
	on := security.Settings{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
	report(b, "checked/unchecked", func() float64 { return speedRatio(side(on), side(nil)) })
	report(b, "control/unchecked", func() float64 { return speedRatio(side(nil), side(nil)) })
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
