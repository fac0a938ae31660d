package opstest

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

func (s *site) recoverArgv(n *devcluster.Node, flags ...string) []string {
	return append([]string{ringlogtest.Binary(s.t), "cluster", "recover", "--data-dir", n.DataDir}, flags...)
}

// recover confirms `cluster recover`, expects it to succeed, and returns its output.
func (s *site) recover(n *devcluster.Node, flags ...string) string {
	s.t.Helper()
	output, err := s.exec(s.recoverArgv(n, append(flags, "--yes")...))
	if err != nil {
		s.t.Fatalf("recover: %v\n%s", err, output)
	}
	return output
}

func (s *site) loseDisks(nodes ...*devcluster.Node) {
	(&devcluster.Cluster{Nodes: nodes}).Kill()
	for _, n := range nodes {
		must(s.t, os.RemoveAll(n.DataDir))
	}
}

// seedOrders stores 30 records in the topic orders, and offset 7 of orders-0 for the group billing.
func (s *site) seedOrders() {
	s.createTopic("orders", 3)
	s.fill("orders", 30, 1)
	admin := kadm.NewClient(s.client())
	must(s.t, devcluster.Await(s.t.Context(), "a commit", func(ctx context.Context) error {
		return admin.CommitAllOffsets(ctx, "billing", kadm.Offsets{"orders": {0: {Topic: "orders", At: 7, LeaderEpoch: -1}}})
	}))
	must(s.t, s.AwaitInSync(s.t.Context()))
}

// expectOrders waits for a healthy cluster that holds what seedOrders stored and accepts more.
func (s *site) expectOrders() {
	s.t.Helper()
	must(s.t, s.AwaitInSync(s.t.Context()))
	s.fill("orders", 3, 1)
	if got := strings.Count(s.run("consume orders --until end --json", ""), `"offset"`); got != 33 {
		s.t.Fatalf("%d records, want 33", got)
	}
	offsets, err := kadm.NewClient(s.client()).FetchOffsets(s.t.Context(), "billing")
	must(s.t, err)
	if at := offsets["orders"][0].At; at != 7 {
		s.t.Fatalf("committed offset %d, want 7", at)
	}
	s.eventually("cluster voters", "Voters: 1, 2, 3 ")
}

func (s *site) transactionalProducerID() (id int64) {
	must(s.t, devcluster.Await(s.t.Context(), "a producer id", func(ctx context.Context) (err error) {
		id, _, err = s.client(kgo.TransactionalID("payments")).ProducerID(ctx)
		return err
	}))
	return id
}

func TestRunbookRecoverAfterTwoDisksAreLost(t *testing.T) {
	t.Parallel()
	s := startSite(t, "transaction.state.log.num.partitions=1")
	idBefore := s.transactionalProducerID()
	s.seedOrders()
	survivor := s.Nodes[2]
	s.fails(s.recoverArgv(survivor), "is locked by process")
	s.Kill()
	s.loseDisks(s.Nodes[0], s.Nodes[1])
	s.fails(s.recoverArgv(s.Nodes[0]), "the data directory is empty")
	for _, lost := range s.Nodes[:2] { // from here they cannot be told from voters behind a firewall
		silent := fmt.Sprintf("Voter %d does not respond at %s", lost.ID, lost.Peer)
		s.fails(s.recoverArgv(survivor), silent)
		s.fails(s.recoverArgv(survivor, "--json"), "to confirm: --yes")
		if output := s.recover(survivor, "--dry-run"); !strings.Contains(output, silent) {
			t.Fatalf("want %q in:\n%s", silent, output)
		}
	}

	must(t, s.Nodes[0].Launch()) // empty nodes may start first, and do not count as voters
	must(t, s.Nodes[1].Launch())
	var report struct {
		LastTerm  uint64 `json:"last_term"`
		LastIndex uint64 `json:"last_index"`
		Refusal   string
		Silent    []any `json:"silent_voters"`
	}
	must(t, devcluster.Await(t.Context(), "the empty nodes to respond, so that nothing needs confirmation", func(context.Context) error {
		report.Silent = nil
		must(t, json.Unmarshal([]byte(s.recover(survivor, "--dry-run", "--json")), &report))
		if len(report.Silent) > 0 {
			return fmt.Errorf("silent: %v", report.Silent)
		}
		return nil
	}))
	if report.LastTerm == 0 || report.LastIndex == 0 || report.Refusal != "" {
		t.Fatalf("dry run: %+v", report)
	}
	if output := s.block("recovery.md#recover-from-the-loss-of-a-majority", survivor).run("").output; strings.Contains(output, "--unclean") {
		t.Fatalf("no partition needs an unclean election:\n%s", output)
	}
	s.fails(s.recoverArgv(survivor), "already recovered")
	must(t, s.Start(t.Context()))
	s.expectOrders()
	if id := s.transactionalProducerID(); id <= idBefore {
		t.Errorf("the transactional id has producer id %d, and had %d before the recovery", id, idBefore)
	}

	survivor.Kill() // the replacements hold everything too
	s.eventually("group describe billing", "orders")
	s.fails(s.recoverArgv(survivor), "the metadata quorum is not lost")
}

