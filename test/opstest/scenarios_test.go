package opstest

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/raftctl"
	"ringlog/test/kit/testenv"
)

// pollOrders reads partition 0 with a new client.
func (s *site) pollOrders(t *testing.T, from kgo.Offset) kgo.Fetches {
	ctx, cancel := context.WithTimeout(t.Context(), devcluster.Timeout)
	defer cancel()
	client := s.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: from}}))
	defer client.Close()
	return client.PollFetches(ctx)
}

// KIP-320: a consumer that has read lost records is told so, even after their offsets were reused.
func TestRunbookConsumerDetectsAnUncleanElection(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	must(t, s.spare.Start(t.Context()))
	s.run("topic create orders -c min.insync.replicas=1", "")
	s.assign("orders", 4, 3)
	must(t, s.AwaitInSync(t.Context()))
	s.fill("orders", 5, 1)
	must(t, s.Nodes[2].Stop())
	s.fill("orders", 5, 1)
	last := s.pollOrders(t, kgo.NewOffset().At(9))
	must(t, last.Err())
	must(t, s.spare.Stop())
	must(t, s.Nodes[2].Start(t.Context()))
	s.block("nodes.md#recover-an-offline-partition", s.Nodes[0]).run("may be lost")
	s.fill("orders", 10, 1)
	err := s.pollOrders(t, kgo.NewOffset().At(10).WithEpoch(last.Records()[0].LeaderEpoch)).Err()
	if loss, ok := errors.AsType[*kgo.ErrDataLoss](err); !ok || loss.ResetTo != 5 {
		t.Fatalf("error %v, want a truncation at offset 5", err)
	}
}

// A voter misses the removal of another node, and then all nodes crash.
func TestMembershipChangeSurvivesACrashOfAllNodes(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders -p 3", "")
	verify := s.load("orders")
	must(t, s.spare.Start(t.Context()))
	s.run("cluster voters add 4", "Voters: 1, 2, 3, 4")
	s.Nodes[0].Kill()
	s.eventually("cluster status", "fenced")
	s.run("cluster decommission 4", "was removed")
	s.Kill()
	must(t, s.Nodes[0].Launch())
	must(t, s.Nodes[1].Launch())
	must(t, s.Nodes[2].Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	s.run("cluster voters", "Voters: 1, 2, 3 ")
	verify()
}

func TestLostMetadataDeletesNoRecords(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.run("topic create local --replication-factor 1", "") // the first partition goes to broker 1
	s.fill("local", 3, 1)
	n := s.Nodes[0]
	must(t, n.Stop())
	path := raftctl.Path(n.DataDir)
	must(t, os.Rename(path, n.DataDir+".db"))
	s.fails(n.Argv, "metadata")
	must(t, os.WriteFile(path, make([]byte, 64<<10), 0o600))
	s.fails(n.Argv, "metadata")
	must(t, os.Rename(n.DataDir+".db", path))
	must(t, n.Start(t.Context()))
	s.run("consume local --until end --json", `"offset":2`)
}
