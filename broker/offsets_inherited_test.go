package broker_test

import (
	"testing"

	"ringlog/broker"
)

func TestNewLeaderConfirmsInheritedRecordsBeforeAnEmptyRead(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		old, next := c.nodes[1], c.nodes[2]
		confirm := func(offset int64) error { return next.ConfirmInherited(c.Context(), next.topic("orders"), 0, offset) }
		c.check(old.send(plainRecord()).result())
		settle()
		c.nodes[3].frames.shut()
		c.check(old.send(plainRecord(), acks(broker.AcksLeader)).result())
		settle()
		c.depose(old)
		settle()
		c.check(next.send(plainRecord(), acks(broker.AcksLeader)).result())

		// The new leader cannot tell whether offset 1 was committed. It knows that of offsets 0 and 2.
		c.expectBatches(next.fetch(1))
		c.expectError(confirm(1), broker.ErrOffsetNotAvailable)
		for _, offset := range []int64{0, 2, 3} {
			c.check(confirm(offset))
		}
		c.nodes[3].frames.open()
		c.check(confirm(1))
		if part := next.fetch(1); len(part.Batches) == 0 {
			c.Fatalf("no record after the confirmation: %v", part.Err)
		}
	})
}
