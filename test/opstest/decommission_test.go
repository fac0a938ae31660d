package opstest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

const (
	deletable = "its data directories can be deleted"
	onlyCopy  = "may have the only copy"
)

// expectAdviceOnExit waits until a removed node has exited.
func (s *site) expectAdviceOnExit(n *devcluster.Node, want string) {
	s.t.Helper()
	must(s.t, devcluster.Await(s.t.Context(), "the removed node to exit", func(context.Context) error {
		if n.Running() {
			return errors.New("it is running")
		}
		return nil
	}))
	if log := n.LogTail(20); !strings.Contains(log, want) || strings.Contains(log, "--join") != (want == onlyCopy) {
		s.t.Errorf("node %d should say %q:\n%s", n.ID, want, log)
	}
}

func startSiteWithReplicaOnSpare(t *testing.T) *site {
	t.Parallel()
	s := startSite(t)
	must(t, s.spare.Start(t.Context()))
	s.run("topic create orders -p 4 --replication-factor 2", "")
	s.eventually("cluster status", "is healthy")
	return s
}

func TestDecommissionedRunningNodeCanBeDeleted(t *testing.T) {
	s := startSiteWithReplicaOnSpare(t)
	s.run("cluster decommission 4", "was removed")
	s.expectAdviceOnExit(s.spare, deletable)

	stopped := s.Nodes[2]
	must(t, stopped.Stop())
	must(t, os.RemoveAll(s.spare.DataDir))
	must(t, s.spare.Start(t.Context()))
	s.run("cluster decommission 3", "was removed")
	s.fails(stopped.Argv, onlyCopy)
}

func TestDecommissionedNodeWithAnUnlistedLogKeepsTheWarning(t *testing.T) {
	testenv.SoakOnly(t)
	s := startSiteWithReplicaOnSpare(t)
	must(t, s.spare.Stop())
	must(t, os.Mkdir(filepath.Join(s.spare.DataDir, "logs", strings.Repeat("ab", 16)), 0o700))
	must(t, s.spare.Start(t.Context()))
	s.eventually("cluster status", "no metadata lists")
	s.run("cluster decommission 4", "was removed")
	s.expectAdviceOnExit(s.spare, onlyCopy)
}
