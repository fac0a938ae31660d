package costtest

import (
	"context"
	"flag"
	"slices"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/client"
	"ringlog/record"
	"ringlog/test/kit/testenv"
)

var surveyRequests = flag.Int("requests", 256, "requests for each lane and load of TestCensus")

// surveyMemoryBytes gives each shard 128 MiB of tail, half of what it gets by default.
const surveyMemoryBytes = lanes * 256 << 20

// sharedLocksMax bounds a batch that is produced, replicated and fetched, by its size in 16 KiB. A spliced page of 2 MiB
// costs 12 locks on the three nodes, and holds seven large batches.
var sharedLocksMax = map[int]float64{1: 0.1, 16: 2}

// TestCensus runs more kinds of load than TestBudgets, and long enough to see what happens once in many batches.
func TestCensus(t *testing.T) {
	testenv.SoakOnly(t)
	p := load(t)
	for _, name := range []string{"kafka", "secure", "native"} {
		secure := name == "secure"
		t.Run(name, func(t *testing.T) {
			r := startRig(t, p, lanes, devcluster.Options{Secure: secure, MemoryBytes: nodes * surveyMemoryBytes, Settings: []string{"ringlog.journal.bytes=8MiB"}})
			r.fillTails()
			r.each((*tracer).countSynchronization)
			loads := []surveyed{{"16 KiB", 1, roundTrip(16<<10, record.CodecNone)}}
			if !secure {
				loads = append(loads,
					surveyed{"16 KiB, snappy", 1, roundTrip(16<<10, record.CodecSnappy)},
					surveyed{"256 KiB, gzip", 16, roundTrip(256<<10, record.CodecGzip)},
					surveyed{"256 KiB", 16, roundTrip(256<<10, record.CodecNone)})
			}
			if name == "native" {
				loads = []surveyed{{"16 KiB", 1, r.nativeRoundTrip(16 << 10)}}
			}
			idle := r.idleSites()
			for _, l := range loads {
				r.expectFewSharedLocks(l, idle)
			}
			r.each((*tracer).disablePools)
			for _, l := range loads {
				r.expect(l.name, l.request, func(c census) error { return checkSharing(c.without(tailPool...).without(poolMiss), lanes) })
			}
		})
	}
}

// poolMiss counts new TLS buffers, and so runs for each request once pools are disabled.
const poolMiss = "internal/auth/tlsconn.borrow"

type surveyed struct {
	name    string
	scale   int // the batch size, in 16 KiB
	request func(*lane)
}

// fillTails brings the brokers to their steady state, in which each new chunk of the tail evicts an old one.
func (r *rig) fillTails() {
	const batchBytes = 256 << 10
	for range surveyMemoryBytes / 2 / batchBytes / lanes {
		for _, l := range r.lanes {
			producing(batchBytes, record.CodecNone)(l)
		}
	}
}

// tailPool matches the pools, which a large batch visits more often than every second request.
var tailPool = []string{"buffer."}

// idleSites returns the sites that run without any request.
func (r *rig) idleSites() map[string]bool {
	const longestPeriod = 10 * time.Second
	sites := map[string]bool{}
	for e := range bySite(r.repeat(1, func() { <-time.After(longestPeriod) })...)[0] {
		sites[r.program.site(e.pc)] = true
	}
	return sites
}

// expectFewSharedLocks checks the average. A site that runs in idle brokers counts only if the median request shares it too.
func (r *rig) expectFewSharedLocks(l surveyed, idle map[string]bool) {
	median := r.measure(budgetWindows, 1, l.request)
	c := r.measure(1, max(*surveyRequests/l.scale, 64), l.request).without(periodic...)
	c = slices.DeleteFunc(c, func(r rate) bool { return r.kind != kindLock })
	for i := range c {
		if idle[c[i].site] && median.sum(kindLock, c[i].site).shared == 0 {
			c[i].shared = 0
		}
	}
	shared := c.sum(kindLock, "").shared
	r.t.Logf("%s, average: %.3f process-wide locks; %v", l.name, shared, c)
	if err := within("process-wide locks", shared, sharedLocksMax[l.scale]); err != nil {
		r.t.Errorf("%s: %v", l.name, err)
	}
}

func roundTrip(bytes int, codec record.Codec) func(*lane) {
	return func(l *lane) {
		producing(bytes, codec)(l)
		l.fetch()
	}
}

// nativeRoundTrip sends a record from an idempotent producer to a waiting consumer.
func (r *rig) nativeRoundTrip(bytes int) func(*lane) {
	t, ctx := r.t, r.t.Context()
	var producers [lanes]*client.Producer
	var consumers [lanes]*client.Consumer
	for i, l := range r.lanes {
		c, err := client.Dial(ctx, client.Config{Brokers: []string{r.leader.Native}})
		must(t, err)
		t.Cleanup(func() { c.Close() })
		producers[i], err = c.NewProducer(ctx, client.ProducerConfig{ManualPartition: true})
		must(t, err)
		consumers[i], err = c.NewConsumer(ctx, client.ConsumerConfig{
			Partitions: map[client.TopicPartition]client.Position{{Topic: topic, Partition: l.partition}: client.AtOffset(l.last + 1)},
		})
		must(t, err)
	}
	return func(l *lane) {
		ctx, cancel := context.WithTimeout(ctx, devcluster.Timeout)
		defer cancel()
		_, err := producers[l.partition].Produce(ctx, client.Record{Topic: topic, Partition: l.partition, Value: make([]byte, bytes)})
		must(t, err)
		_, err = consumers[l.partition].Poll(ctx)
		must(t, err)
	}
}
