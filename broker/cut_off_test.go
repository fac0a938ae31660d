package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/txn"
)

// pastLinkTimeout is long enough for replication to close a silent link.
const pastLinkTimeout = 8 * time.Second

func TestCutOffNeedsALostLeaseAndALostPeer(t *testing.T) {
	for name, test := range map[string]struct {
		noLease, silent []int32
		want            [4]bool // by broker; 1 leads
	}{
		"the leader is cut off":                {noLease: []int32{1}, silent: []int32{1}, want: [4]bool{1: true}},
		"a follower is cut off":                {noLease: []int32{3}, silent: []int32{3}, want: [4]bool{3: true}},
		"only the quorum is down":              {noLease: []int32{1, 2, 3}},
		"only a follower is down":              {silent: []int32{3}},
		"the quorum and a follower are down":   {noLease: []int32{1, 2}, silent: []int32{3}, want: [4]bool{1: true}},
		"only the leader's links have stopped": {silent: []int32{1}},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(c *clusterRig) {
				expect := func(want [4]bool) {
					t.Helper()
					if got := [4]bool{1: c.nodes[1].CutOff(), c.nodes[2].CutOff(), c.nodes[3].CutOff()}; got != want {
						c.Fatalf("cut off: %v, want %v", got[1:], want[1:])
					}
				}
				for _, id := range test.noLease {
					c.nodes[id].leaseLost.Store(true)
				}
				for _, id := range test.silent {
					c.nodes[id].frames.shut()
				}
				pass(pastLinkTimeout)
				expect(test.want)
				c.heal() // replication suffices, without a lease
				pass(pastLinkTimeout)
				expect([4]bool{})
			})
		})
	}
}

func TestLeaderThatCanStillCommitIsNotCutOff(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader := c.nodes[1]
		c.createTopic(leader, "pair", 1, 2)
		leader.leaseLost.Store(true)
		c.nodes[3].frames.shut()
		if pass(pastLinkTimeout); leader.CutOff() {
			c.Fatal("cut off, although broker 2 follows one partition")
		}
		c.nodes[2].frames.shut()
		if pass(pastLinkTimeout); !leader.CutOff() {
			c.Fatal("not cut off without any follower")
		}
		leader.PrepareShutdown(c.Context())
		if pass(time.Second); leader.CutOff() {
			c.Fatal("a broker that shuts down must keep its connections until it has drained")
		}
	})
}

func TestCutOffCoordinatorRejectsRequestsThatNeedNoWrite(t *testing.T) {
	withProducer(t, func(c *clusterRig, _, old *rigNode, producer txn.Producer) {
		c.coordinateGroups(old.NodeID())
		expect := func(want error) {
			t.Helper()
			_, err := broker.AskGroup[*group.HeartbeatAnswer](c.Context(), old.Broker, "group", &group.Heartbeat{GroupID: "group", MemberID: "m"})
			c.expectError(err, want)
			_, err = old.DescribeTransaction(c.Context(), transactionalID)
			c.expectError(err, want)
		}
		old.frames.shut()
		pass(pastLinkTimeout)
		expect(nil) // under its lease it has not been replaced
		old.leaseLost.Store(true)
		pass(time.Second)
		expect(broker.ErrNotCoordinator)
		_, err := old.CommitInTransaction(c.Context(), txn.Add{ID: transactionalID, Producer: producer}, old.offsetCommit(1))
		c.expectError(err, broker.ErrNotCoordinator)
		old.leaseLost.Store(false)
		pass(time.Second)
		expect(nil)
	})
}
