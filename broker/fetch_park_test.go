package broker_test

import (
	"testing"

	"ringlog/broker"
)

func TestParkedFetchNoticesAnElection(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		old, done := c.nodes[1], make(chan struct{})
		f, topic := old.NewFetch(), old.topic("orders")
		f.BytesMax, f.Done = 1<<20, func(*broker.Fetch) { close(done) }
		part := f.Add()
		part.Topic, part.LeaderEpoch, part.BytesMax = topic, topic.Partitions[0].LeaderEpoch, 1<<20
		parked := f.Park(c.Context())
		if parked == nil {
			c.Fatal("the fetch is not parked")
		}
		defer parked.Close()

		c.elect("orders", 2)
		c.check(c.nodes[2].send(plainRecord()).result())
		<-parked.Ready()
		f = parked.Resume()
		defer f.Release()
		f.Start(c.Context())
		<-done
		if f.Bytes() > 0 {
			c.Error("a consumer with the old leader epoch got records of the new one")
		}
		c.expectError(f.Parts[0].Err, broker.ErrFencedLeaderEpoch)
	})
}
