package clienttest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/drill/peerproxy"
	"ringlog/test/kit/ringlogtest"
)

// One broker leads the topic and both coordinators, so that clients have no reason to connect to another. It is then cut
// off from the other nodes, but not from the clients. Each client's producer and group consumer must advance meanwhile.
func TestEveryClientLeavesACutOffBroker(t *testing.T) {
	const cut = 1
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			requireClient(t, c.run)
			t.Parallel()
			var network peerproxy.Network
			cluster := startProxiedCluster(t, &network)
			bootstrap, others := strings.Join(cluster.Brokers(), ","), cluster.Brokers()[1:]
			producer := c
			switch c.name {
			case "kafka-go": // its groups use only the first bootstrap broker that accepts a connection
				bootstrap = strings.Join(append(slices.Clone(others), cluster.Brokers()[0]), ",")
			case "sarama", "confluent-kafka": // the first gives up after three retries, and the second can hang; see docs/applications/clients.md
				producer = clients[slices.IndexFunc(clients, func(c client) bool { return c.name == "kafka-go" })]
			}
			admin := kadm.NewClient(committedReader(t, "none", cluster.Brokers()...))
			_, err := admin.CreateTopic(t.Context(), 1, 3, nil, "numbers")
			check(t, err)
			check(t, admin.FindGroupCoordinators(t.Context(), "follower").Error())
			check(t, admin.FindTxnCoordinators(t.Context(), "counter").Error())
			leadEverything(t, admin, cut, 2, 3)
			launch(t, slices.Concat(producer.run, []string{"count", bootstrap, "numbers", "counter"}))
			launch(t, slices.Concat(c.run, []string{"follow", bootstrap, "numbers", "follower"}))
			numbers := sequence{reader: committedReader(t, "numbers", others...), exact: producer.name != "kafka-go"}
			numbers.advance(t)
			awaitOffset(t, strings.Join(others, ","), "follower", "numbers", numbers.offset)

			began := time.Now()
			network.Cut(func(from, to int32) bool { return from == cut || to == cut })
			defer network.Cut(nil)
			numbers.advance(t)
			produced := time.Since(began)
			awaitOffset(t, strings.Join(others, ","), "follower", "numbers", numbers.offset)
			t.Logf("new records after %v, committed by the group after %v", produced.Round(time.Second), time.Since(began).Round(time.Second))
		})
	}
}

// A producer without transactions never looks for a coordinator, so only its Produce and Metadata requests can move it.
func TestEveryPlainProducerLeavesACutOffBroker(t *testing.T) {
	const cut = 1
	for _, c := range clients {
		// The test above runs kafka-go's plain producer. The other two can run out of retries and report an error.
		if c.name == "kafka-go" || c.name == "sarama" || c.name == "kafkajs" {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			requireClient(t, c.run)
			t.Parallel()
			var network peerproxy.Network
			cluster := startProxiedCluster(t, &network)
			admin := kadm.NewClient(committedReader(t, "none", cluster.Brokers()...))
			_, err := admin.CreateTopic(t.Context(), 1, 3, nil, "words")
			check(t, err)
			leadEverything(t, admin, cut, 2, 3)
			var environment []string
			if strings.HasPrefix(c.name, "java") { // to get a producer id, it would connect to a random broker
				environment = []string{"CLIENT_SETTINGS=enable.idempotence=false\nacks=all"}
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			send := startPipe(ctx, t, c, cluster.Brokers()[0], "words", environment...)
			send("before")

			began := time.Now()
			network.Cut(func(from, to int32) bool { return from == cut || to == cut })
			defer network.Cut(nil)
			send("after")
			t.Logf("acknowledged after %v", time.Since(began).Round(time.Second))
			reader := committedReader(t, "words", cluster.Brokers()[1:]...)
			var stored []string
			for !slices.Contains(stored, "after") && ctx.Err() == nil {
				for r := range reader.PollFetches(ctx).RecordsAll() {
					stored = append(stored, string(r.Value))
				}
			}
			if !slices.Equal(slices.Compact(stored), []string{"before", "after"}) {
				t.Errorf("the other brokers have %q", stored)
			}
		})
	}
}

// startProxiedCluster starts three nodes that reach each other through network.
func startProxiedCluster(t *testing.T, network *peerproxy.Network) *devcluster.Cluster {
	t.Cleanup(network.Wait)
	options := devcluster.Options{
		Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 3, BasePort: ringlogtest.ClusterPorts(t),
		Settings: append([]string{"ringlog.journal.bytes=4MiB"}, oneCoordinator...),
	}
	options.Place = func(n *devcluster.Node) { check(t, network.Add(t.Context(), n, options.ProxyAddress(n))) }
	cluster, err := devcluster.New(options)
	check(t, err)
	t.Cleanup(cluster.Kill)
	check(t, cluster.Start(t.Context()))
	check(t, cluster.AwaitInSync(t.Context()))
	return cluster
}

// leadEverything gives partition 0 of every topic these replicas, and waits until the first of them leads.
func leadEverything(t *testing.T, admin *kadm.Client, replicas ...int32) {
	t.Helper()
	check(t, devcluster.Await(t.Context(), "the preferred leader", func(ctx context.Context) error {
		topics, err := admin.ListTopicsWithInternal(ctx)
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader != replicas[0] { // a failure of these two requests shows in the next round
				_, _ = admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{p.Topic: {0: replicas}})
				_, _ = admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{p.Topic: {0: {}}})
				err = fmt.Errorf("broker %d leads %s", p.Leader, p.Topic)
			}
		})
		return err
	}))
}
