package broker_test

import (
	"testing"
	"time"

	"ringlog/meta"
)

// The log of broker 2 is listed as offline, and the elector cannot ask it what broker 3 must have.
func TestUncleanSettingOverridesAFailedLeader(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.check(c.reassign(2, 3))
		c.expectLeader(2)
		failed := c.nodes[2]
		failed.metadata.shut()
		failed.calls.shut()
		self, _ := failed.Image().Broker(2)
		log, _ := c.orders().Log(2)
		withdraw := meta.Verdict{Op: meta.VerdictWithdraw, Topic: failed.topic("orders").ID, PartitionEpoch: c.orders().PartitionEpoch, Broker: 2, BrokerEpoch: self.Epoch}
		c.commit(meta.ApplySurvey{Verdicts: []meta.Verdict{withdraw}}.At(failed.Image()))
		c.commit(meta.ReportOfflineLogs{Broker: 2, BrokerEpoch: self.Epoch, Logs: []meta.LogID{log.ID}})
		pass(time.Minute)
		c.expectLeader(meta.NoLeader)
		c.configure("unclean.leader.election.enable", "true")
		pass(time.Minute)
		if c.expectLeader(3); c.orders().UncleanEpoch != c.orders().LeaderEpoch {
			t.Errorf("the election is not recorded as unclean: %+v", *c.orders())
		}
	})
}
