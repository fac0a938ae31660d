package opstest

import (
	"os"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// unmount hides a stopped node's directory, and returns how to mount it over whatever the node writes instead.
func (s *site) unmount(n *devcluster.Node) (mount func()) {
	must(s.t, os.Rename(n.DataDir, n.DataDir+".unmounted"))
	return func() {
		must(s.t, os.RemoveAll(n.DataDir))
		must(s.t, os.Rename(n.DataDir+".unmounted", n.DataDir))
	}
}

func TestBrokersWithoutTheirMountsRetireNoLastCopy(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := &restoreSite{site: newDedicatedSite(t, 2, "initial.broker.registration.timeout.ms=10000")}
	must(t, s.Start(t.Context()))
	s.run("topic create orders -p 3", "")
	s.write()
	first, second, controllers := s.Nodes[0], s.Nodes[1], &devcluster.Cluster{Nodes: s.Controllers}
	expectExit := func(n *devcluster.Node, want string) {
		t.Helper()
		if output, err := s.exec(n.Argv); err == nil || !strings.Contains(output, want) {
			t.Fatalf("node %d: %v\n%s", n.ID, err, output)
		}
	}

	// The metadata lists a copy on the second broker, but nothing shows that it still exists.
	s.Kill()
	mount := s.unmount(first)
	must(t, controllers.Start(t.Context()))
	expectExit(first, "may have the last copy of orders-0")
	mount()
	must(t, s.Start(t.Context()))
	s.expect(s.written)

	// The first broker is replaced, and then both current copies are lost.
	first.Kill()
	mount = s.unmount(first)
	must(t, first.Start(t.Context()))
	s.expect(s.written)
	first.Kill()
	second.Kill()
	mount()
	must(t, os.RemoveAll(second.DataDir))
	expectExit(first, "do not delete it")
	s.Kill()
	s.recover(first)
	peers := []string{first.Peer}
	for _, n := range s.Controllers {
		peers = append(peers, n.Peer)
	}
	for _, n := range s.Controllers {
		s.recover(n, "--join")
		n.Argv = append(n.Argv, "--peers", strings.Join(peers, ","))
	}
	must(t, first.Start(t.Context()))
	for _, n := range s.Controllers {
		must(t, n.Launch())
	}
	s.remedy(s.awaitConflict(s.Controllers...), "cluster metadata discard") // they know of the replacement
	must(t, s.Start(t.Context()))
	s.expect(s.written)
}
