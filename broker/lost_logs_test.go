package broker_test

import (
	"context"
	"testing"
	"time"

	"ringlog/meta"
)

func TestReplacementWaitsForAFencedBrokerButNotForAnEndedEpoch(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		n := c.nodes[3]
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		c.fence(3)
		settle()
		topic := n.topic("orders")
		self, _ := n.Image().Broker(3)
		log, _ := topic.Partitions[0].Log(3)
		commit := func(epoch int64) error {
			ctx, cancel := context.WithTimeout(c.Context(), 5*time.Second)
			defer cancel()
			return n.CommitReplacement(ctx, meta.ReplaceLostLog{Topic: topic.ID, LeaderEpoch: topic.Partitions[0].LeaderEpoch,
				Broker: 3, BrokerEpoch: epoch, Lost: log.ID, New: meta.LogID{1}})
		}
		c.expectError(commit(self.Epoch), context.DeadlineExceeded)
		c.expectError(commit(self.Epoch-1), meta.ErrStaleBroker)
	})
}
