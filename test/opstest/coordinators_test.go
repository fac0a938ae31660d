package opstest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// newTwoReplicaSite has internal topics with two replicas, some of which are on every node.
func newTwoReplicaSite(t *testing.T) *site {
	s := newSite(t, "offsets.topic.replication.factor=2", "transaction.state.log.replication.factor=2", "transaction.state.log.num.partitions=3")
	for _, n := range s.Nodes {
		n.Argv = append(n.Argv, "--set", "offsets.topic.num.partitions=3")
	}
	return s
}

// startWith starts all nodes with one more setting, and returns a function that removes it.
func (s *site) startWith(setting string) (remove func()) {
	for _, n := range s.Nodes {
		n.Argv = append(n.Argv, "--set", setting)
	}
	must(s.t, s.Start(s.t.Context()))
	return func() {
		for _, n := range s.Nodes {
			n.Argv = n.Argv[:len(n.Argv)-2]
		}
	}
}

// useEveryCoordinator commits an offset and a transaction for ids that hash to each of three partitions.
func (s *site) useEveryCoordinator() {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 1, -1)
	admin := kadm.NewClient(s.client())
	for _, id := range []string{"a", "b", "c"} {
		must(s.t, devcluster.Await(s.t.Context(), "group "+id, func(ctx context.Context) error { return admin.CommitAllOffsets(ctx, id, offsets) }))
		ctx, cancel := context.WithTimeout(s.t.Context(), devcluster.Timeout)
		defer cancel()
		producer := s.client(kgo.TransactionalID(id))
		must(s.t, producer.BeginTransaction())
		must(s.t, producer.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr())
		must(s.t, producer.EndTransaction(ctx, kgo.TryCommit))
	}
}

func (s *site) awaitMinISR(topic, want string) {
	s.t.Helper()
	admin := kadm.NewClient(s.client())
	must(s.t, devcluster.Await(s.t.Context(), "min.insync.replicas of "+topic, func(ctx context.Context) error {
		described, err := admin.DescribeTopicConfigs(ctx, topic)
		if err == nil && !slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == "min.insync.replicas" && c.MaybeValue() == want }) {
			err = fmt.Errorf("it is not %s", want)
		}
		return err
	}))
}

func TestTwoReplicaCoordinatorsSurviveAStop(t *testing.T) {
	t.Parallel()
	s := newTwoReplicaSite(t)
	s.startWith("transaction.state.log.min.isr=1")
	s.run("topic create orders", "")
	s.useEveryCoordinator()
	must(t, s.Nodes[2].Stop())
	s.useEveryCoordinator()
}

func TestExistingInternalTopicsFollowTheSettings(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newTwoReplicaSite(t)
	remove := s.startWith("min.insync.replicas=2") // the topics get no override, as in earlier releases
	s.run("topic create orders", "")
	s.useEveryCoordinator()
	s.awaitMinISR("__consumer_offsets", "2")
	must(t, devcluster.Await(t.Context(), "a warning", func(context.Context) error {
		if !slices.ContainsFunc(s.Nodes, func(n *devcluster.Node) bool {
			return strings.Contains(n.LogTail(1000), "needs all its replicas in sync")
		}) {
			return fmt.Errorf("no node has logged it")
		}
		return nil
	}))
	s.Kill()
	remove()

	s.startWith("transaction.state.log.min.isr=1")
	s.awaitMinISR("__consumer_offsets", "1")
	s.awaitMinISR("__transaction_state", "1")
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Nodes[0].Stop())
	s.useEveryCoordinator()

	must(t, s.Nodes[0].Start(t.Context()))
	s.run("cluster balance --replication-factor 3 --execute", "")
	s.awaitMinISR("__consumer_offsets", "2")
	s.awaitMinISR("__transaction_state", "1")
}
