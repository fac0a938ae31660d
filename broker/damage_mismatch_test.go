package broker_test

import (
	"testing"
	"time"

	"ringlog/internal/base/features"
	"ringlog/record"
)

func TestFollowerIsRefilledIfItsLeadersBatchesDoNotFit(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.changeResponses("broker.range", func(response []byte) ([]byte, error) {
			record.Batch(response[8:]).SetLeaderEpoch(77)
			return response, nil
		})
		c.lose(2, 2, 3)
		pass(5 * time.Second)
		if d := c.nodes[2].Damage(); len(d) != 1 || d[0].State != features.DamageRepairing {
			c.Errorf("%+v", d)
		}
		pass(20 * time.Second)
		c.expectStored(2, c.nodes[1].stored(2))
	})
}
