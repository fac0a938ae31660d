package broker_test

import (
	"slices"
	"testing"

	"ringlog/engine"
	"ringlog/internal/salvage"
	"ringlog/internal/txn"
)

// endWithoutMarkers completes a transaction whose markers reach no other broker.
func (c *clusterRig) endWithoutMarkers(coordinator *rigNode, p txn.Producer, commit bool) {
	c.dropsMarkers.Store(true)
	c.check(endTransaction(c.T, coordinator.Broker, p, commit))
	c.dropsMarkers.Store(false)
}

// withLostOutcome gives broker 3 a log with committed records at offsets 0 and 2, and without their marker.
func withLostOutcome(t *testing.T, salvageBytes string, test func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer)) {
	configs := map[int32]map[string]string{3: {"ringlog.salvage.max.bytes": salvageBytes}}
	withConfiguredProducer(t, configs, func(c *clusterRig, first, coordinator *rigNode, p txn.Producer) {
		for sequence := range int32(2) {
			c.check(first.send(transactionalRecord(p, sequence), inTransaction).result())
			c.check(first.send(plainRecord()).result())
		}
		c.endWithoutMarkers(coordinator, p, true)
		c.elect("orders", 3)
		test(c, c.nodes[3], coordinator, p)
	})
}

func (c *clusterRig) expectTransactionSetAside(leader *rigNode, p txn.Producer, accepted bool) {
	c.Helper()
	entries := leader.Salvage().Entries
	if len(entries) != 1 || entries[0].Reason != "lost-outcome" || entries[0].Records != 2 || entries[0].To != 3 || entries[0].Accepted != accepted {
		c.Fatalf("salvage: %+v", entries)
	}
	page, err := leader.ReadSalvage(entries[0].ID, 0, 1<<20)
	if c.check(err); len(page.Gaps) > 0 || len(page.Batches) != 2 || page.Batches[1].Data.BaseOffset() != 2 || page.Batches[1].Outcome != salvage.Open {
		c.Fatalf("the entry has %+v", page)
	}
	if got := leader.fetch(0, readCommitted).Aborted; !slices.Equal(got, []engine.AbortedTxn{{ProducerID: p.ID, First: 0, Last: 4}}) {
		c.Fatalf("aborted: %v", got)
	}
}

func (c *clusterRig) awaitHanging(leader *rigNode) {
	c.Helper()
	for range 1000 {
		if hanging, _ := leader.HangingTransactions(); len(hanging) == 1 {
			return
		}
		settle()
	}
	c.Fatal("no transaction is reported as hanging")
}

func TestTransactionWithALostMarkerIsSetAside(t *testing.T) {
	for name, next := range map[string]struct{ newEpoch, commit bool }{"abort": {}, "abort of a new epoch": {true, false}, "commit of a new epoch": {true, true}} {
		t.Run(name, func(t *testing.T) {
			withLostOutcome(t, "1000000", func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
				sequence := int32(2)
				if next.newEpoch {
					p, sequence = initProducer(c.T, coordinator.Broker), 0
				}
				if leader.send(transactionalRecord(p, sequence), inTransaction).result() == nil {
					c.Fatal("the batch joined the earlier transaction")
				}
				c.check(endTransaction(c.T, coordinator.Broker, p, next.commit))
				c.expectTransactionSetAside(leader, p, false)
				c.check(leader.send(transactionalRecord(p, sequence), inTransaction).result())
				c.check(endTransaction(c.T, coordinator.Broker, p, true))
				c.expectState(coordinator, txn.CompleteCommit)
			})
		})
	}
}

func TestHangingTransactionIsSetAsideBeforeItsAbort(t *testing.T) {
	withLostOutcome(t, "1000000", func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
		c.awaitHanging(leader)
		c.check(leader.AbortHanging(c.Context(), ordersPartition, p))
		c.expectTransactionSetAside(leader, p, true)
	})
}

func TestTransactionThatCannotBeSetAsideHangs(t *testing.T) {
	withLostOutcome(t, "100", func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		_ = leader.send(transactionalRecord(p, 2), inTransaction).result()
		c.check(endTransaction(c.T, coordinator.Broker, p, false))
		c.awaitHanging(leader)
		c.expectState(coordinator, txn.PrepareAbort)
		c.check(leader.AbortHanging(c.Context(), ordersPartition, p))
		c.check(leader.send(transactionalRecord(p, 2), inTransaction).result())
		if evicted := leader.Salvage().Evictions; len(evicted) != 1 || evicted[0].Records != 2 {
			c.Fatalf("evictions: %+v", evicted)
		}
	})
}

func TestTransactionSurvivesFailoversWithoutALostMarker(t *testing.T) {
	withProducer(t, func(c *clusterRig, first, coordinator *rigNode, p txn.Producer) {
		c.check(first.send(transactionalRecord(p, 0), inTransaction).result())
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		c.check(first.send(transactionalRecord(p, 1), inTransaction).result())
		c.elect("orders", 3)
		c.elect("__transaction_state", 1)
		c.check(c.nodes[3].send(transactionalRecord(p, 2), inTransaction).result())
		c.elect("orders", 2)
		c.check(endTransaction(c.T, first.Broker, p, false))
		c.expectState(first, txn.CompleteAbort)
		c.expectBatches(c.nodes[2].fetch(0, readCommitted), 0, 1, 2, 3, 4)
	})
}

func TestLaterMarkerCommitsNoOffsetsOfAnEarlierTransaction(t *testing.T) {
	withProducer(t, func(c *clusterRig, _, coordinator *rigNode, p txn.Producer) {
		groups := c.coordinateGroups(3)
		commit := func(offset int64) error {
			_, err := groups.CommitInTransaction(c.Context(), txn.Add{ID: transactionalID, Producer: p}, groups.offsetCommit(offset))
			return err
		}
		c.check(commit(1))
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		c.check(commit(9))
		c.endWithoutMarkers(coordinator, p, false)
		c.check(commit(2)) // the response rejects the partition
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		c.expectOffset(groups, 1)
	})
}
