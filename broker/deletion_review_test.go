package broker_test

import (
	"slices"
	"testing"
	"time"

	"ringlog/meta"
)

// withThreeRecords runs a test at each level at which deletions differ. The simulated disks have no room for salvage.
func withThreeRecords(t *testing.T, test func(c *clusterRig)) {
	for _, level := range []meta.FeatureLevel{meta.LevelRecovery, meta.LevelMax} {
		withCluster(t, func(c *clusterRig) {
			c.Logf("level %d", level)
			c.commit(meta.RaiseLevel{Level: level})
			for range 3 {
				c.check(c.nodes[1].send(plainRecord()).result())
			}
			settle()
			test(c)
		})
	}
}

// deleteAlone stands for retention by settings or a clock that only the leader has.
func (c *clusterRig) deleteAlone(offset int64) {
	store, log := c.nodes[1].LocalLog(c.nodes[1].topic("orders"), 0)
	c.check(store.AdvanceStart(c.Context(), log.ID(), offset))
}

func (c *clusterRig) expectFollower(id int32, start int64, held int) {
	c.Helper()
	n := c.nodes[id]
	_, log := n.LocalLog(n.topic("orders"), 0)
	if got, report := log.Frontiers().Start, n.Salvage(); got != start || len(report.Held) != held {
		c.Fatalf("broker %d starts at %d and holds %v", id, got, report.Held)
	}
}

func TestFollowersKeepWhatOnlyTheirLeaderDeleted(t *testing.T) {
	withThreeRecords(t, func(c *clusterRig) {
		c.deleteAlone(2)
		pass(4 * time.Second)
		c.expectFollower(2, 0, 1)
		c.expectFollower(3, 0, 1)

		c.fence(3)
		b, _ := c.nodes[3].Image().Broker(3)
		c.commit(meta.UnfenceBroker{ID: 3, Epoch: b.Epoch})
		if pass(4 * time.Second); !slices.Contains(c.orders().ISR, 3) {
			c.Fatal("a replica that keeps records stays out of the ISR")
		}
		c.check(c.nodes[3].DropSalvage(c.nodes[3].Salvage().Held[0].Log.String()))
		settle()
		c.expectFollower(3, 2, 0)

		c.elect("orders", 2)
		pass(5 * time.Second)
		c.expectFollower(2, 0, 0)
		c.expectBatches(c.nodes[2].fetch(0), 0, 1, 2)
	})
}

// leaveBehind appends two records that broker 3 does not get.
func (c *clusterRig) leaveBehind() {
	c.depose(c.nodes[3])
	for range 2 {
		c.check(c.nodes[1].send(plainRecord()).result())
	}
	c.elect("orders", 2) // in another epoch it discards the frames that are held back
	c.elect("orders", 1)
}

func (c *clusterRig) bringBack() {
	c.nodes[3].metadata.open()
	b, _ := c.nodes[3].Image().Broker(3)
	c.commit(meta.UnfenceBroker{ID: 3, Epoch: b.Epoch})
	c.heal()
	pass(5 * time.Second)
}

func TestFollowerBehindTheStartKeepsItsLog(t *testing.T) {
	withThreeRecords(t, func(c *clusterRig) {
		c.leaveBehind()
		c.deleteAlone(4)
		c.bringBack()
		c.expectFollower(3, 0, 1)
	})
}

func TestDeletionByAUserReachesAnAbsentFollower(t *testing.T) {
	for _, offset := range []int64{2, 4} {
		withThreeRecords(t, func(c *clusterRig) {
			c.leaveBehind()
			_, err := c.nodes[1].DeleteRecords(c.Context(), c.nodes[1].topic("orders"), 0, offset)
			c.check(err)
			c.expectFollower(2, offset, 0)
			c.bringBack()
			c.expectFollower(3, offset, 0)
		})
	}
}

func TestFollowerLearnsOfAShorterRetentionBeforeItReports(t *testing.T) {
	withThreeRecords(t, func(c *clusterRig) {
		c.nodes[3].metadata.shut()
		c.commit(meta.AlterConfigs{Resources: []meta.ConfigAlteration{{Scope: meta.ConfigOfTopic, Topic: c.nodes[1].topic("orders").ID,
			Changes: []meta.ConfigChange{{Name: "retention.ms", Value: "1"}}}}})
		c.deleteAlone(3)
		pass(4 * time.Second)
		c.expectFollower(2, 3, 0)
		c.expectFollower(3, 0, 0)
		c.heal()
		pass(6 * time.Second)
		c.expectFollower(3, 3, 0)
	})
}

func TestRemovedReplicaKeepsWhatOnlyItsLeaderDeleted(t *testing.T) {
	for _, byUser := range []bool{false, true} {
		withThreeRecords(t, func(c *clusterRig) {
			c.leaveBehind()
			kept := 1
			if c.deleteAlone(2); byUser {
				_, err := c.nodes[1].DeleteRecords(c.Context(), c.nodes[1].topic("orders"), 0, 2)
				c.check(err)
				kept = 0
			}
			c.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: c.nodes[1].topic("orders").ID, Replicas: []int32{1, 2}}}})
			c.nodes[3].metadata.open()
			pass(time.Minute)
			if n := c.nodes[3]; len(n.Image().Tombstones()) != kept || len(n.Salvage().Held) != kept {
				c.Errorf("deleted by a user: %t; tombstones %v, held %v", byUser, n.Image().Tombstones(), n.Salvage().Held)
			}
		})
	}
}

func TestOrdinaryRetentionWithOtherSegmentBoundariesRaisesNoAlarm(t *testing.T) {
	for name, value := range map[string]string{"log.retention.ms": "150000", "log.retention.bytes": "500"} {
		configs := map[int32]map[string]string{}
		for id, roll := range map[int32]string{1: "50000", 2: "30000", 3: "130000"} {
			configs[id] = map[string]string{name: value, "log.roll.ms": roll}
		}
		withConfiguredCluster(t, configs, func(c *clusterRig) {
			c.commit(meta.RaiseLevel{Level: meta.LevelMax})
			for range 16 { // past the first check of retention
				c.check(c.nodes[1].send(plainRecord()).result())
				pass(20 * time.Second)
			}
			_, log := c.nodes[1].LocalLog(c.nodes[1].topic("orders"), 0)
			start := log.Frontiers().Start
			if start == 0 {
				c.Fatalf("%s: nothing is deleted", name)
			}
			for _, n := range c.nodes[2:] {
				if _, log := n.LocalLog(n.topic("orders"), 0); log.Frontiers().Start < start || len(n.Salvage().Held) > 0 {
					c.Errorf("%s: the leader starts at %d, broker %d at %d; held %v", name, start, n.NodeID(), log.Frontiers().Start, n.Salvage().Held)
				}
			}
		})
	}
}
