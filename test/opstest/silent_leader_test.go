package opstest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/peerproxy"
	"ringlog/client"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
)

// BenchmarkSilentLeader reports the longest time until another broker names a new leader, and until the native client's
// next acks=all record is acknowledged. s-healthy is the longest acks=1 wait on another leader meanwhile.
func BenchmarkSilentLeader(b *testing.B) {
	for _, fault := range []string{"frozen", "cut-off", "frozen-with-rf1", "cut-off-with-rf1"} {
		for _, leadsQuorum := range []bool{false, true} {
			b.Run(fmt.Sprint(fault, "/leads-quorum=", leadsQuorum), func(b *testing.B) {
				var longest failoverTimes
				for b.Loop() {
					took := silenceLeader(b, strings.HasPrefix(fault, "frozen"), strings.HasSuffix(fault, "rf1"), leadsQuorum)
					longest = failoverTimes{max(longest.replaced, took.replaced), max(longest.written, took.written), max(longest.healthy, took.healthy)}
				}
				b.ReportMetric(longest.replaced.Seconds(), "s-replaced")
				b.ReportMetric(longest.written.Seconds(), "s-written")
				b.ReportMetric(longest.healthy.Seconds(), "s-healthy")
			})
		}
	}
}

type failoverTimes struct{ replaced, written, healthy time.Duration }

func silenceLeader(b *testing.B, freeze, soleReplica, leadsQuorum bool) (took failoverTimes) {
	ctx, cancel := context.WithTimeout(b.Context(), devcluster.Timeout)
	var network peerproxy.Network
	var producers sync.WaitGroup
	defer func() { cancel(); producers.Wait(); network.Wait() }()
	options := devcluster.Options{
		Binary: ringlogtest.Binary(b), Dir: ringlogtest.KeptOnFailure(b), Nodes: 3, BasePort: ringlogtest.ClusterPorts(b),
		Settings: []string{"ringlog.journal.bytes=4MiB"},
	}
	options.Place = func(n *devcluster.Node) { must(b, network.Add(ctx, n, options.ProxyAddress(n))) }
	nodes, err := devcluster.New(options)
	must(b, err)
	defer nodes.Kill()
	must(b, nodes.Start(ctx))
	s := &site{Cluster: nodes, t: b}
	controller := runJSON[struct{ Controller int32 }](s, "cluster status").Controller
	old := s.Nodes[slices.IndexFunc(s.Nodes, func(n *devcluster.Node) bool { return (n.ID == controller) == leadsQuorum })]
	second, third := old.ID%3+1, (old.ID+1)%3+1
	s.createOn("t", old.ID, second, third)
	s.createOn("healthy", second, third, old.ID)
	if soleReplica {
		s.createOn("scratch", old.ID)
	}
	native, err := client.Dial(ctx, client.Config{Brokers: []string{old.Native}})
	must(b, err)
	defer native.Close()
	write, writeHealthy := timedWriter(ctx, b, native, "t", client.AcksAll), timedWriter(ctx, b, native, "healthy", client.AcksLeader)
	observer := s.client().Broker(int(second))
	leads := func() bool {
		response, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}).RequestWith(ctx, observer)
		must(b, err)
		return response.Topics[0].Partitions[0].Leader == old.ID
	}
	for end := time.Now().Add(3*time.Second + rand.N(2*time.Second)); leads() && time.Now().Before(end); _ = pacing.Sleep(ctx, 5*time.Millisecond) {
		write()
		writeHealthy()
	}
	if !leads() {
		b.Fatal("the leader has changed before the fault")
	}

	began := time.Now()
	if freeze {
		old.Pause()
	} else {
		network.Cut(func(from, to int32) bool { return from == old.ID || to == old.ID })
	}
	producers.Go(func() { took.written = write() + write() }) // the first may precede the signal
	for ; leads(); _ = pacing.Sleep(ctx, 5*time.Millisecond) {
		took.healthy = max(took.healthy, writeHealthy())
	}
	took.replaced = time.Since(began)
	producers.Wait()
	return took
}

// timedWriter returns a function that writes one record and returns how long that took.
func timedWriter(ctx context.Context, b *testing.B, c *client.Client, topic string, acks client.Acks) func() time.Duration {
	producer, err := c.NewProducer(ctx, client.ProducerConfig{Acks: acks})
	must(b, err)
	return func() time.Duration {
		began := time.Now()
		if _, err := producer.Produce(ctx, client.Record{Topic: topic, Value: make([]byte, 1000)}); err != nil {
			b.Error(err)
		}
		return time.Since(began)
	}
}
