package broker_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/meta"
)

func (c *clusterRig) reassignOrders(replicas ...int32) {
	c.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: c.nodes[3].topic("orders").ID, Replicas: replicas}}})
}

// expectHeld checks how many logs have a tombstone, and how many of them brokers 1 and 2 report as held.
func (c *clusterRig) expectHeld(tombstones, held int) {
	c.Helper()
	pass(time.Minute)
	reported := append(c.nodes[1].Repair().Report().Held, c.nodes[2].Repair().Report().Held...)
	if got := len(c.nodes[3].Image().Tombstones()); got != tombstones || len(reported) != held {
		c.Fatalf("%d tombstones, want %d; held %+v, want %d", got, tombstones, reported, held)
	}
}

// The rig's logs have no real files, so nothing can be set aside.
func TestRemovedReplicaWithTheOnlyCopyIsHeld(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		id := c.nodes[1].topic("orders").ID
		c.fence(3)
		c.nodes[3].frames.shut()
		c.check(c.nodes[1].send(plainRecord()).result())
		c.nodes[1].frames.shut()
		c.nodes[2].frames.shut()
		c.fence(2)
		c.fence(1)
		third, _ := c.nodes[3].Image().Broker(3)
		c.commit(meta.UnfenceBroker{ID: 3, Epoch: third.Epoch})
		c.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: id, Leader: 3, Unclean: true}}})

		c.nodes[3].calls.shut()
		c.nodes[3].metadata.shut()
		c.reassignOrders(3)
		c.expectHeld(0, 0) // broker 3 has not seen the tombstones
		if kept := c.nodes[1].Image().Tombstones(); len(kept) != 2 {
			c.Fatalf("without a response from the leader, the tombstones are %v", kept)
		}
		c.heal()
		c.expectHeld(2, 2)
		held := c.nodes[1].Repair().Report().Held[0]
		if held.Topic != "orders" || !strings.Contains(held.Error, "cannot set aside") {
			c.Errorf("%+v", held)
		}
		c.check(c.nodes[1].Repair().Drop(held.Log.String()))
		c.expectHeld(1, 1)
		c.commit(meta.DeleteTopics{IDs: []meta.TopicID{id}})
		c.createTopic(c.nodes[3], "orders", 3)
		c.expectHeld(0, 0)
	})
}

func TestRemovedReplicaDropsOnlyAnUnacknowledgedTail(t *testing.T) {
	for held, required := range []broker.Acks{broker.AcksAll, broker.AcksLeader} {
		withCluster(t, func(c *clusterRig) {
			c.check(c.nodes[1].send(plainRecord()).result())
			c.depose(c.nodes[1])
			c.nodes[1].send(plainRecord(), acks(required))
			c.nodes[1].send(plainRecord(), acks(required))
			settle()
			c.reassignOrders(2, 3)
			c.nodes[1].metadata.open()
			c.expectHeld(held, held)
			for _, log := range c.nodes[1].Repair().Report().Held {
				if !strings.Contains(log.Error, "cannot set aside") {
					c.Errorf("%+v", log)
				}
			}
		})
	}
}

func TestEqualEpochsDoNotReleaseARemovedLogOfAnotherHistory(t *testing.T) {
	for held, forked := range []bool{false, true} {
		withCluster(t, func(c *clusterRig) {
			c.commit(meta.RaiseLevel{Level: meta.LevelMax})
			c.elect("orders", 3)
			c.check(c.nodes[3].send(plainRecord()).result())
			old := c.nodes[1]
			var stored *meta.Image
			if settle(); forked {
				stored = old.Image()
			}
			old.metadata.shut()
			old.Close()
			c.fence(1)
			c.reassignOrders(3, 2)
			c.startOn(1, old.store, old.Defaults(), stored)
			c.expectHeld(held, held)
		})
	}
}

func TestForeignDeletionLeavesAnUnlistedLog(t *testing.T) {
	for kept, foreign := range []bool{false, true} {
		withCluster(t, func(c *clusterRig) {
			c.commit(meta.RaiseLevel{Level: meta.LevelMax})
			old, id := c.nodes[1], c.nodes[1].topic("orders").ID
			old.metadata.shut()
			old.Close()
			c.fence(1)
			c.commit(meta.DeleteTopics{IDs: []meta.TopicID{id}})
			c.foreignDeletions = map[meta.LogID]bool{meta.LogID(id): foreign}
			c.startOn(1, old.store, old.Defaults(), nil)
			c.expectHeld(0, 0)
			if logs := len(old.store.LogsOn(0)); logs != kept || c.nodes[1].TopicDeleted(id) == foreign {
				c.Errorf("foreign: %t; %d logs are left; salvage ends: %t", foreign, logs, c.nodes[1].TopicDeleted(id))
			}
		})
	}
}

func TestInSyncReplicaIsKeptUntilItsLeaderResponds(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		c.check(c.nodes[1].send(plainRecord()).result())
		c.elect("orders", 3)
		c.nodes[3].calls.shut()
		c.reassignOrders(3, 2)
		c.expectError(c.nodes[2].Unregister(c.Context(), 1), context.DeadlineExceeded)
		c.expectHeld(1, 0)
		pass(2 * time.Minute)
		c.expectHeld(1, 1)
		if counts := c.nodes[1].Repair().Report().Counts(); counts.Uncompared != 1 {
			c.Errorf("without a leader: %+v", counts)
		}
		c.expectError(c.nodes[2].Unregister(c.Context(), 1), meta.ErrInvalidRequest)
		c.heal()
		c.expectHeld(0, 0)
	})
}
