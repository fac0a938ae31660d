package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
)

func TestReplacedLeaderWithoutLeaseWithholdsItsSuccessorsRecords(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		old, result := c.nodes[1], make(chan fetched, 1)
		go func() { result <- old.fetch(0, func(f *broker.Fetch) { f.BytesMin, f.Wait = 1, time.Minute }) }()
		settle()
		old.leaseLost.Store(true)
		c.fence(1)
		old.metadata.shut() // it follows, but would not see a revocation
		successor := c.nodes[c.nodes[2].topic("orders").Partitions[0].Leader]
		c.check(successor.send(plainRecord()).result())
		got := <-result
		if len(got.offsets) > 0 {
			t.Fatalf("the former leader delivered batches at %v", got.offsets)
		}
		c.expectError(got.Err, broker.ErrNotLeader)
		c.expectBatches(successor.fetch(0), 0)
	})
}