func TestRecoverNamesPartitionsThatNeedAnUncleanElection(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.run("topic create local --replication-factor 1", "") // the first partition goes to broker 1
	s.seedOrders()
	survivor := s.Nodes[1]
	must(t, survivor.Stop())
	s.fails(s.recoverArgv(survivor), "node 1 responds at "+s.Nodes[0].Peer)
	s.loseDisks(s.Nodes[0], s.Nodes[2])
	output := s.recover(survivor)
	for _, want := range []string{"stored on other nodes only:\n  local-0\n", "still running:", "orders-0 orders-1 orders-2", "ringlog cluster elect --unclean local\n"} {
		if !strings.Contains(output, want) {
			t.Fatalf("want %q in:\n%s", want, output)
		}
	}
	must(t, s.Start(t.Context()))
	s.run("cluster elect --unclean local", "may be lost")
	s.expectOrders()
}

// The copy starts at other addresses, and the original's are watched.
func TestRunbookRecoveredCopyNeverDialsTheOriginal(t *testing.T) {
	t.Parallel()
	original, rehearsal := startSite(t), newSite(t)
	original.seedOrders()
	must(t, original.Stop())
	survivor := rehearsal.Nodes[0]
	must(t, os.CopyFS(survivor.DataDir, os.DirFS(original.Nodes[0].DataDir)))
	var dialed atomic.Int32
	for _, n := range original.Nodes {
		for _, address := range []string{n.Peer, n.Kafka, n.Native} {
			listener, err := net.Listen("tcp", address)
			must(t, err)
			t.Cleanup(func() { _ = listener.Close() })
			go func() {
				for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
					dialed.Add(1)
					_ = conn.Close()
				}
			}()
		}
	}
	rehearsal.fails(rehearsal.recoverArgv(survivor), "accepts connections")
	dialed.Store(0)
	rehearsal.block("nodes.md#copies-and-new-addresses", survivor, "./backup", survivor.DataDir).run("")
	must(t, survivor.Start(t.Context()))
	rehearsal.eventually("cluster status", "fenced")
	must(t, rehearsal.Start(t.Context()))
	rehearsal.expectOrders()
	if n := dialed.Load(); n > 0 {
		t.Fatalf("the original's addresses were dialed %d times", n)
	}
}

