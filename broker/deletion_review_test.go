package broker_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/meta"
	"ringlog/record"
)

// withThreeRecords runs a test on a partition with three records. The simulated disks have no room for salvage.
func withThreeRecords(t *testing.T, test func(c *clusterRig)) {
	withCluster(t, func(c *clusterRig) {
		for range 3 {
			c.check(c.nodes[1].send(plainRecord()).result())
		}
		settle()
		test(c)
	})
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
	if got, report := log.Frontiers().Start, n.Repair().Report(); got != start || len(report.Held) != held {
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
		c.check(c.nodes[3].Repair().Drop(c.nodes[3].Repair().Report().Held[0].Log.String()))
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

// Below feature level 3, a leader of release 0.8.0 remembered a user's deletion without recording it.
func TestFollowersAdoptADeletionThatOnlyTheirLeaderReports(t *testing.T) {
	withThreeRecords(t, func(c *clusterRig) {
		deleted := fmt.Appendf(nil, `"Start":2,"Deleted":{"Offset":2,"Epoch":%d},`, c.orders().LeaderEpoch)
		c.changeResponses("broker.readable", func(response []byte) ([]byte, error) {
			return bytes.Replace(response, []byte(`"Start":2,`), deleted, 1), nil
		})
		c.deleteAlone(2)
		pass(4 * time.Second)
		c.expectFollower(2, 2, 0)
		c.expectFollower(3, 2, 0)
	})
}

func TestFollowerLearnsOfAShorterRetentionBeforeItReports(t *testing.T) {
	withThreeRecords(t, func(c *clusterRig) {
		c.nodes[3].metadata.shut()
		c.configure("retention.ms", "1")
		c.deleteAlone(3)
		pass(4 * time.Second)
		c.expectFollower(2, 3, 0)
		c.expectFollower(3, 0, 0)
		c.heal()
		pass(6 * time.Second)
		c.expectFollower(3, 3, 0)
	})
}

// The fault model lists this: to the absent follower, the deletion looks like a leader's mistake.
func TestFollowerThatMissedAShortRetentionKeepsTheRecords(t *testing.T) {
	withThreeRecords(t, func(c *clusterRig) {
		c.leaveBehind()
		c.configure("retention.ms", "1")
		c.deleteAlone(5)
		pass(4 * time.Second)
		c.expectFollower(2, 5, 0)
		c.configure("retention.ms", "-1")
		c.bringBack()
		c.expectFollower(3, 0, 1)
		c.check(c.nodes[3].Repair().Drop(c.nodes[3].Repair().Report().Held[0].Log.String()))
		pass(5 * time.Second)
		c.expectFollower(3, 5, 0)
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
			if n := c.nodes[3]; len(n.Image().Tombstones()) != kept || len(n.Repair().Report().Held) != kept {
				c.Errorf("deleted by a user: %t; tombstones %v, held %v", byUser, n.Image().Tombstones(), n.Repair().Report().Held)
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
				if _, log := n.LocalLog(n.topic("orders"), 0); log.Frontiers().Start < start || len(n.Repair().Report().Held) > 0 {
					c.Errorf("%s: the leader starts at %d, broker %d at %d; held %v", name, start, n.NodeID(), log.Frontiers().Start, n.Repair().Report().Held)
				}
			}
		})
	}
}

func (c *clusterRig) configure(name, value string) {
	c.commit(meta.AlterConfigs{Resources: []meta.ConfigAlteration{{Scope: meta.ConfigOfTopic, Topic: c.nodes[1].topic("orders").ID,
		Changes: []meta.ConfigChange{{Name: name, Value: value}}}}})
}

// The leader's last record fills the limit alone. A follower that lacks it estimates it at the size of its own.
func TestFollowerAsksForTheSizeOfItsLeader(t *testing.T) {
	withThreeRecords(t, func(c *clusterRig) {
		c.configure("retention.bytes", "1000")
		c.leaveBehind()
		var large record.Builder
		large.Reset(record.BuilderOptions{})
		large.Append(time.Now().UnixMilli(), nil, make([]byte, 1000))
		batch, _ := large.Build()
		c.check(c.nodes[1].send(batch).result())
		c.deleteAlone(4)
		c.nodes[1].calls.shut()
		c.nodes[3].metadata.open()
		b, _ := c.nodes[3].Image().Broker(3)
		c.commit(meta.UnfenceBroker{ID: 3, Epoch: b.Epoch})
		c.nodes[3].frames.open()
		pass(20 * time.Second)
		c.expectFollower(3, 0, 0) // no alarm without the leader's response
		c.heal()
		pass(time.Minute)
		c.expectFollower(3, 4, 0)
	})
}

// Only the leader has the smaller limit. Its log is then below the others' limit, as it could be after a compaction.
func TestFollowerChecksTheSizeAtTheDeletion(t *testing.T) {
	size := len(plainRecord())
	for limit, held := range map[int]int{8 * size: 0, 8*size + 1: 1} {
		configs := map[int32]map[string]string{1: {"log.roll.ms": "1", "log.retention.bytes": fmt.Sprint(8 * size)}}
		for id := int32(2); id <= 3; id++ {
			configs[id] = map[string]string{"log.retention.bytes": fmt.Sprint(limit)}
		}
		withConfiguredCluster(t, configs, func(c *clusterRig) {
			c.commit(meta.RaiseLevel{Level: meta.LevelMax})
			for range 9 {
				c.check(c.nodes[1].send(plainRecord()).result())
				settle()
			}
			pass(6 * time.Minute)
			c.expectFollower(1, 1, 0)
			c.expectFollower(2, int64(1-held), held)
		})
	}
}

// withRecordAboutToExpire has a first record that the followers keep, without a report, if their leader deletes it.
func withRecordAboutToExpire(t *testing.T, test func(c *clusterRig)) {
	withCluster(t, func(c *clusterRig) {
		c.configure("retention.ms", "50000")
		for range 2 {
			c.check(c.nodes[1].send(plainRecord()).result())
		}
		settle()
		test(c)
	})
}

func TestRemovedReplicaKeepsWhatIsAboutToExpire(t *testing.T) {
	withRecordAboutToExpire(t, func(c *clusterRig) {
		c.deleteAlone(1)
		settle()
		c.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: c.nodes[1].topic("orders").ID, Replicas: []int32{1, 2}}}})
		if pass(20 * time.Second); len(c.nodes[3].Repair().Report().Held) != 1 {
			c.Errorf("tombstones %v, held %v", c.nodes[3].Image().Tombstones(), c.nodes[3].Repair().Report().Held)
		}
	})
}

