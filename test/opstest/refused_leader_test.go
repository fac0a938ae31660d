package opstest

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/peerproxy"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestLeaderBehindADeadProxySalvagesWhatItAcknowledged(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	var network peerproxy.Network
	t.Cleanup(network.Wait)
	options := devcluster.Options{
		Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 3, BasePort: ringlogtest.ClusterPorts(t),
		Settings: []string{"ringlog.journal.bytes=4MiB", "ringlog.leader.silence.ms=0", "broker.session.timeout.ms=60000"}, // the longest lease
	}
	stopProxy := map[int32]context.CancelFunc{}
	startProxy := func(n *devcluster.Node) {
		ctx, stop := context.WithCancel(t.Context())
		stopProxy[n.ID] = stop
		must(t, network.Add(ctx, n, options.ProxyAddress(n)))
	}
	options.Place = startProxy
	nodes, err := devcluster.New(options)
	must(t, err)
	t.Cleanup(nodes.Kill)
	must(t, nodes.Start(t.Context()))
	s := &site{Cluster: nodes, t: t}
	controller := runJSON[struct{ Controller int32 }](s, "cluster status").Controller
	old, successor := s.Nodes[controller%3], s.only(s.Nodes[controller-1])
	s.createOn("orders", old.ID, controller, old.ID%3+1)
	produce := func(client *kgo.Client, value string) {
		t.Helper()
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
	}
	expect := func(want ...string) {
		t.Helper()
		if got := strings.Fields(s.run("consume orders --until end", "")); !slices.Equal(got, want) {
			t.Fatalf("the topic has %q, want %q", got, want)
		}
	}
	stale := s.client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	produce(stale, "copied")
	produce(s.client(), "committed")

	network.Cut(func(from, to int32) bool { return from == old.ID || to == old.ID })
	stopProxy[old.ID]()
	successor.eventually("cluster status", "is fenced")
	produce(stale, "alone")
	produce(successor.client(), "newer")
	startProxy(old)
	network.Cut(nil)

	s.eventually("cluster status --json", "salvage-accepted")
	must(t, s.AwaitInSync(t.Context()))
	s.eventually("cluster status", "is healthy")
	t.Log(s.run("cluster status", "keeps 1 record(s)"), s.run("salvage list", "unreplicated"))
	expect("copied", "committed", "newer")
	s.run("salvage replay orders --execute", "")
	expect("copied", "committed", "newer", "alone")
}
