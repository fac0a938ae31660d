package broker_test

import (
	"errors"
	"testing"

	"ringlog/broker"
)

func TestLeaseMustLastUntilTheAppendCompletes(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader := c.nodes[1]
		c.createTopic(leader, "single", 1)
		expire, resume := func() { leader.leaseLost.Store(true) }, func() { leader.leaseResumed.Add(1) }
		for _, test := range []struct {
			name, topic string
			acks        broker.Acks
			during      func()
			want        error
		}{
			{"expired", "orders", broker.AcksLeader, expire, broker.ErrReplicaNotLeader},
			{"expired and resumed", "orders", broker.AcksLeader, resume, broker.ErrReplicaNotLeader},
			{"resumed earlier", "orders", broker.AcksLeader, nil, nil},
			{"no possible successor", "single", broker.AcksLeader, expire, nil},
			{"acks=0", "orders", broker.AcksNone, expire, nil},
			{"acks=all", "orders", broker.AcksAll, expire, nil},
		} {
			leader.leaseLost.Store(false)
			err := leader.send(plainRecord(), acks(test.acks), func(p *broker.Produce) {
				p.Parts[0].Topic, p.Consumed = leader.topic(test.topic), test.during
			}).result()
			if !errors.Is(err, test.want) {
				c.Errorf("%s: error %v, want %v", test.name, err, test.want)
			}
		}
	})
}
