package broker_test

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/internal/base/limits"
	"ringlog/meta"
)

// overdueRig is a cluster in which broker 2 coordinates all groups, and broker 1 leads "orders".
type overdueRig struct {
	*clusterRig
	aheadMillis atomic.Int64 // of the wall clock
}

func withOverdueRig(t *testing.T, groupsBytes int64, settings map[string]string, test func(c *overdueRig)) {
	synctest.Test(t, func(t *testing.T) {
		c := &overdueRig{clusterRig: formCluster(t)}
		c.adjust = func(o *broker.Options) {
			clock := o.Clock
			o.GroupsBytesMax = groupsBytes
			o.Clock = func() (int64, bool) {
				millis, mayExpire := clock()
				return millis + c.aheadMillis.Load(), mayExpire
			}
		}
		configs := map[string]string{"offsets.retention.check.interval.ms": "1000"}
		maps.Copy(configs, settings)
		c.startAll(map[int32]map[string]string{1: configs, 2: configs, 3: configs})
		_, err := c.nodes[2].FindGroupCoordinator(c.Context(), "any")
		c.check(err)
		settle()
		c.elect(meta.OffsetsTopic, 2)
		test(c)
	})
}

// skipEightDays moves the coordinator away meanwhile, because it does not count a jump of the clock as the age of its own commits.
func (c *overdueRig) skipEightDays() {
	settle()
	c.elect(meta.OffsetsTopic, 3)
	c.aheadMillis.Add((8 * 24 * time.Hour).Milliseconds())
	pass(2 * time.Second)
	c.elect(meta.OffsetsTopic, 2)
	pass(10 * time.Second)
}

func (c *overdueRig) commitOffset(id string, offset int64) {
	c.Helper()
	commit := &group.OffsetCommit{GroupID: id, Generation: -1, RetentionMillis: -1, Topics: []group.OffsetCommitTopic{
		{Topic: "orders", ID: c.nodes[2].topic("orders").ID, Partitions: []group.OffsetCommitPartition{{Offset: offset}}},
	}}
	committed, err := broker.AskGroup[*group.OffsetCommitted](c.Context(), c.nodes[2].Broker, id, commit)
	c.check(err)
	c.check(committed.Topics[0].Partitions[0].Err)
}

func (c *overdueRig) expectKept(id string, want bool) {
	c.Helper()
	fetched, err := broker.AskGroup[*group.OffsetsFetched](c.Context(), c.nodes[2].Broker, id, &group.OffsetFetchGroup{GroupID: id, All: true, MemberEpoch: -1})
	c.check(err)
	if kept := len(fetched.Topics) > 0; kept != want {
		c.Errorf("group %s: kept is %v", id, kept)
	}
}

func TestOldOffsetsExpireOnlyWhenTheLeaderSaysThatTheirRecordsAreGone(t *testing.T) {
	withOverdueRig(t, 0, nil, func(c *overdueRig) {
		for range 4 {
			c.check(c.nodes[1].send(plainRecord()).result())
		}
		c.commitOffset("behind", 0)
		c.commitOffset("within", 3)
		_, err := c.nodes[1].DeleteRecords(c.Context(), c.nodes[1].topic("orders"), 0, 3)
		c.check(err)
		c.nodes[1].calls.shut()
		c.skipEightDays()
		c.expectKept("behind", true)
		if c.nodes[2].SampleLag(); len(c.nodes[2].LagWatch().Snapshot().Groups) > 0 {
			t.Errorf("the lag monitor has %+v", c.nodes[2].LagWatch().Snapshot())
		}
		c.heal()
		pass(10 * time.Second)
		c.expectKept("behind", false)
		c.expectKept("within", true)
	})
}

func TestOffsetsExpireByTheRetentionThatTheOperatorHasSet(t *testing.T) {
	withOverdueRig(t, 0, map[string]string{"offsets.retention.minutes": "10080"}, func(c *overdueRig) {
		c.commitOffset("within", 0)
		c.skipEightDays()
		c.expectKept("within", false)
	})
}

func TestOldestOverdueGroupsGiveWayAtTheMemoryLimit(t *testing.T) {
	const groupBytes, groups = 512 + 5 + 64, 16
	withOverdueRig(t, groups*groupBytes, nil, func(c *overdueRig) {
		for i := groups - 1; i >= 0; i-- { // in another order than their names
			c.commitOffset(fmt.Sprintf("old%02d", i), 0)
			pass(time.Millisecond)
		}
		c.skipEightDays()
		uses := c.nodes[2].TableUses(1000)
		if use := uses[slices.IndexFunc(uses, func(u limits.Use) bool { return u.Table == limits.Groups })]; use.Used != 0 {
			t.Errorf("overdue groups count towards the warning: %+v", use)
		}
		c.nodes[2].expiryPaused.Store(true)
		for i := range 4 {
			c.commitOffset(fmt.Sprintf("new%02d", i), 0)
		}
		pass(5 * time.Second)
		c.expectKept("old15", true)
		c.nodes[2].expiryPaused.Store(false)
		pass(5 * time.Second)
		for i := range groups {
			c.expectKept(fmt.Sprintf("old%02d", i), i < groups-5)
		}
		c.expectKept("new00", true)
	})
}

func TestLogRangeIncludesRecordsAboveTheHighWatermark(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.acknowledgeWithout(2, 3)
		orders := group.TopicPartition{Topic: c.nodes[1].topic("orders").ID}
		for _, n := range c.nodes[1:] {
			if got, known := n.LogRange(orders); !known || got.End != 1 {
				t.Errorf("broker %d: %+v, known: %v", n.NodeID(), got, known)
			}
		}
	})
}

func TestLogRangeIncludesTieredStorage(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		orders := group.TopicPartition{Topic: c.nodes[1].topic("orders").ID}
		c.check(c.alter("local.retention.bytes=0"))
		pass(10 * time.Second)
		c.expectLocalStarts([3]int64{3, 3, 3})
		for _, n := range c.nodes[1:] {
			if got, known := n.LogRange(orders); !known || got != (group.LogRange{Start: 0, End: 4}) {
				t.Errorf("broker %d: %+v, known: %v", n.NodeID(), got, known)
			}
		}
		c.openGap(3)
		if got, known := c.nodes[2].LogRange(orders); known {
			t.Errorf("before the store is checked: %+v", got)
		}
	})
}
