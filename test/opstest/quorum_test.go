package opstest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/raftctl"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// A voter that misses a membership change and a compaction of the metadata log catches up from a snapshot.
func TestVoterCatchesUpFromSnapshot(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders", "")
	absent := s.Nodes[2]
	must(t, absent.Stop())
	must(t, s.spare.Start(t.Context()))
	admin := kadm.NewClient(s.client())
	for n := range 150 { // 4.8 MB
		value := strings.Repeat("0:1,", 8000) + fmt.Sprint(n, ":1")
		_, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "leader.replication.throttled.replicas", Value: &value}}, "orders")
		must(t, err)
	}
	must(t, absent.Start(t.Context()))
	must(t, absent.Stop())
	stored, err := raftctl.Inspect(raftctl.Path(absent.DataDir))
	must(t, err)
	if stored.SnapshotIndex < 100 || stored.BoundaryIndex != stored.SnapshotIndex || len(stored.Image.Members()) != 4 {
		t.Fatalf("no snapshot was installed: index %d, log after %d", stored.SnapshotIndex, stored.BoundaryIndex)
	}
	must(t, absent.Start(t.Context()))
	must(t, s.Nodes[0].Stop())
	s.run("cluster voters replace 1 4", "Voters: 2, 3, 4")
}

func TestFiveVoters(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := &site{Cluster: ringlogtest.StartCluster(t, 5), t: t}
	s.run("cluster voters remove 1 2 3 4", "Voters: 5 ")
	s.run("cluster voters add 1 2 3 4", "Voters: 1, 2, 3, 4, 5")
	s.Nodes[3].Kill()
	s.Nodes[4].Kill()
	s.eventually("cluster status", "fenced")
	s.run("topic create orders", "")
	s.fill("orders", 3, 1)
}
