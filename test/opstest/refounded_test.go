package opstest

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/raftctl"
	"ringlog/test/kit/testenv"
)

// Only the controllers are dialed, so the broker of the new cluster must learn of it from them.
func TestClusterThatWipedControllersFoundAgainIsNotHealthy(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := &restoreSite{site: newDedicatedSite(t, 3)}
	must(t, s.Start(t.Context()))
	s.run("topic create orders -p 3", "")
	s.write()
	s.Kill()
	survivor, founded := s.Nodes[2], &devcluster.Cluster{Nodes: s.Nodes[:2], Controllers: s.Controllers}
	wipe := func() {
		for _, nodes := range [][]*devcluster.Node{founded.Nodes, founded.Controllers} {
			for _, n := range nodes {
				must(t, os.RemoveAll(n.DataDir))
			}
		}
	}
	wipe()
	must(t, founded.Start(t.Context()))
	s.fails(survivor.Argv, "another cluster")
	must(t, devcluster.Await(t.Context(), "status to name the survivor", func(context.Context) error {
		output, err := s.exec(s.argv("cluster status"))
		if err == nil || !strings.Contains(output, "nodes [3] belong to another cluster with the same voters") {
			return errors.New(output)
		}
		return nil
	}))

	s.Kill()
	wipe()
	s.recover(survivor)
	peers := []string{survivor.Peer}
	for _, n := range s.Controllers {
		peers = append(peers, n.Peer)
	}
	for _, n := range s.Controllers {
		n.Argv = append(n.Argv, "--peers", strings.Join(peers, ","))
	}
	must(t, s.Start(t.Context()))
	s.expect(s.written)
}

func TestLogsWithoutMetadataEnterANewClusterOnlyAfterAReset(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newDedicatedSite(t, 3)
	must(t, s.Start(t.Context()))
	s.run("topic create orders -p 3", "")
	s.fill("orders", 30, 1)
	s.Kill()
	survivor, founded := s.Nodes[2], &devcluster.Cluster{Nodes: s.Nodes[:2], Controllers: s.Controllers}
	former, err := raftctl.InspectCopy(raftctl.Path(survivor.DataDir))
	must(t, err)
	s.corruptMetadata(survivor)
	for _, n := range slices.Concat(founded.Nodes, founded.Controllers) {
		must(t, os.RemoveAll(n.DataDir))
	}
	must(t, founded.Start(t.Context()))

	const reset = "cluster metadata reset"
	s.fails(survivor.Argv, reset)
	s.fails(argvWith(survivor, "cluster-id=new"), reset)
	s.onHost("cluster", "recover", "--join", "--data-dir", survivor.DataDir)
	remedy := s.advised(survivor, reset)
	if s.eventually("cluster status --json", `"healthy": true`); s.protectsKeptLogs(s.Controllers[0]) {
		t.Error("the node has changed the other cluster's ACLs")
	}

	s.onHost(append(remedy, "--yes")...)
	s.fails(argvWith(survivor, "cluster-id="+former.ClusterID), "check peers and cluster-id")
	if must(t, survivor.Start(t.Context())); !s.protectsKeptLogs(survivor) {
		t.Error("the new metadata lacks the ACL for kept logs")
	}
	s.eventually("cluster status --json", "logs-unlisted")
	s.adoptAndWrite("orders")
	s.expectRecords("orders", 31)
}
