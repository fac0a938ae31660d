package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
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

func TestLeaderYieldsToACopyWithAnotherEpoch(t *testing.T) {
	for _, damaged := range [][]int32{{1}, {1, 3}} {
		withFiveRecords(t, func(c *clusterRig) {
			want := c.nodes[2].stored(2)
			c.changeResponses("broker.range", func(response []byte) ([]byte, error) {
				record.Batch(response[8:]).SetLeaderEpoch(77)
				return response, nil
			})
			c.lose(2, damaged...)
			pass(5 * time.Second)
			for _, id := range damaged {
				if d := c.nodes[id].Damage(); len(d) != 1 || d[0].State != features.DamageRepairing || len(d[0].Lost) > 0 {
					c.Errorf("broker %d: %+v", id, d)
				}
			}
			_, err := c.nodes[1].acceptGap(features.GapRequest{})
			c.expectError(err, broker.ErrLogOffline)
			pass(30 * time.Second)
			c.expectStored(2, want)
		})
	}
}
