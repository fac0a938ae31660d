package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
)

func TestWriteThatOutlivesItsLeaseWaits(t *testing.T) {
	for name, test := range map[string]struct {
		then    func(*clusterRig)
		timeout time.Duration
		want    error
	}{
		"committed": {then: (*clusterRig).heal},
		"renewed":   {then: func(c *clusterRig) { c.nodes[1].leaseLost.Store(false) }},
		"replaced":  {then: func(c *clusterRig) { c.fence(1) }, want: broker.ErrReplicaNotLeader},
		"isolated":  {then: func(*clusterRig) { pass(15 * time.Second) }, want: broker.ErrReplicaNotLeader},
		"timed out": {then: func(*clusterRig) { pass(time.Second) }, timeout: time.Second, want: broker.ErrReplicaNotLeader},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(c *clusterRig) {
				leader := c.nodes[1]
				leader.frames.shut()
				p := leader.send(plainRecord(), acks(broker.AcksLeader), func(p *broker.Produce) {
					p.Timeout, p.Consumed = test.timeout, func() { leader.leaseLost.Store(true) }
				})
				if !p.waiting() {
					c.Fatalf("responded without a lease or a commit: %v", p.result())
				}
				if test.then(c); p.waiting() {
					c.Fatal("no response")
				}
				c.expectError(p.result(), test.want)
			})
		})
	}
}

func TestResumedLeaseCoversOnlyTheSameLeaderEpoch(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader := c.nodes[1]
		earlier := leader.topic("orders")
		c.elect("orders", 2)
		c.elect("orders", 1)
		leader.frames.shut()
		for topic, want := range map[*broker.Topic]error{earlier: broker.ErrReplicaNotLeader, leader.topic("orders"): nil} {
			c.expectError(leader.send(plainRecord(), acks(broker.AcksLeader), func(p *broker.Produce) {
				p.Parts[0].Topic, p.Consumed = topic, func() { leader.leaseResumed.Add(1) }
			}).result(), want)
		}
	})
}

func TestWritesThatNeedNoLeaseAtCompletion(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader := c.nodes[1]
		c.createTopic(leader, "single", 1)
		leader.frames.shut()
		for topic, level := range map[string]broker.Acks{"single": broker.AcksLeader, "orders": broker.AcksNone} {
			leader.leaseLost.Store(false)
			c.check(leader.send(plainRecord(), acks(level), func(p *broker.Produce) {
				p.Parts[0].Topic, p.Consumed = leader.topic(topic), func() { leader.leaseLost.Store(true) }
			}).result())
		}
	})
}
