package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
)

func TestWriteThatIsStoredAfterADepartureWaits(t *testing.T) {
	for name, test := range map[string]struct {
		then func(c *clusterRig, done func())
		want error
	}{
		"committed": {then: func(c *clusterRig, _ func()) { c.heal() }},
		"refused":   {then: func(_ *clusterRig, done func()) { done() }},
		"replaced":  {then: func(c *clusterRig, _ func()) { c.fence(1) }, want: broker.ErrReplicaNotLeader},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(c *clusterRig) {
				leader := c.nodes[1]
				log, _ := leader.topic("orders").Partitions[0].Log(1)
				leader.frames.shut()
				resume := make(chan struct{})
				p := leader.send(plainRecord(), acks(broker.AcksLeader), func(p *broker.Produce) {
					p.Consumed = func() { <-resume }
				})
				settle()
				done := leader.Depart(log.ID)
				close(resume)
				if !p.waiting() {
					c.Fatalf("responded without a commit: %v", p.result())
				}
				test.then(c, done)
				if pass(time.Second); p.waiting() {
					c.Fatal("no response")
				}
				c.expectError(p.result(), test.want)
			})
		})
	}
}
