package broker_test

import (
	"testing"

	"ringlog/group/txn"
	"ringlog/meta"
)

// Only 600 ms pass, so a marker that waited for the timeout of its first attempt would still be unwritten.
func TestMarkerFollowsTheLeaderAsSoonAsTheOldOneIsFenced(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
		leader.calls.shut()
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		c.depose(leader)
		settle()
		if now := coordinator.topic("orders").Partitions[0].Leader; now == 1 || now == meta.NoLeader {
			c.Fatalf("the leader is %d", now)
		}
		c.expectState(coordinator, txn.CompleteCommit)
	})
}
