package opstest

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
)

// awaitReplicas waits until every partition of each topic has that many replicas, all in sync.
func (s *site) awaitReplicas(want map[string]int) {
	s.t.Helper()
	admin := kadm.NewClient(s.client())
	must(s.t, devcluster.Await(s.t.Context(), "the replicas", func(ctx context.Context) error {
		topics, err := admin.ListTopicsWithInternal(ctx)
		for name, count := range want {
			if !topics.Has(name) {
				return fmt.Errorf("no topic %s: %v", name, err)
			}
			for _, p := range topics[name].Partitions {
				if len(p.Replicas) != count || len(p.ISR) != count {
					return fmt.Errorf("%s-%d has replicas %v and ISR %v, want %d", name, p.Partition, p.Replicas, p.ISR, count)
				}
			}
		}
		return nil
	}))
}

func TestTopicsGrowToTheDefaultFactorAsBrokersJoin(t *testing.T) {
	t.Parallel()
	s := newSite(t, "auto.create.topics.enable=true", "leader.imbalance.check.interval.seconds=1")
	all := s.Nodes
	for _, n := range all {
		n.Argv = append(n.Argv[:len(n.Argv)-1], all[0].Peer) // only the first node is listed
	}
	s.Nodes = all[:1]
	must(t, all[0].Start(t.Context()))
	s.run("topic create orders -p 2", "")
	s.run("topic create pinned", "")
	s.run("topic create single --replication-factor 1", "")
	s.fails(s.argv("topic create forged -c ringlog.intended.replication.factor=9"), "ringlog.intended.replication.factor")
	client := s.client(kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(1000))
	must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "automatic"}).FirstErr())
	must(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), "readers", kadm.Offsets{"orders": {0: {Topic: "orders"}}}))
	_, err := kadm.NewClient(client).CreatePartitions(t.Context(), 1, "orders")
	must(t, err)
	s.run("cluster status", "is healthy")
	verify := s.load("orders")

	must(t, all[1].Start(t.Context()))
	s.awaitReplicas(map[string]int{"orders": 2, "pinned": 2})
	s.assign("pinned", 1)
	must(t, all[2].Start(t.Context()))
	s.awaitReplicas(map[string]int{"orders": 3, "automatic": 3, "__consumer_offsets": 3, "single": 1, "pinned": 1})
	s.eventually("cluster status", "is healthy")

	// The controller has the leader hand the partition to its new preferred replica.
	s.assign("orders", 3, 2, 1)
	s.eventuallyLeads(kadm.NewClient(client), 3)
	verify()
}
