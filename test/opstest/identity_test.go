package opstest

import (
	"cmp"
	"flag"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

var originalBinary = flag.String("original", "", "run the clusters that are copied with this binary, such as an older release")

// backedUpSite returns a running cluster, and a stopped cold backup of it with other addresses and its own peers.
func backedUpSite(t *testing.T) (original, backup *site) {
	original, backup = newSite(t), newSite(t)
	for _, n := range original.Nodes {
		n.Argv[0] = cmp.Or(*originalBinary, n.Argv[0])
	}
	must(t, original.Start(t.Context()))
	original.run("topic create orders -p 3", "")
	must(t, original.AwaitInSync(t.Context()))
	original.Kill()
	for i, n := range original.Nodes {
		must(t, exec.Command("cp", "-a", n.DataDir, backup.Nodes[i].DataDir).Run())
	}
	must(t, original.Start(t.Context()))
	must(t, original.AwaitInSync(t.Context()))
	return original, backup
}

func peersOf(nodes ...*devcluster.Node) []string {
	var peers []string
	for _, n := range nodes {
		peers = append(peers, n.Peer)
	}
	return []string{"--peers", strings.Join(peers, ",")}
}

// only returns a site whose commands go to one node.
func (s *site) only(n *devcluster.Node) *site {
	return &site{Cluster: &devcluster.Cluster{Nodes: []*devcluster.Node{n}}, t: s.t}
}

// refuses expects a node to exit at startup, with want at the end of its log.
func (s *site) refuses(n *devcluster.Node, want string, flags ...string) {
	s.t.Helper()
	usual := n.Argv
	n.Argv = slices.Concat(usual, flags)
	if err := n.Start(s.t.Context()); err == nil || n.Running() || !strings.Contains(err.Error(), want) {
		s.t.Fatalf("node %d with %v: %v, want an exit with %q", n.ID, flags, err, want)
	}
	n.Argv = usual
}

func TestCopyOfRunningClusterIsRefused(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	const hint = "ringlog cluster recover --copy"
	s, backup := backedUpSite(t)
	verify := s.load("orders")
	for _, n := range backup.Nodes {
		must(t, n.Launch())
	}
	for _, n := range backup.Nodes {
		backup.refuses(n, hint)
	}
	clone := backup.Nodes[0]
	backup.refuses(clone, hint, peersOf(s.Nodes...)...)
	backup.refuses(clone, hint, peersOf(clone, backup.Nodes[1], s.Nodes[2])...)
	backup.refuses(clone, hint, append(peersOf(s.Nodes[1:]...), "--peer-advertise", s.Nodes[0].Peer)...)

	must(t, s.Nodes[0].Stop())
	backup.refuses(clone, hint)
	must(t, s.Nodes[0].Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	verify()
}

// Two copies start while their originals are down, which cannot be told from a move. They leave the third original alone.
func TestCopyStartedDuringAnOutageStaysApart(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s, backup := backedUpSite(t)
	s.Nodes[0].Kill()
	s.Nodes[1].Kill()
	backup.Nodes = backup.Nodes[:2]
	must(t, backup.Start(t.Context()))
	if log := backup.Nodes[0].LogTail(100) + backup.Nodes[1].LogTail(100); !strings.Contains(log, "the other nodes have moved") {
		t.Fatalf("the copy is ready, but has not fenced the third original:\n%s", log)
	}
	backup.run("topic create rehearsal --replication-factor 2", "")
	backup.Kill()
	must(t, backup.Start(t.Context())) // their addresses are the recorded ones by now
	backup.run("topic create later --replication-factor 2", "")

	must(t, s.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	s.fill("orders", 3, 1)
	for _, n := range s.Nodes {
		if topics := s.only(n).run("topic list", "orders"); strings.Contains(topics, "rehearsal") {
			t.Errorf("node %d has the copy's topics:\n%s", n.ID, topics)
		}
	}
}

func TestOneNodeMoves(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	must(t, s.spare.Start(t.Context()))
	s.run("topic create orders -p 4 --replication-factor 4", "")
	verify := s.load("orders")
	n := s.Nodes[0]
	must(t, n.Stop())
	left := newSite(t).Nodes[0]
	must(t, exec.Command("cp", "-a", n.DataDir, left.DataDir).Run())
	n.Argv = append(n.Argv, "--native-addr", "off", "--peer-addr", n.Native) // peers still has the old address, and never had the spare's
	must(t, n.Start(t.Context()))
	s.eventually("cluster status", "is healthy")

	// The old host comes back. It does not know the new address, so only the other nodes can tell.
	s.refuses(left, "another process is running", append(peersOf(s.Nodes...), "--peer-addr", n.Peer)...)
	s.eventually("cluster status", "is healthy")
	verify()
}

// Two voters that were given up return together and form a quorum while the recovered node is down.
func TestOldGenerationDoesNotStopARecoveredNode(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createTopic("orders", 1)
	s.Kill()
	survivor, old := s.Nodes[0], &devcluster.Cluster{Nodes: s.Nodes[1:]}
	s.recover(survivor)
	must(t, old.Start(t.Context()))
	must(t, survivor.Start(t.Context()))
	s.Nodes = s.Nodes[:1]
	s.run("topic create recovered --replication-factor 1", "")
	s.fill("recovered", 3, 1)

	old.Kill()
	for _, n := range old.Nodes {
		must(t, n.Launch())
	}
	for _, n := range old.Nodes {
		s.refuses(n, "ringlog cluster recover --join")
	}
	s.run("consume recovered --until end --json", `"offset":2`)
}

func TestClusterFoundedWithoutItsDisksDoesNotMixWithThem(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t, "cluster-id=production")
	s.run("topic create orders --replication-factor 3", "")
	s.fill("orders", 3, 1)
	s.Kill()
	for _, n := range s.Nodes {
		must(t, os.Rename(n.DataDir, n.DataDir+".unmounted"))
	}
	must(t, s.Start(t.Context()))
	s.run("topic create stray", "")
	mount := func(n *devcluster.Node) {
		must(t, n.Stop())
		must(t, os.RemoveAll(n.DataDir))
		must(t, os.Rename(n.DataDir+".unmounted", n.DataDir))
	}
	mount(s.Nodes[0])
	s.run("topic create still-running --replication-factor 2", "")
	s.refuses(s.Nodes[0], "ringlog cluster recover --join")
	s.run("topic create unharmed --replication-factor 2", "")

	// One node of the other generation, without a quorum, neither stops the real ones nor takes part.
	mount(s.Nodes[1])
	stray := s.Nodes[2]
	stray.Kill()
	must(t, stray.Launch())
	s.Nodes = s.Nodes[:2]
	must(t, s.Start(t.Context()))
	s.eventually("consume orders --until end --json", `"offset":2`) // the election waits for the third replica
	s.refuses(stray, "another generation")
	must(t, os.RemoveAll(stray.DataDir))
	must(t, stray.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
}
