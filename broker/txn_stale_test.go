package broker_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group/txn"
	"ringlog/meta"
)

// pausingContext runs a function when a request first waits, as if its goroutine were not scheduled meanwhile.
type pausingContext struct {
	context.Context
	meanwhile func()
}

func (c pausingContext) Done() <-chan struct{} {
	c.meanwhile()
	return c.Context.Done()
}

// The leadership that the broker can confirm is not the one whose state rejected the request.
func TestReelectedCoordinatorFencesNobodyFromItsEarlierState(t *testing.T) {
	withProducer(t, func(c *clusterRig, _, old *rigNode, _ txn.Producer) {
		old.metadata.shut()
		c.elect(meta.TransactionsTopic, 3)
		c.depose(old)
		add := txn.Add{ID: transactionalID, Producer: initProducer(c.T, c.nodes[3].Broker), Partitions: []txn.Partition{ordersPartition}}
		reelect := sync.OnceFunc(func() {
			settle()
			c.heal()
			self, _ := old.Image().Broker(old.NodeID())
			c.commit(meta.UnfenceBroker{ID: self.ID, Epoch: self.Epoch})
			pass(2 * time.Second)
			c.elect(meta.TransactionsTopic, old.NodeID())
		})
		c.expectError(old.AddToTransaction(pausingContext{c.Context(), reelect}, add), broker.ErrNotCoordinator)
		c.check(old.AddToTransaction(c.Context(), add))
	})
}

// Markers name their topics, so a leader with old metadata would write to a deleted topic of the same name.
func TestLeaderWithOldMetadataWritesNoMarker(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		c.createTopic(coordinator, "reused", leader.NodeID())
		deleted := leader.topic("reused").ID
		leader.metadata.shut()
		c.commit(meta.DeleteTopics{IDs: []meta.TopicID{deleted}})
		created := meta.NewTopic{Name: "reused", ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, Replicas: [][]int32{{leader.NodeID()}}}
		c.commit(meta.CreateTopics{Topics: []meta.NewTopic{created}})
		c.check(coordinator.AddToTransaction(c.Context(), txn.Add{ID: transactionalID, Producer: p, Partitions: []txn.Partition{{Topic: "reused"}}}))
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		pass(10 * time.Second) // several attempts time out
		if _, end, ok := leader.LogEnd(deleted, 0); !ok || end != 0 {
			c.Errorf("the deleted topic ends at offset %d (open %t)", end, ok)
		}
		c.expectState(coordinator, txn.PrepareCommit)

		c.heal()
		pass(5 * time.Second)
		c.expectState(coordinator, txn.CompleteCommit)
		if _, end, _ := leader.LogEnd(created.ID, 0); end == 0 {
			c.Error("the new topic has no marker")
		}
	})
}
