package broker_test

import (
	"math"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/group/txn"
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

func TestRequestOutsideTheSampleKeepsItsWaits(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader := c.nodes[1]
		for range 100_000 { // lengthens the sampling period
			s := leader.ProduceStages().Begin()
			s.Finish()
		}
		for range 20 {
			c.nodes[3].frames.shut()
			p := leader.send(plainRecord(), func(p *broker.Produce) { p.Sequence = new(broker.Sequence) })
			pass(100 * time.Millisecond)
			c.nodes[3].frames.open()
			<-p.done
			if timing := p.Timing(); !p.NeedsTiming(0) {
				if waited := timing.Ended[stages.Replication] - timing.Ended[stages.Fsync]; !timing.Coarse || !p.NeedsTiming(waited) || waited < 90*time.Millisecond {
					c.Errorf("the timing is %+v", timing.Request)
				}
				return
			}
		}
		c.Error("every request was in the sample")
	})
}

func TestSingleBrokerSpendsNoTimeOnReplication(t *testing.T) {
	b, _ := brokertest.Start(t, simulatedEngine(t), brokertest.Options{})
	brokertest.CreateTopic(t, b, "orders", 1, nil)
	p := startProduce(b, plainRecord())
	<-p.done
	if ended := p.Timing().Ended; ended[stages.Fsync] != ended[stages.Replication] {
		t.Errorf("the stages ended at %v", ended)
	}
}

func TestNoFollowerIsNamedAfterTheLastHasLeft(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.check(tieredRig{clusterRig: c}.alter("min.insync.replicas=1"))
		storage := func() stages.Storage {
			p := c.nodes[1].send(plainRecord())
			<-p.done
			c.check(p.Parts[0].Err)
			return p.Timing().Storage
		}
		c.depose(c.nodes[2])
		if s := storage(); !s.Replicated || s.Follower != 3 {
			c.Errorf("with one follower: %+v", s)
		}
		c.depose(c.nodes[3])
		if s := storage(); s.Replicated {
			c.Errorf("without followers: %+v", s)
		}
	})
}

func TestWaitingBehindAVerificationIsTimed(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		var sequence broker.Sequence
		inSequence := func(p *broker.Produce) { p.Sequence = &sequence }
		coordinator.calls.shut()
		first, second := leader.send(transactionalRecord(p, 0), inTransaction, inSequence), leader.send(plainRecord(), inSequence)
		pass(time.Second)
		c.heal()
		<-first.done
		<-second.done
		if timing := second.Timing(); timing.QueuedUntil-timing.Began < time.Second || timing.Check != stages.Unattributed {
			c.Errorf("the timing is %+v", timing.Request)
		}
	})
}
