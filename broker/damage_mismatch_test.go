package broker_test

import (
	"testing"
	"time"

	"ringlog/internal/adminwire"
	"ringlog/record"
)

func TestFollowerIsRefilledIfItsLeadersBatchesDoNotFit(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.changeResponses("broker.range", func(response []byte) ([]byte, error) {
			record.Batch(response[8:]).SetBaseOffset(77)
			return response, nil
		})
		c.lose(2, 2, 3)
		pass(5 * time.Second)
		if d := c.nodes[2].Repair().Damage.List(); len(d) != 1 || d[0].State != adminwire.DamageRepairing {
			c.Errorf("%+v", d)
		}
		pass(20 * time.Second)
		c.expectStored(2, c.nodes[1].stored(2))
	})
}

// Every source seems to have other leader epochs than the damaged log.
func TestMatchedReplicaSuppliesBatchesOfAnotherEpoch(t *testing.T) {
	for name, c := range map[string]struct {
		damaged map[int64][]int32 // brokers by offset
		lost    string
	}{
		"an intact source":              {damaged: map[int64][]int32{2: {1, 3}}},
		"every replica is damaged":      {damaged: map[int64][]int32{0: {1}, 2: {2}, 4: {3}}},
		"the source has lost an offset": {damaged: map[int64][]int32{2: {1, 3}, 4: {1, 2, 3}}, lost: "4"},
	} {
		t.Run(name, func(t *testing.T) {
			withFiveRecords(t, func(r *clusterRig) {
				want := r.nodes[1].stored(2)
				r.changeResponses("broker.range", func(response []byte) ([]byte, error) {
					record.Batch(response[8:]).SetLeaderEpoch(77)
					return response, nil
				})
				for offset, brokers := range c.damaged {
					r.lose(offset, brokers...)
				}
				pass(30 * time.Second)
				if c.lost != "" {
					if gaps, err := r.nodes[1].acceptGap(adminwire.GapRequest{}); err != nil || gaps.Lost.String() != c.lost {
						t.Errorf("%+v, %v", gaps, err)
					}
					pass(30 * time.Second)
				}
				r.expectStored(2, want)
				for id := int32(1); id <= 3; id++ {
					if left := r.nodes[id].ordersLog().Quarantined(); len(left) > 0 {
						t.Errorf("broker %d has quarantined %v", id, left)
					}
				}
			})
		})
	}
}
