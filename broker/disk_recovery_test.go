package broker_test

import "testing"

func TestDiskIsYieldedToTheMostCompleteReplica(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.acknowledgeWithout(2)
		c.nodes[1].YieldDisk(c.Context(), 0)
		settle()
		c.expectLeader(3)
		c.heal()
	})
}
