package broker_test

import (
	"context"
	"path"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/tier/objstore"
	"ringlog/meta"
)

// slowStore holds back reads of segments while its valve is shut.
type slowStore struct {
	objstore.Store
	segments *valve
}

func (s slowStore) ReadAt(ctx context.Context, key string, dst []byte, position int64) error {
	if path.Ext(key) == ".segment" {
		if err := s.segments.wait(ctx); err != nil {
			return err
		}
	}
	return s.Store.ReadAt(ctx, key, dst, position)
}

// loseLog replaces a broker's log of partition 0 with an empty one.
func (c *clusterRig) loseLog(n *rigNode, name string) {
	topic := n.topic(name)
	self, _ := n.Image().Broker(n.NodeID())
	log, _ := topic.Partitions[0].Log(self.ID)
	c.commit(meta.ReportLogs{Broker: self.ID, BrokerEpoch: self.Epoch, Logs: []meta.LogReport{{Topic: topic.ID, LogID: log.ID, State: meta.LogLost}}})
}

// withLeaderBehindTheTier elects broker 3 with an empty log. A slow store keeps it from resetting that log to the end
// of the remote one for five seconds, in which tiering is due once. The test must not be parallel.
func withLeaderBehindTheTier(t *testing.T, test func(c tieredRig, leader *rigNode)) {
	var segments valve
	broker.WrapRemoteStores(t, func(store objstore.Store) objstore.Store { return slowStore{store, &segments} })
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		segments.shut()
		n := c.nodes[3]
		topic := n.topic("orders")
		n.frames.shut()
		c.loseLog(n, "orders")
		c.fence(2)
		c.fence(1)
		c.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: topic.ID, Leader: 3, Unclean: true}}})
		if _, end, _ := n.LogEnd(topic.ID, 0); n.topic("orders").Partitions[0].Leader != 3 || end != 0 {
			c.Fatalf("broker 3 ends at offset %d in %+v", end, n.topic("orders").Partitions[0])
		}
		test(c, n)
	})
}

func TestLeaderBehindTheTierKeepsTheRemoteLog(t *testing.T) {
	withLeaderBehindTheTier(t, func(c tieredRig, leader *rigNode) {
		pass(20 * time.Second)
		if _, end, _ := leader.LogEnd(leader.topic("orders").ID, 0); end != 3 || c.remote().Start != 0 || c.remote().End != 3 {
			c.Fatalf("the leader ends at offset %d and the remote log is %+v, want both to end at 3", end, c.remote())
		}
		// A broker that is elected again has the role of its earlier epoch until its shard takes the next.
		epoch := leader.topic("orders").Partitions[0].LeaderEpoch
		if current, next := leader.HasTakenLead("orders", epoch), leader.HasTakenLead("orders", epoch+1); !current || next {
			c.Errorf("tiering may run in the current epoch: %t, in the next: %t", current, next)
		}
	})
}

// A consumer would take the end of the empty log for a truncation, and go back to read the remote records again.
func TestLeaderBehindTheTierReportsNoEpochEnd(t *testing.T) {
	withLeaderBehindTheTier(t, func(c tieredRig, leader *rigNode) {
		epochEnd := func() (int64, error) {
			_, end, err := leader.EpochEnd(c.Context(), leader.topic("orders"), 0, broker.LeaderEpochAny, c.remote().EndEpoch)
			return end, err
		}
		_, err := epochEnd()
		c.expectError(err, broker.ErrNotLeader)
		pass(10 * time.Second)
		if end, err := epochEnd(); err != nil || end != 3 {
			c.Fatalf("after the reset the epoch ends at %d, %v", end, err)
		}
	})
}
