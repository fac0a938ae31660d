package opstest

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func TestRunbookFoundGrowAndShrink(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	all, err := devcluster.New(devcluster.Options{Binary: ringlogtest.Binary(t), Dir: ringlogtest.KeptOnFailure(t), Nodes: 5, BasePort: ringlogtest.ClusterPorts(t),
		Settings: []string{"ringlog.journal.bytes=4MiB"}})
	must(t, err)
	t.Cleanup(all.Kill)
	s := &site{Cluster: &devcluster.Cluster{Nodes: all.Nodes[:3]}, t: t}
	first, fourth, fifth := all.Nodes[0], all.Nodes[3], all.Nodes[4]
	for _, n := range all.Nodes {
		n.Argv = append(n.Argv, peersOf(s.Nodes...)...)
	}
	must(t, s.Start(t.Context()))
	s.run("topic create orders -p 4", "")
	s.awaitReplicas(map[string]int{"orders": 3})
	verify := s.load("orders")

	must(t, fourth.Start(t.Context()))
	s.run("cluster balance", "to move")
	s.run("cluster balance --execute --throttle 50MiB", "Done")
	if moved := s.replicasOn(s.client(), fourth.ID, fourth.DataDir); len(moved) != 3 {
		t.Errorf("the new broker has %v, want 3 of the 12 replicas", moved)
	}
	must(t, fifth.Start(t.Context()))
	s.block("nodes.md#change-the-voters", first).run("Voters: 1, 2, 3, 4, 5 ").run("Voters: 1, 2, 3 ").run("Voters: 1, 2, 4 ")
	s.run("cluster decommission 4", "was removed")
	s.eventually("cluster voters", "tolerates 1 failure")
	s.eventually("cluster status", "is healthy")
	verify()
}

func TestRunbookFinalizeAnUpgrade(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newSite(t, "log.retention.ms=-1")
	n := s.Nodes[0]
	must(t, os.Mkdir(n.DataDir, 0o700))
	must(t, exec.Command("tar", "-xzof", "../releasetest/testdata/616ddf1/killed.tar.gz", "-C", n.DataDir).Run())
	must(t, s.Start(t.Context()))
	s.eventually("cluster status --json", "upgrade-pending")
	s.block("upgrade.md#rolling-upgrade", n).run("finalize").run("")
	must(t, devcluster.Await(t.Context(), "the end of the warning", func(context.Context) error {
		if status, err := s.exec(s.argv("cluster status --json")); err != nil || strings.Contains(status, "upgrade-pending") {
			return errors.New(status)
		}
		return nil
	}))
	s.run("consume table --until end", "kept\nnew\n")
}