func TestConcurrentDeletionsShareAProposal(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		leader, names := c.nodes[1], []string{"a", "b", "c"}
		for _, name := range names {
			c.createTopic(leader, name, 1, 2, 3)
			for range 2 {
				c.check(leader.send(plainRecord(), func(p *broker.Produce) { p.Parts[0].Topic = leader.topic(name) }).result())
			}
		}
		before := leader.Image().Index
		leader.metadata.shut() // the first proposal does not end
		var requests sync.WaitGroup
		for _, name := range names {
			for _, offset := range []int64{1, 2} {
				requests.Go(func() {
					if _, err := leader.DeleteRecords(c.Context(), leader.topic(name), 0, offset); err != nil {
						c.Errorf("%s below %d: %v", name, offset, err)
					}
				})
				settle()
			}
		}
		c.heal()
		requests.Wait()
		for _, name := range names {
			if deleted := leader.topic(name).Partitions[0].Deleted; deleted.Offset != 2 || leader.Image().Index != before+2 {
				c.Errorf("%s: %+v after %d proposals", name, deleted, leader.Image().Index-before)
			}
		}
	})
}

func TestInterruptedDeletionLeavesNoGapAfterTheRemoteLog(t *testing.T) {
	withTieredCluster(t, meta.LevelMax, func(c tieredRig) {
		leader := c.nodes[1]
		leader.metadata.shut() // it gets no further than its first proposal
		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		_, err := leader.DeleteRecords(ctx, leader.topic("orders"), 0, 4)
		c.expectError(err, broker.ErrNotLeader)
		if c.heal(); leader.LocalStart("orders") > c.remote().End && !c.remote().Empty() {
			c.Errorf("the local log starts at %d after %+v", leader.LocalStart("orders"), c.remote())
		}
	})
}
