package opstest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/base/wallclock"
)

const day = 24 * time.Hour

// clockSite is a cluster whose clocks the test sets, and whose brokers look for expired data often.
type clockSite struct {
	*site
	admin *kadm.Client
}

func startClockSite(t *testing.T, nodes, controllers int) clockSite {
	cluster := newCluster(t, devcluster.Options{
		Nodes: nodes, Controllers: controllers,
		Settings: []string{"offsets.topic.num.partitions=3", "log.retention.check.interval.ms=50", "offsets.retention.check.interval.ms=50", "offsets.retention.minutes=10080"},
		Place:    func(n *devcluster.Node) { n.Argv = []string{"env", wallclock.Variable + "=" + n.DataDir + ".clock"} },
	})
	must(t, cluster.Start(t.Context()))
	s := &site{Cluster: cluster, t: t}
	return clockSite{s, kadm.NewClient(s.client())}
}

func (s clockSite) setClock(offset time.Duration, nodes ...*devcluster.Node) {
	for _, n := range nodes {
		must(s.t, wallclock.WriteOffset(n.DataDir+".clock", offset))
	}
}

// store creates a topic with one partition and 10 records for each broker.
func (s clockSite) store(topic string, configs map[string]*string) {
	_, err := s.admin.CreateTopic(s.t.Context(), int32(len(s.Nodes)), int16(len(s.Nodes)), configs, topic)
	must(s.t, err)
	s.fill(topic, 10*len(s.Nodes), 10)
}

func (s clockSite) commitGroups() {
	for i := range 9 {
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, 5, -1)
		must(s.t, s.admin.CommitAllOffsets(s.t.Context(), fmt.Sprint("group-", i), offsets))
	}
}

// awaitPreferredLeaders makes every broker lead its share of each topic.
func (s clockSite) awaitPreferredLeaders() {
	must(s.t, devcluster.Await(s.t.Context(), "preferred leaders", func(ctx context.Context) error {
		_, _ = s.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
		metadata, err := s.admin.Metadata(ctx)
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < len(p.Replicas) || len(p.Replicas) > 0 && p.Leader != p.Replicas[0] {
				err = fmt.Errorf("%s-%d has leader %d and ISR %v", p.Topic, p.Partition, p.Leader, p.ISR)
			}
		})
		return err
	}))
}

func (s clockSite) awaitExpiry(topic string) {
	must(s.t, devcluster.Await(s.t.Context(), "the expiry of "+topic, func(ctx context.Context) error {
		starts, err := s.admin.ListStartOffsets(ctx, topic)
		if len(starts[topic]) == 0 {
			return fmt.Errorf("no partitions: %w", err)
		}
		starts.Each(func(o kadm.ListedOffset) {
			if o.Offset < 10 {
				err = fmt.Errorf("partition %d starts at %d (%v)", o.Partition, o.Offset, o.Err)
			}
		})
		return err
	}))
}

// awaitRetention returns when every broker has applied retention to a new topic, and so to the older ones.
func (s clockSite) awaitRetention(canary string) {
	s.store(canary, map[string]*string{"retention.ms": new("300")})
	s.awaitExpiry(canary)
}

func (s clockSite) expectRecords(topic string) {
	s.t.Helper()
	if got := strings.Count(s.run("consume "+topic+" --until end", ""), "\n"); got != 10*len(s.Nodes) {
		s.t.Errorf("%s has %d of %d records", topic, got, 10*len(s.Nodes))
	}
}

func (s clockSite) expectGroups() {
	s.t.Helper()
	for i := range 9 {
		offsets, err := s.admin.FetchOffsets(s.t.Context(), fmt.Sprint("group-", i))
		if committed, _ := offsets.Lookup("orders", 0); err != nil || committed.At != 5 {
			s.t.Errorf("group-%d has lost its offset: %v, %v", i, offsets, err)
		}
	}
}

func TestOneWrongClockExpiresNothing(t *testing.T) {
	t.Parallel()
	s := startClockSite(t, 3, 0)
	s.store("orders", nil)
	s.commitGroups()
	wrong := s.Nodes[2]
	must(t, wrong.Stop())
	s.setClock(8*day, wrong)
	must(t, wrong.Start(t.Context()))
	s.awaitPreferredLeaders()
	s.awaitRetention("canary")
	s.expectRecords("orders")
	s.expectGroups()
	if t.Failed() {
		return
	}
	s.eventually("cluster status", "the clock of node 3 is 8.0 days ahead of the agreed time")

	s.setClock(-8*day, wrong) // while it runs; by its own clock it would reject these records, or stamp them as expired
	s.eventually("cluster expiry", "The clock of node 3 is 8.0 days behind the agreed time")
	s.store("later", nil)
	must(t, wrong.Stop())
	s.setClock(0, wrong)
	must(t, wrong.Start(t.Context()))
	s.awaitPreferredLeaders()
	s.awaitRetention("second-canary")
	s.expectRecords("later")
	s.awaitCommand("a status without clocks", func(context.Context) error {
		if output, err := s.exec(s.argv("cluster status")); err != nil || strings.Contains(output, "clock") || strings.Contains(output, "expiry") {
			return errors.New(output)
		}
		return nil
	})
}

