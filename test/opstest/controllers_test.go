package opstest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/clusterstatus"
	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/testenv"
)

// newDedicatedSite lays out brokers with ids from 1 and three controllers with ids from 101.
func newDedicatedSite(t *testing.T, brokers int, settings ...string) *site {
	cluster := newCluster(t, devcluster.Options{Nodes: brokers, Controllers: 3, Settings: append(settings, "offsets.topic.num.partitions=2")})
	return &site{Cluster: cluster, t: t}
}

// activeController waits until the cluster is healthy and the three controllers are its voters.
func (s *site) activeController() (active *devcluster.Node) {
	s.t.Helper()
	client := s.client()
	must(s.t, devcluster.Await(s.t.Context(), "the controllers to vote", func(ctx context.Context) error {
		status, err := clusterstatus.Fetch(ctx, client, devcluster.Timeout/8)
		voters := 0
		for i, c := range status.Controllers {
			if c.Voter {
				voters++
			}
			if c.ID == status.Controller {
				active = s.Controllers[i]
			}
		}
		if err != nil || !status.Healthy || voters != 3 || len(status.Brokers) != len(s.Nodes) ||
			slices.ContainsFunc(status.Brokers, func(b *clusterstatus.Broker) bool { return b.Quorum != "observer" }) {
			return fmt.Errorf("%v: %+v", err, status)
		}
		return nil
	}))
	return active
}

func TestDedicatedControllers(t *testing.T) {
	t.Parallel()
	s := newDedicatedSite(t, 3)
	must(t, s.Start(t.Context()))
	active, broker := s.activeController(), s.Nodes[0]
	s.createTopic("orders", 6)
	s.fails(s.argv("topic create wide --replication-factor 4"), "3 broker")
	metadata, err := kadm.NewClient(s.client()).Metadata(t.Context())
	must(t, err)
	if ids := metadata.Brokers.NodeIDs(); !slices.Equal(ids, []int32{1, 2, 3}) || !slices.Contains(ids, metadata.Controller) {
		t.Errorf("clients are told of brokers %v and controller %d", ids, metadata.Controller)
	}
	quorum, err := kmsg.NewPtrDescribeQuorumRequest().RequestWith(t.Context(), s.client())
	must(t, err)
	if len(quorum.Nodes) != 3 || fmt.Sprint(quorum.Nodes[0].Listeners[0].Host, ":", quorum.Nodes[0].Listeners[0].Port) != s.Controllers[0].Peer {
		t.Errorf("DescribeQuorum lists %+v", quorum.Nodes)
	}
	if files, _ := filepath.Glob(filepath.Join(active.DataDir, "logs", "*")); len(files) > 0 {
		t.Errorf("a controller stores %v", files)
	}
	awaitProbe(t, active, "/metrics", 200, "ringlog_cluster_active_controllers 3")
	awaitProbe(t, active, "/restartz", 200, "safe to stop one node\n")
	s.fails(s.argv("cluster voters add 1"), "process.roles=broker")

	verify := s.load("orders")
	s.loseDisks(active)
	s.eventually("cluster status", fmt.Sprintf("controller %d is fenced", active.ID))
	awaitProbe(t, broker, "/restartz", 503, fmt.Sprintf("node %d is down", active.ID))
	awaitProbe(t, broker, "/ui/", 200, fmt.Sprintf("Controller %d is fenced", active.ID))
	s.eventually("doctor --admin-addr off --data-dir "+t.TempDir(), fmt.Sprintf("controller %d at %s is down", active.ID, active.Peer))
	broker.Kill() // the new leader of the quorum moves its partitions
	s.eventually("cluster status", "broker 1 is fenced")
	s.refuses(broker, "holds 6 replica(s)", "--set", "process.roles=controller")
	s.refuses(broker, "holds 6 replica(s)", "--set", "process.roles=controller", "--data-dir", t.TempDir())
	must(t, broker.Start(t.Context()))
	s.refuses(active, "is a controller and votes", "--set", "process.roles=broker", "--kafka-addr", "127.0.0.1:0", "--peers", s.Nodes[1].Peer)
	must(t, active.Start(t.Context()))
	active = s.activeController()
	must(t, active.Stop())
	verify()

	s.run(fmt.Sprint("cluster decommission ", active.ID), "was removed")
	s.run("cluster voters", "(tolerates 0 failures)") // no broker has inherited the vote
	must(t, os.RemoveAll(active.DataDir))
	must(t, active.Start(t.Context()))
	active = s.activeController()
	s.eventually(fmt.Sprint("cluster decommission ", active.ID), "was removed")
	s.expectAdviceOnExit(active, deletable)
}

