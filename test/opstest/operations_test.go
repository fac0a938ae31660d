package opstest

import (
	"context"
	"errors"
	"flag"
	"os"
	"os/exec"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/rebalance"
	"ringlog/test/kit/testenv"
)

func TestGrowAndShrinkUnderLoad(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.run("topic create orders -p 8", "")
	verify := s.load("orders")
	s.fails(s.argv("cluster decommission 3"), "needs 3 replicas")
	must(t, s.spare.Start(t.Context()))
	planned := runJSON[rebalance.Plan](s, "cluster balance")
	if executed := runJSON[rebalance.Plan](s, "cluster balance --execute"); len(planned.Moves) < 6 || len(executed.Moves) != len(planned.Moves) {
		t.Errorf("planned %d moves and executed %d", len(planned.Moves), len(executed.Moves))
	}
	s.run("cluster balance", "0 partitions to move")
	s.run("cluster voters replace 1 4", "Voters: 2, 3, 4")
	s.fails(s.argv("cluster voters remove 2 3 4"), "quorum would be lost")
	s.run("cluster decommission 4", "was removed")
	s.eventually("cluster voters", "Voters: 1, 2, 3")
	must(t, devcluster.Await(t.Context(), "the removed broker to exit", func(context.Context) error {
		if s.spare.Running() {
			return errors.New("it is running")
		}
		return nil
	}))
	s.fails(s.spare.Argv, "decommissioned")
	verify()
	s.eventually("cluster status", "is healthy")
}

func TestReplaceDiskAndHost(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t, "leader.imbalance.check.interval.seconds=1")
	s.run("topic create orders -p 3", "")
	verify := s.load("orders")
	s.fill("orders", 3, 0)
	s.Kill()
	must(t, os.RemoveAll(s.Nodes[0].DataDir))
	// Alone, the wiped founder must not found another cluster.
	s.fails(append(s.Nodes[0].Argv, "--set", "initial.broker.registration.timeout.ms=300"), "is unreachable")
	must(t, s.Start(t.Context()))
	s.eventually("cluster status", "is healthy")

	s.Nodes[2].Kill()
	must(t, s.spare.Start(t.Context()))
	s.eventually("cluster status", "fenced")
	s.fails(s.argv("cluster voters remove 1"), "quorum would be lost")
	s.run("cluster decommission 3", "was removed")
	s.eventually("cluster voters", "Voters: 1, 2, 4")
	verify()
}

func TestRunbookUpgradeReleasedDirectory(t *testing.T) {
	t.Parallel()
	s := newSite(t, "log.retention.ms=-1", "offsets.retention.minutes=50000000")
	first := s.Nodes[0]
	must(t, os.Mkdir(first.DataDir, 0o700))
	must(t, exec.Command("tar", "-xzof", "../releasetest/testdata/616ddf1/killed.tar.gz", "-C", first.DataDir).Run())
	must(t, first.Start(t.Context()))
	records := s.run("consume orders -p 0 --until end --json", "zstdzstd")
	s.run("topic create live --replication-factor 1", "")
	verify := s.load("live")
	for _, n := range s.Nodes[1:] {
		must(t, n.Launch())
	}
	s.eventually("cluster voters", "Voters: 1, 2, 3")
	s.block("nodes.md#turn-a-single-broker-into-a-cluster", first).run("Done")
	must(t, first.Stop())
	verify()
	s.run("consume orders -p 0 --until end --json", records)
	s.run("consume table --until end", "kept\nnew\n")
	s.run("group describe billing --json", `"committed": 2`)
	s.fails(append(first.Argv, "--peers=", "--peer-addr="), "belongs to a cluster")
}

func TestReassignmentResumesAndCancels(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	s := startSite(t)
	s.run("topic create big --replication-factor 1 -c follower.replication.throttled.replicas=*", "")
	s.fill("big", 400, 10_000)
	s.run("config set broker all follower.replication.throttled.rate=1000", "")
	s.assign("big", 2, 3)
	s.run("cluster balance --cancel", "Canceled 1 move")
	s.run("cluster balance", "0 partitions to move")
	for i, replicas := range [][]int32{{1, 2, 3}, {2}, {3, 1, 2}} {
		s.assign("big", replicas...)
		s.Nodes[i].Kill()
		must(t, s.Nodes[i].Start(t.Context()))
		s.run("cluster balance --execute --throttle 0", "Done")
	}
	s.run("consume big --from 399 --until end --json", `"offset":399`)
}

func TestUncleanElection(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	must(t, s.spare.Start(t.Context()))
	s.run("topic create manual automatic -c min.insync.replicas=1", "")
	s.run("config set topic automatic unclean.leader.election.enable=true", "")
	topics := []string{"manual", "automatic"}
	for _, topic := range topics {
		s.assign(topic, 4, 3)
	}
	must(t, s.AwaitInSync(t.Context()))
	for _, topic := range topics {
		s.fill(topic, 5, 1)
	}
	s.run("group reset billing --topic manual --to 2 --execute", "")
	must(t, s.Nodes[2].Stop())
	for _, topic := range topics {
		s.fill(topic, 5, 1)
	}
	must(t, s.spare.Stop())
	must(t, s.Nodes[2].Start(t.Context()))
	s.eventually("cluster status", "1 offline")
	s.fails(s.argv("cluster decommission 4"), "last copy")
	s.run("cluster elect manual --unclean", `may be lost; affected groups: ["billing"]`)
	must(t, s.spare.Start(t.Context()))
	s.eventually("cluster status", "is healthy")
	s.run("cluster elect", "manual-0: elected")
	s.run("topic describe manual --json", `"high_watermark": 5`)
}

var copySeconds = flag.Int("copy-seconds", 10, "length of the copy in BenchmarkThrottledGrowth")

// BenchmarkThrottledGrowth adds a fourth broker under load, and compares the copy with its throttle and its ETA.
func BenchmarkThrottledGrowth(b *testing.B) {
	s := startSite(b)
	s.run("topic create big live -p 8", "")
	s.fill("big", *copySeconds*1024*4/3, 8<<10)
	verify := s.load("live")
	must(b, s.spare.Start(b.Context()))
	cluster := rebalance.New(s.client())
	plan, err := cluster.Plan(b.Context(), rebalance.Goal{}, 8<<20)
	must(b, err)
	began := time.Now()
	must(b, cluster.Execute(b.Context(), plan, func(*rebalance.Plan) {}))
	took := time.Since(began).Seconds()
	b.ReportMetric(float64(plan.Bytes)/took/float64(plan.Throttle), "rate/throttle")
	b.ReportMetric(took / *plan.ETASeconds, "time/eta")
	verify()
}