func TestRecoverFromALearner(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	must(t, s.spare.Start(t.Context()))
	s.run("topic create orders --replication-factor 4", "")
	s.fill("orders", 5, 1)
	all := &devcluster.Cluster{Nodes: append(slices.Clone(s.Nodes), s.spare)}
	must(t, all.AwaitInSync(t.Context()))
	all.Kill()
	s.loseDisks(s.Nodes...)
	s.recover(s.spare)
	s.Cluster = all
	for _, n := range s.Nodes { // with only the three lost nodes listed, they would found a new cluster
		n.Argv = append(n.Argv, "--peers", fmt.Sprintf("%s,%s,%s,%s", s.Nodes[0].Peer, s.Nodes[1].Peer, s.Nodes[2].Peer, s.spare.Peer))
	}
	must(t, s.Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	s.run("consume orders --until end --json", `"offset":4`)
	s.eventually("cluster voters", "Voters: 1, 2, 3 ")
}

func TestRecoverASecuredCluster(t *testing.T) {
	t.Parallel()
	secured := newCluster(t, devcluster.Options{Nodes: 3, Secure: true})
	s, admin := &site{Cluster: secured, t: t}, " --command-config "+secured.ClientConfig
	must(t, s.Start(t.Context()))
	s.eventually("topic create orders --if-not-exists"+admin, "orders")
	must(t, s.AwaitInSync(t.Context()))
	must(t, s.Nodes[0].Stop())
	s.fails(s.recoverArgv(s.Nodes[0]), "node 2 may be running")
	s.loseDisks(s.Nodes[1:]...)
	s.recover(s.Nodes[0])
	must(t, s.Start(t.Context()))
	must(t, s.AwaitInSync(t.Context()))
	s.run("topic list"+admin, "orders")
}

// Node 1 is recovered although node 2 has more: a later record, and the only replica of a topic.
func TestRunbookSecondSurvivorJoinsWithItsLogs(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	first, second := s.Nodes[0], s.Nodes[1]
	s.run("topic create local --replication-factor 1", "")
	s.assign("local", 2)
	s.run("topic create late", "")
	s.seedOrders()
	s.fill("local", 4, 1)
	must(t, first.Stop())
	s.fill("late", 1, 1)
	second.Kill()
	s.loseDisks(s.Nodes[2])
	report := s.recover(first)
	must(t, first.Start(t.Context()))
	s.fails(s.recoverArgv(second), "already recovered from another node")
	s.fails(second.Argv, "recover --join")
	s.block("recovery.md#several-survivors", second).run("")
	must(t, second.Start(t.Context()))
	must(t, s.Nodes[2].Start(t.Context()))
	s.run("cluster elect --unclean local", "broker 2 leads")
	if _, named, _ := strings.Cut(report, "elect --unclean"); strings.Contains(strings.SplitN(named, "\n", 2)[0], "__consumer_offsets") {
		// The metadata changed during node 1's shutdown, so it may have missed records.
		s.eventually("cluster elect --unclean __consumer_offsets orders late", "")
	}
	s.expectOrders()
	s.run("consume local --until end --json", `"offset":3`)
	s.run("consume late --until end --json", `"offset":0`)
}

// The voters know the recovered node only as a learner, and it has forgotten their addresses.
func TestSplitFromALearnerIsReportedOnBothSides(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	must(t, s.spare.Start(t.Context()))
	s.only(s.spare).eventually("cluster voters", "Voters: 1, 2, 3 ")
	(&devcluster.Cluster{Nodes: append(slices.Clone(s.Nodes), s.spare)}).Kill()
	s.recover(s.spare)
	must(t, s.spare.Start(t.Context()))
	must(t, s.Start(t.Context()))
	s.awaitRemedy("cluster-split", "--join")
	s.only(s.spare).awaitRemedy("cluster-split", "--join")
}

// The restored majority may issue the recovered node's leader epochs again.
func TestRecoveredNodeDoubtsItsLogsInARestoredMajority(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	survivor, old := s.Nodes[0], &devcluster.Cluster{Nodes: s.Nodes[1:]}
	s.createOn("orders", survivor.ID)
	s.fill("orders", 3, 1)
	s.Kill()
	s.recover(survivor)
	must(t, survivor.Start(t.Context())) // it registers its address
	must(t, survivor.Stop())
	must(t, old.Start(t.Context()))
	s.recover(survivor, "--join")
	obstacle := filepath.Join(survivor.DataDir, "doubted-logs.new") // it must not join unless it has recorded the doubts
	must(t, os.Mkdir(obstacle, 0o700))
	s.fails(survivor.Argv, "doubted-logs")
	must(t, os.Remove(obstacle))
	must(t, survivor.Start(t.Context()))
	s.expectRecords("orders", 3)
}