func TestRunbookRecoveryFromADedicatedController(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newDedicatedSite(t, 2)
	s.block("controllers.md#dedicated-controllers", s.Nodes[0]).serve(s.Controllers...).serve(s.Nodes...)
	must(t, s.Start(t.Context()))
	survivor := s.activeController()
	s.run("topic create orders -p 2", "") // with the default of two replicas
	s.fill("orders", 6, 1)
	s.loseDisks(slices.DeleteFunc(slices.Clone(s.Controllers), func(n *devcluster.Node) bool { return n == survivor })...)
	s.Kill()
	for _, n := range append(slices.Clone(s.Nodes), survivor) {
		s.block("controllers.md#lost-controllers", n).run("term")
	}
	if output := s.recover(survivor); !strings.Contains(output, "--join on every broker") || strings.Contains(output, "--unclean") {
		t.Fatal(output)
	}
	for _, n := range s.Nodes {
		s.recover(n, "--join")
	}
	must(t, s.Start(t.Context()))
	s.activeController()
	if records := strings.Count(s.run("consume orders --until end --json", ""), `"offset"`); records != 6 {
		t.Errorf("%d of 6 records are left", records)
	}

	// Empty controllers do not found a second cluster next to running brokers.
	s.loseDisks(s.Controllers...)
	for _, n := range s.Controllers {
		must(t, n.Launch())
	}
	must(t, devcluster.Await(t.Context(), "an attempt to join", func(context.Context) error {
		if log := s.Controllers[0].LogTail(1); !strings.Contains(log, "joining through") {
			return fmt.Errorf("the log ends with %s", log)
		}
		return nil
	}))
}

func TestRecoveryFromABrokerWithNewerMetadata(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newDedicatedSite(t, 2)
	must(t, s.Start(t.Context()))
	s.activeController()
	stale, survivor := s.Controllers[2], s.Nodes[0]
	must(t, stale.Stop())
	s.run("topic create orders -p 2 --replication-factor 1", "") // one partition on each broker
	s.fill("orders", 6, 1)
	s.Kill()
	s.loseDisks(s.Controllers[:2]...)
	if output := s.recover(survivor); strings.Contains(output, "--unclean") {
		t.Fatal(output)
	}
	s.recover(stale, "--join")
	s.recover(s.Nodes[1], "--join")
	for _, n := range s.Controllers {
		n.Argv = slices.Concat(n.Argv, peersOf(append(slices.Clone(s.Controllers), survivor)...))
	}
	must(t, survivor.Start(t.Context()))
	must(t, s.Start(t.Context()))
	s.activeController()
	if records := strings.Count(s.run("consume orders --until end --json", ""), `"offset"`); records != 6 {
		t.Errorf("%d of 6 records are left", records)
	}
}

func TestMoveToDedicatedControllers(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := newDedicatedSite(t, 3)
	var final [][]string
	for _, n := range slices.Concat(s.Nodes, s.Controllers) {
		final = append(final, n.Argv)
		n.Argv = slices.Concat(n.Argv, peersOf(s.Nodes...))
	}
	for _, n := range s.Nodes {
		n.Argv = append(n.Argv, "--set", "process.roles=broker,controller")
	}
	must(t, (&devcluster.Cluster{Nodes: s.Nodes}).Start(t.Context()))
	s.run("topic create orders -p 3", "")
	verify := s.load("orders")
	must(t, s.Start(t.Context()))
	s.run("cluster voters", "Voters: 1, 2, 3 ")
	for i, n := range slices.Concat(s.Nodes, s.Controllers) {
		awaitProbe(t, n, "/restartz", 200, "safe to stop one node\n")
		must(t, n.Stop())
		n.Argv = final[i]
		must(t, n.Start(t.Context()))
	}
	s.activeController()
	verify()
}