// The whole cluster is down for two days, and one broker returns with settings that keep nothing.
func TestShortestStaticRetentionDoesNotWin(t *testing.T) {
	t.Parallel()
	s := startClockSite(t, 3, 0)
	s.store("orders", nil)
	s.store("daily", map[string]*string{"retention.ms": new("86400000")})
	s.commitGroups()
	must(t, s.Stop())
	s.setClock(2*day, s.Nodes...)
	s.Nodes[2].Argv = append(s.Nodes[2].Argv, "--set", "log.retention.ms=1ms", "--set", "log.retention.bytes=1", "--set", "offsets.retention.minutes=1")
	must(t, s.Start(t.Context()))
	s.awaitPreferredLeaders()
	s.awaitRetention("canary")
	s.expectRecords("orders")
	s.expectGroups()
	if t.Failed() {
		return
	}
	s.awaitExpiry("daily")
	s.eventually("cluster status --json", "broker 3 keeps data longer than its own settings say, because of those of brokers [1]")
	s.run("cluster status", "offsets.retention.minutes is 10080 on broker 1, 10080 on broker 2, 1 on broker 3")

	s.run("config set broker all log.retention.ms=1ms --yes", "")
	s.awaitExpiry("orders")
}

func TestStandaloneBrokerWaitsAfterAGap(t *testing.T) {
	t.Parallel()
	s := startClockSite(t, 1, 0)
	node := s.Nodes[0]
	s.store("orders", nil)
	s.store("brief", nil)
	s.commitGroups()
	must(t, node.Stop())
	s.setClock(8*day, node)
	for range 2 { // a restart does not end the wait
		node.Kill()
		must(t, node.Start(t.Context()))
	}
	s.store("sized", map[string]*string{"retention.bytes": new("1"), "segment.ms": new("300")})
	s.run("topic trim brief --partition 0 --to 10 --yes", "")
	s.awaitRetention("written-during-the-wait")
	must(t, devcluster.Await(t.Context(), "retention by size", func(ctx context.Context) error {
		s.fill("sized", 1, 10)
		if starts, err := s.admin.ListStartOffsets(ctx, "sized"); err != nil || starts["sized"][0].Offset <= 0 {
			return fmt.Errorf("%v, %v", starts, err)
		}
		return nil
	}))
	s.expectRecords("orders")
	s.expectGroups()
	if t.Failed() {
		return
	}
	s.run("cluster status", "broker 1 has paused expiry: its clock is 8.0 days ahead of the time that it last knew")
	s.fails(s.argv("cluster expiry resume --execute"), "its clock is 8.0 days ahead of the clock of this command")
	s.setClock(0, node)
	s.eventually("cluster expiry", "running")
	s.awaitRetention("canary")
	s.expectRecords("orders")
	s.expectGroups()
}

func TestSynchronizedClockEndsTheWaitAfterAGap(t *testing.T) {
	t.Parallel()
	s := startClockSite(t, 1, 0)
	node := s.Nodes[0]
	synchronize := func(offset time.Duration) { must(t, wallclock.WriteSynchronizedOffset(node.DataDir+".clock", offset)) }
	awaitExpiry := func(topic string) {
		must(t, devcluster.Await(t.Context(), "the expiry of "+topic, func(ctx context.Context) error {
			if starts, err := s.admin.ListStartOffsets(ctx, topic); err != nil || starts[topic][0].Offset != 10 {
				return fmt.Errorf("%v, %v", starts, err)
			}
			return nil
		}))
	}
	for topic, retention := range map[string]time.Duration{"short": day, "long": 5 * day} {
		s.store(topic, map[string]*string{"retention.ms": new(fmt.Sprint(retention.Milliseconds())), "ringlog.retention.strict": new("true")})
	}
	must(t, node.Stop())
	synchronize(3 * day)
	must(t, node.Start(t.Context()))
	s.run("cluster expiry", "running")
	awaitExpiry("short")

	must(t, node.Stop())
	s.setClock(6*day, node)
	must(t, node.Start(t.Context()))
	s.run("cluster status", "is not synchronized")
	s.expectRecords("long")
	synchronize(6 * day)
	awaitExpiry("long")
}

func TestRunbookOperatorEndsAPauseWithoutAMajority(t *testing.T) {
	t.Parallel()
	s := startClockSite(t, 1, 1)
	s.store("orders", nil)
	must(t, s.Stop())
	s.setClock(8*day, s.Controllers[0])
	must(t, s.Start(t.Context()))
	s.eventually("cluster status", "no majority agrees on the time, and the clock of node 101 is 8.0 days ahead of its own")
	s.store("brief", map[string]*string{"retention.ms": new("1")})
	s.fails(s.argv("cluster expiry resume --execute"), "the clock of node 101 is 8.0 days ahead of that time")
	s.Controllers[0].Kill()
	s.block("expiry.md#clocks-and-expiry", s.Nodes[0]).run("paused")
	s.run("cluster expiry resume", "paused")
	s.expectRecords("brief")
	s.block("expiry.md#agreed-time", s.Nodes[0]).run("running (confirmed)")
	s.awaitExpiry("brief")
	s.expectRecords("orders")
}
