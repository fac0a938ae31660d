package broker_test

import (
	"errors"
	"strings"
	"testing"

	"ringlog/broker"
	"ringlog/meta"
)

func (c *clusterRig) reportUnreachable(from int32, peers ...int32) {
	b, _ := c.nodes[from].Image().Broker(from)
	c.commit(meta.ReportUnreachable{Broker: from, BrokerEpoch: b.Epoch, Peers: peers})
}

func TestElectionIsNeededUnlessTheLeaderCanServe(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*clusterRig)
		want    string // in the error, or "" if no election is needed
	}{
		"it works":                {func(*clusterRig) {}, ""},
		"it does not respond":     {func(c *clusterRig) { c.nodes[1].calls.shut() }, "broker 1 leads but does not respond"},
		"one follower is cut off": {func(c *clusterRig) { c.reportUnreachable(2, 1) }, ""},
		"all are cut from each other": {func(c *clusterRig) {
			c.reportUnreachable(2, 1, 3)
			c.reportUnreachable(3, 1, 2)
		}, "broker 1 leads but brokers [2 3] cannot connect to it"},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(rig *clusterRig) {
				rig.commit(meta.RaiseLevel{Level: meta.LevelMax})
				c.prepare(rig)
				for _, unclean := range []bool{false, true} {
					_, errs := rig.nodes[3].Elect(rig.Context(), []broker.PartitionName{firstOfOrders}, unclean)
					if errs[0] == nil || errors.Is(errs[0], meta.ErrElectionNotNeeded) != (c.want == "") || !strings.Contains(errs[0].Error(), c.want) {
						t.Errorf("unclean %t: %v, want %q", unclean, errs[0], c.want)
					}
				}
				rig.expectLeader(1)
			})
		})
	}
}

func TestPreferredReplicaThatOthersCannotReachIsNotElected(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		c.check(c.reassign(2, 1, 3))
		c.reportUnreachable(3, 2)
		c.expectError(c.electPreferred(), meta.ErrIneligibleReplica)
		c.reportUnreachable(3)
		c.check(c.electPreferred())
	})
}

// Broker 2 has the only running replica, which is not eligible. Broker 3 has none.
func TestUncleanElectionWaitsOnlyForBrokersWithAReplica(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		c.check(c.reassign(1, 2))
		c.configure("min.insync.replicas", "1")
		elect := func(asked, silent int32) error {
			c.nodes[silent].calls.shut()
			defer c.nodes[silent].calls.open()
			_, errs := c.nodes[asked].Elect(c.Context(), []broker.PartitionName{firstOfOrders}, true)
			settle()
			return errs[0]
		}
		c.fence(2)
		c.fence(1)
		b, _ := c.nodes[2].Image().Broker(2)
		c.commit(meta.UnfenceBroker{ID: 2, Epoch: b.Epoch})
		if err := elect(3, 2); !errors.Is(err, broker.ErrNoLiveReplica) || !strings.Contains(err.Error(), "broker 2 has a replica but does not respond") {
			t.Errorf("without a response from the replica: %v", err)
		}
		c.check(elect(2, 3))
		c.expectLeader(2)
	})
}
