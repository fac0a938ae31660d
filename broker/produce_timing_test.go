package broker_test

import (
	"math"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/internal/base/stages"
)

func TestWaitingForAFollowerCountsAsReplication(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader := c.nodes[1]
		finish := func(p pending) {
			<-p.done
			timing := p.Timing()
			timing.Finish()
		}
		c.nodes[3].frames.shut()
		first, second := leader.send(plainRecord()), leader.send(plainRecord())
		finish(leader.send(plainRecord(), acks(broker.AcksLeader)))
		if alone := leader.ProduceStages().Drain(); alone[stages.Total].Requests() != 1 || alone[stages.Replication].Seconds != 0 {
			c.Errorf("acks=1: %d requests, %g s of replication", alone[stages.Total].Requests(), alone[stages.Replication].Seconds)
		}
		pass(time.Second)
		c.nodes[3].frames.open()
		finish(first)
		finish(second)
		timed := leader.ProduceStages().Drain()
		if replication, total := timed[stages.Replication].Mean(), timed[stages.Total].Mean(); timed[stages.Total].Requests() != 2 || replication < 1 || math.Abs(total-replication) > 0.1 {
			c.Errorf("acks=all: %d requests, %g of %g s are replication", timed[stages.Total].Requests(), replication, total)
		}
	})
}
