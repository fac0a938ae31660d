package broker_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/meta"
)

var firstOfOrders = broker.PartitionName{Topic: "orders"}

func (c *clusterRig) orders() *meta.Partition { return &c.nodes[3].topic("orders").Partitions[0] }

// acknowledgeWithout has broker 1 acknowledge a record with acks=1 that the slow brokers do not get.
func (c *clusterRig) acknowledgeWithout(slow ...int32) {
	for _, id := range slow {
		c.nodes[id].frames.shut()
	}
	c.check(c.nodes[1].send(plainRecord(), acks(broker.AcksLeader)).result())
	settle()
}

func (c *clusterRig) expectLeader(want int32) {
	c.Helper()
	if got := c.orders().Leader; got != want {
		c.Fatalf("broker %d leads, want %d", got, want)
	}
}

func (c *clusterRig) reassign(replicas ...int32) error {
	return c.nodes[3].Reassign(c.Context(), []broker.Move{{PartitionName: firstOfOrders, Replicas: replicas}}, true)[0]
}

func TestShutdownHandsOverToTheMostCompleteReplica(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.acknowledgeWithout(2)
		c.nodes[1].PrepareShutdown(c.Context())
		c.fence(1)
		c.expectLeader(3)
		c.heal()
		c.expectBatches(c.nodes[3].fetch(0), 0)
	})
}

func TestShutdownWaitsForASuccessorAndAcknowledgesOnlyCommittedRecords(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.acknowledgeWithout(2, 3)
		go c.nodes[1].PrepareShutdown(c.Context())
		settle()
		late := c.nodes[1].send(plainRecord(), acks(broker.AcksLeader))
		if !late.waiting() {
			c.Fatal("a record that only the departing leader has was acknowledged")
		}
		c.expectLeader(1)
		c.nodes[3].frames.open()
		settle()
		c.expectLeader(3)
	})
}

func TestShutdownPassesOverAReplicaWithoutALog(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.nodes[2].metadata.shut()
		topic := meta.NewTopic{Name: "new", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, Replicas: [][]int32{{1, 2, 3}}}
		c.commit(meta.CreateTopics{Topics: []meta.NewTopic{topic}})
		c.nodes[1].PrepareShutdown(c.Context())
		if settle(); c.nodes[3].topic("new").Partitions[0].Leader != 3 {
			c.Fatalf("%+v", c.nodes[3].topic("new").Partitions[0])
		}
	})
}

func TestShutdownWithoutAQuorumLeavesTimeForFencing(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.acknowledgeWithout(2)
		c.acknowledgeWithout(3) // no replica gets ready, and the longest is not the first
		c.elections.shut()
		ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
		defer cancel()
		began := time.Now()
		if c.nodes[1].PrepareShutdown(ctx); time.Since(began) > 4*time.Second {
			c.Fatalf("it took %v of simulated time", time.Since(began))
		}
	})
}

func TestLeaderYieldsUntilTheOutcomeOfItsHandoverIsKnown(t *testing.T) {
	for name, successorFails := range map[string]bool{"elected": false, "rejected": true} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(c *clusterRig) {
				c.check(c.reassign(2, 1, 3))
				c.elections.shut()
				c.expectError(c.nodes[3].ElectPreferred(c.Context(), []broker.PartitionName{firstOfOrders})[0], meta.ErrIneligibleReplica)
				c.nodes[2].frames.shut()
				if !c.nodes[1].send(plainRecord(), acks(broker.AcksLeader)).waiting() {
					c.Fatal("a record was acknowledged that the proposed leader lacks")
				}
				if successorFails {
					c.fence(2)
				}
				c.elections.open()
				if pass(time.Second); !successorFails {
					c.expectLeader(2)
					return
				}
				c.expectLeader(1)
				c.acknowledgeWithout(3) // it no longer yields
			})
		})
	}
}

func (c *clusterRig) electPreferred() error {
	return c.nodes[3].ElectPreferred(c.Context(), []broker.PartitionName{firstOfOrders})[0]
}

