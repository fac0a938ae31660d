package broker_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/internal/repairer"
	"ringlog/broker/tier/objstore"
	"ringlog/engine"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/record"
	"ringlog/replication/repair"
)

func TestDecisionsOfAGapDoNotOutliveATruncation(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		topic := c.nodes[1].topic("orders")
		epoch := topic.Partitions[0].LeaderEpoch
		c.commit(meta.RecordGaps{Topic: topic.ID, Gaps: []meta.Gap{{From: 8, To: 9, Epoch: epoch, Acceptance: 1}}, Transactions: []meta.GapTransaction{
			{ProducerID: 7, First: 3, Last: 6, Through: 9, Epoch: epoch}, {ProducerID: 8, First: 5, Last: 7, Through: 9, Epoch: epoch}}})
		c.elect("orders", 2)
		n := c.nodes[2]
		c.check(n.send(plainRecord()).result())
		want := []repair.Decision{{ProducerID: 7, First: 3, Last: 4, Through: 5, Epoch: epoch}}
		if got := n.Probe(n.topic("orders")).DecidedBefore(); !slices.Equal(got, want) {
			c.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestAcceptGapFailsUnlessTheFollowersTakeIt(t *testing.T) {
	for _, method := range []string{"broker.range", "broker.readable"} {
		withFiveRecords(t, func(c *clusterRig) {
			c.lose(2, 1, 2, 3)
			c.recordingGaps.Store(new(func(command meta.Command) (meta.Result, error) {
				c.failCalls(method)
				return c.Propose(c.Context(), command)
			}))
			ctx, cancel := context.WithTimeout(c.Context(), time.Second)
			defer cancel()
			_, err := c.nodes[1].AcceptGap(ctx, c.nodes[1].topic("orders"), adminwire.GapRequest{})
			if c.expectError(err, broker.ErrLogOffline); c.nodes[1].stored(2) == nil {
				c.Errorf("without %s the leader has no gap: %v", method, err)
			}
		})
	}
}

func TestLogAgreesWithAGapOnlyAfterReadingIt(t *testing.T) {
	withSalvage(t, func(c *clusterRig) {
		original := c.nodes[2].stored(2)
		c.loseAndAccept(2)
		c.nodes[2].overwrite(2, original)
		for i, n := range c.nodes[1:] {
			topic, intact, unreadable := n.topic("orders"), i == 0, i == 2
			if unreadable {
				n.closeDisk()
			}
			if agreed, err := n.Probe(topic).Conform(); (len(agreed) > 0) != intact || (err != nil) != unreadable {
				c.Errorf("broker %d agrees at %v, error %v", n.NodeID(), agreed, err)
			}
		}
	})
}

func TestGapIncludesWhatIsLostDuringTheComparison(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		c.lose(2, 1, 2, 3)
		c.lose(4, 2, 3)
		var lost atomic.Bool
		c.changeResponses("broker.readable", func(response []byte) ([]byte, error) {
			if !lost.Swap(true) {
				c.lose(4, 1)
			}
			return response, nil
		})
		if gaps, err := c.nodes[1].acceptGap(adminwire.GapRequest{DryRun: true}); err != nil || gaps.Lost.Count() != 2 {
			c.Errorf("%+v, %v", gaps, err)
		}
	})
}

// Such a log can use no source, so every quarantined offset looks lost.
func TestLogThatHasNotTakenTheLeadFindsNoLoss(t *testing.T) {
	withFiveRecords(t, func(c *clusterRig) {
		n := c.nodes[1]
		c.lose(2, 1)
		c.lose(4, 1, 2, 3)
		n.changeRole(func(r *engine.Role) { r.Kind, r.Matched = engine.RoleFollower, false })
		ctx, cancel := context.WithTimeout(c.Context(), time.Second)
		defer cancel()
		if gaps, err := n.AcceptGap(ctx, n.topic("orders"), adminwire.GapRequest{DryRun: true}); err == nil || len(gaps.Lost) > 0 {
			c.Errorf("%+v, %v", gaps, err)
		}
	})
}

func TestAcceptGapFailsIfTheLastSourceIsASilentStore(t *testing.T) {
	var segments valve
	broker.WrapRemoteStores(t, func(store objstore.Store) objstore.Store { return slowStore{store, &segments} })
	withTieredCluster(t, meta.LevelMax, func(c tieredRig) {
		c.changeResponses("broker.range", func(response []byte) ([]byte, error) {
			record.Batch(response[8:]).SetBaseOffset(77)
			return response, nil
		})
		segments.shut()
		defer segments.open()
		c.lose(1, 1)
		if _, err := c.nodes[1].acceptGap(adminwire.GapRequest{}); err == nil || !strings.Contains(err.Error(), repairer.ErrStoreAbsent.Error()) {
			c.Errorf("error %v", err)
		}
	})
}
