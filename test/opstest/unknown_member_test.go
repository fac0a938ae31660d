package opstest

import (
	"fmt"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// joinAfterSnapshot returns a killed cluster whose controller was restored to before its second broker joined and got records.
// The third broker has never run.
func joinAfterSnapshot(t *testing.T) *restoreSite {
	t.Parallel()
	cluster := newCluster(t, devcluster.Options{Nodes: 3, Controllers: 1})
	s, controller := &restoreSite{site: &site{Cluster: cluster, t: t}}, cluster.Controllers[0]
	must(t, (&devcluster.Cluster{Nodes: s.Nodes[:1], Controllers: s.Controllers}).Start(t.Context()))
	s.run("topic create earlier --replication-factor 1", "")
	restores := []func(){s.snapshot(controller), s.snapshot(s.Nodes[0])}
	must(t, s.Nodes[1].Start(t.Context()))
	s.run("topic create orders -p 3 --replication-factor 2", "")
	s.write()
	s.Kill()
	for _, restore := range restores {
		restore()
	}
	return s
}

func TestBrokerThatARestoredQuorumDoesNotKnowIsReported(t *testing.T) {
	s := joinAfterSnapshot(t)
	late := s.Nodes[1]
	must(t, os.Remove(late.Log))
	must(t, late.Launch())
	s.awaitLog(late, "waiting for a majority of the metadata quorum") // its check at startup found nobody to ask
	must(t, (&devcluster.Cluster{Nodes: s.Nodes[:1], Controllers: s.Controllers}).Start(t.Context()))
	s.awaitConflict(late)
}

func TestBrokerThatARestoredQuorumTakesForRetiredIsReported(t *testing.T) {
	testenv.SoakOnly(t)
	s := joinAfterSnapshot(t)
	must(t, (&devcluster.Cluster{Nodes: []*devcluster.Node{s.Nodes[0], s.Nodes[2]}, Controllers: s.Controllers}).Start(t.Context()))
	must(t, s.Nodes[1].Launch())
	s.awaitConflict(s.Nodes[1])
}

func TestBrokerThatARestoredQuorumHasLeftFarBehindIsReported(t *testing.T) {
	testenv.SoakOnly(t)
	s := joinAfterSnapshot(t)
	must(t, (&devcluster.Cluster{Nodes: s.Nodes[:1], Controllers: s.Controllers}).Start(t.Context()))
	admin := kadm.NewClient(s.only(s.Nodes[0]).client())
	for i := range 2500 { // until the quorum has compacted its log
		_, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new(fmt.Sprint(1<<30 + i))}}, "earlier")
		must(t, err)
	}
	must(t, s.Nodes[1].Launch())
	s.awaitConflict(s.Nodes[1])
}
