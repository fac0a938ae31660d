package broker_test

import (
	"testing"

	"ringlog/broker"
	"ringlog/group/txn"
)

func TestFollowersReportOnlyTransactionsThatAreOpen(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		expectOpen := func(n *rigNode, want bool) {
			c.Helper()
			got, err := n.ReplicaProducers(c.Context(), n.topic("orders"), 0)
			if err != nil || len(got) != 1 || got[0].ID != p.ID || got[0].InTransaction != want {
				c.Fatalf("producers: %+v, %v", got, err)
			}
		}
		stale := c.nodes[3]
		expectRejection := func() {
			c.Helper()
			_, err := stale.ReplicaProducers(c.Context(), stale.topic("orders"), 0)
			c.expectError(err, broker.ErrNotLeader)
		}
		c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
		expectOpen(stale, true)
		c.expectError(stale.Transactions().ForceMarker(c.Context(), ordersPartition, txn.Marker{Producer: txn.Producer{ID: p.ID + 1}}), broker.ErrNotLeader)
		stale.leaseLost.Store(true)
		expectRejection()
		stale.leaseLost.Store(false)
		c.fence(3)
		expectRejection()
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		expectOpen(coordinator, false)
	})
}

func TestDebuggingClientReadsAnyReplica(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader, follower := c.nodes[1], c.nodes[3]
		c.createTopic(leader, "elsewhere", 1, 2)
		c.check(leader.send(plainRecord()).result())
		c.nodes[2].frames.shut()
		c.check(leader.send(plainRecord(), acks(broker.AcksLeader)).result())
		settle()
		c.expectBatches(follower.fetch(0, func(f *broker.Fetch) { f.AnyReplica = true }), 0)
		c.expectError(follower.fetch(0).Err, broker.ErrNotLeader)
		for timestamp, want := range map[int64]int64{broker.TimestampEarliest: 0, broker.TimestampLatest: 2, 0: 0} {
			if got, err := follower.ListReplicaOffset(c.Context(), follower.topic("orders"), 0, broker.LeaderEpochAny, timestamp); err != nil || got.Offset != want {
				c.Errorf("timestamp %d: %+v, %v; want offset %d", timestamp, got, err, want)
			}
		}
		_, err := follower.ReplicaProducers(c.Context(), follower.topic("elsewhere"), 0)
		c.expectError(err, broker.ErrNotLeader)
		_, err = follower.ReplicaProducers(c.Context(), follower.topic("orders"), 7)
		c.expectError(err, broker.ErrUnknownPartition)
		c.heal()
	})
}

func TestDebuggingFetchNeedsLeaseAndMatchedLog(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		follower, anyReplica := c.nodes[3], func(f *broker.Fetch) { f.AnyReplica = true }
		c.check(c.nodes[1].send(plainRecord()).result())
		follower.leaseLost.Store(true)
		if follower.fetch(0, anyReplica).Err == nil {
			c.Error("a follower without a lease served the fetch")
		}
		follower.leaseLost.Store(false)
		follower.frames.shut()
		c.fence(1)
		settle()
		if follower.fetch(0, anyReplica).Err == nil {
			c.Error("a follower served the fetch before it matched the new leader's log")
		}
		c.heal()
		c.check(c.nodes[2].send(plainRecord()).result())
		c.check(follower.fetch(0, anyReplica).Err)
	})
}
