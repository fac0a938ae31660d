package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/meta"
)

// A consumer has read further on a replica that is still down. It must wait for that replica, not reset its position.
func TestLoneElectedLeaderDoesNotResetConsumers(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader := c.nodes[1]
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		c.check(leader.send(plainRecord()).result())
		c.fence(2)
		c.fence(3)
		self, _ := leader.Image().Broker(1)
		topic := leader.topic("orders")
		c.commit(meta.ApplyReviews{Verdicts: []meta.Verdict{
			{Op: meta.VerdictWithdraw, Topic: topic.ID, PartitionEpoch: topic.Partitions[0].PartitionEpoch, Broker: 1, BrokerEpoch: self.Epoch},
		}})
		pass(30 * time.Second)
		ask := func(timestamp int64) (listErr, epochErr error) {
			_, listErr = leader.ListOffset(c.Context(), leader.topic("orders"), 0, broker.LeaderEpochAny, timestamp)
			_, _, epochErr = leader.EpochEnd(c.Context(), leader.topic("orders"), 0, broker.LeaderEpochAny, 0)
			return listErr, epochErr
		}
		c.expectBatches(leader.fetch(0), 0)
		c.expectError(leader.fetch(5).Err, broker.ErrNotLeader)
		listErr, epochErr := ask(broker.TimestampLatest)
		c.expectError(listErr, broker.ErrOffsetNotAvailable)
		c.expectError(epochErr, broker.ErrNotLeader)
		listErr, _ = ask(broker.TimestampEarliest)
		c.check(listErr)

		late, _ := leader.Image().Broker(3)
		c.commit(meta.UnfenceBroker{ID: 3, Epoch: late.Epoch})
		pass(5 * time.Second)
		c.expectError(leader.fetch(5).Err, broker.ErrOffsetOutOfRange)
		listErr, epochErr = ask(broker.TimestampLatest)
		c.check(listErr)
		c.check(epochErr)
	})
}
