package opstest

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/peerproxy"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// A broker misses that a retention was raised, and leads after the old one has passed.
func TestBrokerCutOffFromTheControllerExpiresNothing(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	options := devcluster.Options{
		Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 3, Controllers: 1, BasePort: ringlogtest.ClusterPorts(t),
		Settings: []string{"ringlog.journal.bytes=4MiB", "log.retention.check.interval.ms=50"},
	}
	var network peerproxy.Network
	options.Place = func(n *devcluster.Node) { must(t, network.Add(t.Context(), n, options.ProxyAddress(n))) }
	cluster, err := devcluster.New(options)
	must(t, err)
	t.Cleanup(func() { cluster.Kill(); network.Wait() })
	must(t, cluster.Start(t.Context()))
	base := &site{Cluster: cluster, t: t}
	s := clockSite{base, kadm.NewClient(base.client())}
	s.store("orders", map[string]*string{"retention.ms": new("60000")})
	overdue := time.After(65 * time.Second)

	broker, controller := s.Nodes[2].ID, s.Controllers[0].ID
	network.Cut(func(from, to int32) bool {
		return from == broker && to == controller || from == controller && to == broker
	})
	must(t, devcluster.Await(t.Context(), "a longer retention", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // the request may go to the broker that is cut off
		defer cancel()
		results, err := s.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("86400000")}}, "orders")
		if err != nil {
			return err
		}
		return results[0].Err
	}))
	<-overdue
	network.Cut(nil)
	s.awaitPreferredLeaders()
	s.expectRecords("orders")
}
