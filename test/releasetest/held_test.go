package releasetest

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// restoreReleasedVoters returns a cluster without revisions. Its two released nodes run from snapshots, which lack the
// topic later. Only the third node, which is upgraded and stopped, has it.
func restoreReleasedVoters(t *testing.T) (cluster, restored *devcluster.Cluster, o operator) {
	testenv.SoakOnly(t)
	t.Parallel()
	old, current := releasedBinary(t, lastAtLevel2), ringlogtest.Binary(t)
	cluster = layOut(t, old, old, current)
	restored, o = &devcluster.Cluster{Nodes: cluster.Nodes[:2]}, operate(t, current, cluster.Nodes[2])
	must(t, cluster.Start(t.Context()))
	o.client("", "topic create orders")
	for _, n := range restored.Nodes {
		operate(t, current, n).awaitOutput("topic list", true, "orders")
		n.Pause()
		must(t, exec.Command("cp", "-a", n.DataDir, n.DataDir+".snapshot").Run())
		n.Resume()
	}
	o.client("", "topic create later --replication-factor 3")
	o.client("kept\n", "produce later")
	o.awaitOutput("cluster status", true, "is healthy")
	must(t, cluster.Nodes[2].Stop())
	cluster.Kill()
	for _, n := range restored.Nodes {
		must(t, os.RemoveAll(n.DataDir))
		must(t, os.Rename(n.DataDir+".snapshot", n.DataDir))
	}
	must(t, restored.Start(t.Context()))
	return cluster, restored, o
}

func TestUpgradedNodeReportsWhatACompactedReleasedQuorumLacks(t *testing.T) {
	cluster, restored, o := restoreReleasedVoters(t)
	quorum := operate(t, o.binary, restored.Nodes[0])
	quorum.client("", "topic create meanwhile -p 3 --replication-factor 2")
	var changes errgroup.Group
	for range 40 {
		admin := kadm.NewClient(quorum.connect())
		changes.Go(func() (err error) {
			for n := 0; n < 55 && err == nil; n++ {
				_, err = admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.bytes", Value: new(fmt.Sprint(1<<30 + n))}}, "meanwhile")
			}
			return err
		})
	}
	must(t, changes.Wait())
	must(t, cluster.Start(t.Context()))
	o.awaitOutput("cluster status", false, "that no metadata lists")
	if log, err := os.ReadFile(cluster.Nodes[2].Log); err != nil || !strings.Contains(string(log), "topic later: node [") {
		t.Errorf("the lost topic is not logged (%v)", err)
	}
}

func TestUpgradedNodeIsHeldByARestoredReleasedQuorum(t *testing.T) {
	cluster, restored, o := restoreReleasedVoters(t)
	held := cluster.Nodes[2]
	for range 2 {
		must(t, held.Launch())
		o.awaitOutput("cluster status", false, "holds metadata changes that the quorum lacks")
		held.Kill()
	}

	cluster.Kill()
	o.run("", "cluster recover --data-dir "+held.DataDir)
	for _, n := range restored.Nodes {
		o.run("", "cluster recover --join --data-dir "+n.DataDir)
	}
	must(t, cluster.Start(t.Context()))
	o.awaitOutput("consume later --until end", true, "kept")
	o.awaitOutput("cluster status", true, "is healthy")
}
