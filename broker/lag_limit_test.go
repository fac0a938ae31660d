package broker_test

import (
	"testing"

	"ringlog/group"
)

func TestPartitionsBeyondTheLagLimitAreUnobserved(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		for members := range 2 {
			look := c.nodes[1].LookAtLimit(c.Context(), &group.GroupPositions{Topics: []group.TopicPositions{{Topic: "orders"}}, Activity: group.Activity{Members: members}})
			if len(look.Topics) != members || members > 0 && look.Topics[0].Unobserved != 1 {
				c.Errorf("with %d members: %+v", members, look.Topics)
			}
		}
	})
}