func TestDelayedDuplicateOfAHandoverIsRejected(t *testing.T) {
	for name, meanwhile := range map[string]func(*clusterRig){
		"the leadership has returned": func(c *clusterRig) {
			c.elections.open()
			pass(time.Second)
			c.expectLeader(2)
			c.check(c.reassign(1, 2, 3))
			c.check(c.electPreferred())
		},
		"the successor has left the ISR and returned": func(c *clusterRig) {
			c.fence(2)
			c.elections.open()
			pass(time.Second)
			b, _ := c.nodes[3].Image().Broker(2)
			c.commit(meta.UnfenceBroker{ID: 2, Epoch: b.Epoch})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(c *clusterRig) {
				c.commit(meta.RaiseLevel{Level: meta.LevelMax})
				c.check(c.reassign(2, 1, 3))
				c.elections.shut()
				c.expectError(c.electPreferred(), meta.ErrIneligibleReplica)
				delayed := *c.lastElection.Load()
				meanwhile(c)
				pass(2 * time.Second)
				c.acknowledgeWithout(2)
				result, err := c.Propose(c.Context(), delayed)
				c.check(err)
				c.expectError(result.(meta.Applied).Errors[0], meta.ErrStalePartition)
				settle()
				c.expectLeader(1)
			})
		})
	}
}

func TestHandoverIsDecidedAgainAfterAChangeOfThePartition(t *testing.T) {
	for name, handOver := range map[string]func(*clusterRig){
		"preferred election": func(c *clusterRig) {
			if err := errors.Join(c.reassign(3, 1, 2), c.electPreferred()); err != nil {
				c.Error(err)
			}
		},
		"shutdown": func(c *clusterRig) { c.nodes[1].PrepareShutdown(c.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(c *clusterRig) {
				c.commit(meta.RaiseLevel{Level: meta.LevelMax})
				c.acknowledgeWithout(2)
				c.elections.shut()
				c.lastElection.Store(nil)
				go handOver(c)
				for c.lastElection.Load() == nil {
					pass(10 * time.Millisecond)
				}
				c.check(c.reassign(2, 3, 1))
				c.elections.open()
				pass(time.Second)
				c.expectLeader(3)
			})
		})
	}
}

func TestLastElectionOfAShutdownIsDecidedAgain(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		c.acknowledgeWithout(2)
		c.acknowledgeWithout(3) // no replica gets ready, and the longest is not the first
		c.elections.shut()
		c.lastElection.Store(nil)
		go c.nodes[1].PrepareShutdown(c.Context())
		for c.lastElection.Load() == nil {
			pass(10 * time.Millisecond)
		}
		c.reassignOrders(2, 3, 1)
		c.elections.open()
		pass(time.Second)
		c.expectLeader(3)
	})
}

func TestShutdownElectsAgainIfItsSuccessorHasLeftTheISR(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.acknowledgeWithout(2)
		c.elections.shut()
		c.lastElection.Store(nil)
		var prepared atomic.Bool
		go func() { c.nodes[1].PrepareShutdown(c.Context()); prepared.Store(true) }()
		for c.lastElection.Load() == nil {
			pass(10 * time.Millisecond)
		}
		c.fence(3)
		c.elections.open()
		if pass(time.Second); prepared.Load() {
			c.Fatal("it does not wait for the remaining follower, which lacks an acknowledged record")
		}
		c.nodes[2].frames.open()
		if pass(time.Second); !prepared.Load() {
			c.Fatal("it still waits")
		}
	})
}

func TestPlannedLeaderChangesKeepAcknowledgedRecords(t *testing.T) {
	for name, change := range map[string]func(c *clusterRig) error{
		"preferred election": func(c *clusterRig) error {
			c.check(c.reassign(2, 1, 3))
			return c.nodes[3].ElectPreferred(c.Context(), []broker.PartitionName{firstOfOrders})[0]
		},
		"removal of the leader": func(c *clusterRig) error { return c.reassign(2) },
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(c *clusterRig) {
				c.acknowledgeWithout(2)
				c.expectError(change(c), meta.ErrIneligibleReplica)
				c.expectLeader(1)
				c.acknowledgeWithout(2) // the leader no longer yields
				c.heal()
				c.check(change(c))
				settle()
				c.expectLeader(2)
				c.expectBatches(c.nodes[2].fetch(0), 0, 1)
			})
		})
	}
}

func TestReassignmentCompletesWhenTheNextLeaderHasAllAcknowledgedRecords(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.check(c.reassign(1, 2))
		c.acknowledgeWithout(2)
		c.check(c.reassign(2, 3))
		pass(2 * time.Second)
		c.expectLeader(1)
		c.heal()
		if settle(); !slices.Equal(c.orders().Replicas, []int32{2, 3}) {
			c.Fatalf("%+v", c.orders())
		}
		c.expectBatches(c.nodes[2].fetch(0), 0)
	})
}
