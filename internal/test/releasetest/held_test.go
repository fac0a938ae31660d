package releasetest

import (
	"os"
	"os/exec"
	"testing"

	"ringlog/internal/drill/devcluster"
	"ringlog/internal/testkit/ringlogtest"
	"ringlog/internal/testkit/testenv"
)

// The released voters return from snapshots. The upgraded node keeps what they lack, without revisions.
func TestUpgradedNodeIsHeldByARestoredReleasedQuorum(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	old, current := releasedBinary(t, previous), ringlogtest.Binary(t)
	cluster := layOut(t, old, old, current)
	restored, held := &devcluster.Cluster{Nodes: cluster.Nodes[:2]}, cluster.Nodes[2]
	must(t, cluster.Start(t.Context()))
	o := operate(t, current, held)
	o.client("", "topic create orders")
	cluster.Kill()
	for _, n := range restored.Nodes {
		must(t, exec.Command("cp", "-a", n.DataDir, n.DataDir+".snapshot").Run())
	}
	must(t, cluster.Start(t.Context()))
	o.client("", "topic create later --replication-factor 3")
	o.client("kept\n", "produce later")
	o.awaitOutput("cluster status", true, "is healthy")
	must(t, held.Stop())
	cluster.Kill()
	for _, n := range restored.Nodes {
		must(t, os.RemoveAll(n.DataDir))
		must(t, os.Rename(n.DataDir+".snapshot", n.DataDir))
	}
	must(t, restored.Start(t.Context()))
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
