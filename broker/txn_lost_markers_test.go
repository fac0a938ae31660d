package broker_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/group/txn"
	"ringlog/internal/adminwire"
	"ringlog/meta"
	"ringlog/replication/salvage"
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
	entries := leader.Repair().Report().Entries
	if len(entries) != 1 || entries[0].Reason != "lost-outcome" || entries[0].Records != 2 || entries[0].To != 3 || entries[0].Accepted != accepted {
		c.Fatalf("salvage: %+v", entries)
	}
	page, err := leader.Repair().Salvage.Store.Read(entries[0].ID, 0, 1<<20)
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
		if hanging, _ := leader.Transactions().Hanging(); len(hanging) == 1 {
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
		c.check(leader.Transactions().AbortHanging(c.Context(), ordersPartition, p))
		c.expectTransactionSetAside(leader, p, true)
	})
}

func TestTransactionThatCannotBeSetAsideHangs(t *testing.T) {
	withLostOutcome(t, "100", func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		_ = leader.send(transactionalRecord(p, 2), inTransaction).result()
		c.check(endTransaction(c.T, coordinator.Broker, p, false))
		c.awaitHanging(leader)
		c.expectState(coordinator, txn.PrepareAbort)
		c.check(leader.Transactions().AbortHanging(c.Context(), ordersPartition, p))
		c.check(leader.send(transactionalRecord(p, 2), inTransaction).result())
		if evicted := leader.Repair().Report().Evictions; len(evicted) != 1 || evicted[0].Records != 2 {
			c.Fatalf("evictions: %+v", evicted)
		}
		for range 8 {
			pass(time.Second)
			if leader.Transactions().AbortHanging(c.Context(), ordersPartition, p) == nil {
				c.Fatal("the producer's next transaction was aborted as hanging")
			}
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

func salvageOn(id int32) map[int32]map[string]string {
	return map[int32]map[string]string{id: {"ringlog.salvage.max.bytes": "1000000"}}
}

func TestPriorsAreSentWithVerificationsAndMarkers(t *testing.T) {
	withConfiguredCluster(t, salvageOn(3), func(c *clusterRig) {
		p, coordinator := c.startProducer(), c.nodes[2]
		var verified atomic.Pointer[string]
		c.responding.Store(new(func(method string, response []byte) ([]byte, error) {
			if method == "txn.verify" {
				verified.Store(new(string(response)))
			}
			return response, nil
		}))
		expect := func(response, markersEnd string) {
			c.Helper()
			markersEnd = fmt.Sprint(`"ImageIndex":`, coordinator.Image().Index, markersEnd)
			if v, m := *verified.Load(), *c.lastMarkers.Load(); v != response || !strings.HasSuffix(m, markersEnd) {
				c.Fatalf("got %s and %s, want %s and %s", v, m, response, markersEnd)
			}
		}
		for sequence := range int32(2) {
			c.check(c.nodes[1].send(transactionalRecord(p, sequence), inTransaction).result())
			c.check(endTransaction(c.T, coordinator.Broker, p, true))
		}
		expect(`{"Serial":2,"Rejected":"","Priors":[{"Serial":1}]}`, `,"Epoch":0,"Priors":[{"Serial":1}]}`)

		c.check(c.nodes[1].send(transactionalRecord(p, 2), inTransaction).result())
		c.elect("orders", 3)
		verified.Store(nil)
		c.check(c.nodes[3].send(transactionalRecord(p, 3), inTransaction).result())
		c.check(endTransaction(c.T, coordinator.Broker, p, false))
		expect(`{"Serial":3,"Rejected":"","Priors":[{"Serial":2}]}`, `,"Epoch":0,"Priors":[{"Serial":2}]}`)
		c.expectState(coordinator, txn.CompleteAbort)
		c.expectNothingSetAside(c.nodes[3])
	})
}

func (c *clusterRig) expectNothingSetAside(n *rigNode) {
	c.Helper()
	if report := n.Repair().Report(); len(report.Entries)+len(report.Evictions) > 0 {
		c.Fatalf("salvage: %+v", report)
	}
}

// secondMarker is a coordinator's request to abort transaction 2, after transaction 1 in the same partition.
func secondMarker(p txn.Producer, unsure bool) []byte {
	return fmt.Appendf(nil, `{"Marker":{"Producer":{"ID":%d,"Epoch":0},"Serial":2},"Partitions":[{"Topic":"orders","Number":0}],`+
		`"Epoch":0,"Priors":[{"Serial":1,"Unsure":%t}]}`, p.ID, unsure)
}

func (c *clusterRig) deliverMarker(to *rigNode, request []byte) {
	c.Helper()
	_, err := to.ServePeerCall(c.Context(), 2, "txn.markers", request)
	c.check(err)
	settle()
}

func TestDeposedLeaderSetsNoTransactionAside(t *testing.T) {
	withConfiguredProducer(t, salvageOn(1), func(c *clusterRig, old, coordinator *rigNode, p txn.Producer) {
		c.check(old.send(transactionalRecord(p, 0), inTransaction).result())
		c.depose(old)
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		c.deliverMarker(old, secondMarker(p, false))
		pass(10 * time.Second)
		c.expectNothingSetAside(old)
	})
}

func TestUnsureLossIsAcceptedButNeedsItsCopy(t *testing.T) {
	withLostOutcome(t, "1000000", func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
		c.deliverMarker(leader, secondMarker(p, true))
		c.expectTransactionSetAside(leader, p, true)
	})
	withLostOutcome(t, "100", func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
		c.deliverMarker(leader, secondMarker(p, true))
		c.expectNothingSetAside(leader)
		c.expectBatches(leader.fetch(0, readCommitted))
	})
}

func TestMarkerWithAReusedSerialCommitsNoOffsets(t *testing.T) {
	withProducer(t, func(c *clusterRig, _, coordinator *rigNode, p txn.Producer) {
		groups := c.coordinateGroups(3)
		for _, offset := range []int64{1, 9} {
			_, err := groups.CommitInTransaction(c.Context(), txn.Add{ID: transactionalID, Producer: p}, groups.offsetCommit(offset))
			c.check(err)
			c.dropsMarkers.Store(offset == 9)
			c.check(endTransaction(c.T, coordinator.Broker, p, true))
		}
		c.deliverMarker(groups, []byte(strings.ReplaceAll(*c.lastMarkers.Load(), `"Epoch":0`, `"Epoch":1`)))
		c.expectOffset(groups, 1)
	})
}

func TestStandaloneBrokerAbortsOnlyWhatItHasSetAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, c, resume := simulatedEngineIn(t, t.TempDir()), &clusterRig{T: t}, make(chan struct{})
		pauseAfterCopy := slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Value.String() == string(salvage.ReasonTransaction) {
				<-resume
			}
			return a
		}}))
		b, _ := brokertest.Start(t, store, brokertest.Options{Logger: pauseAfterCopy, Configs: map[string]string{"transaction.state.log.num.partitions": "1"}})
		brokertest.CreateTopic(t, b, "orders", 1, nil)
		_, err := b.FindTransactionCoordinator(t.Context(), transactionalID)
		c.check(err)
		p, node := initProducer(t, b), &rigNode{Broker: b}
		c.check(startProduce(b, transactionalRecord(p, 0), inTransaction).result())
		c.deliverMarker(node, secondMarker(p, false))
		c.check(startProduce(b, transactionalRecord(p, 1), inTransaction).result())
		close(resume)
		settle()
		c.expectBatches(fetchFrom(b, 0, readCommitted))

		c.deliverMarker(node, secondMarker(p, false))
		c.expectBatches(fetchFrom(b, 0, readCommitted), 0, 1, 2)
		if entries := b.Repair().Report().Entries; len(entries) == 0 || entries[len(entries)-1].Records != 2 {
			t.Fatalf("salvage: %+v", entries)
		}
	})
}

func TestEachPartitionOfAProduceGetsItsOwnPrior(t *testing.T) {
	withProducer(t, func(c *clusterRig, first, coordinator *rigNode, p txn.Producer) {
		c.createTopic(first, "other", 1, 2, 3)
		sendToBoth := func(leader *rigNode, sequence int32) {
			produce := leader.send(transactionalRecord(p, sequence+1), inTransaction, func(request *broker.Produce) {
				part := request.Add()
				part.Topic, part.Records = leader.topic("other"), transactionalRecord(p, sequence)
			})
			c.check(produce.result())
			c.check(produce.Parts[1].Err)
		}
		c.check(first.send(transactionalRecord(p, 0), inTransaction).result())
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		sendToBoth(first, 0)
		c.elect("orders", 3)
		c.elect("other", 3)
		sendToBoth(c.nodes[3], 1)
	})
}

func TestUncleanElectionDoesNotAcceptALostOutcome(t *testing.T) {
	withLostOutcome(t, "1000000", func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
		leader.frames.shut()
		for id := int32(3); id > 0; id-- {
			c.fence(id)
		}
		unfence := func(id int32) {
			b, _ := leader.Image().Broker(id)
			c.commit(meta.UnfenceBroker{ID: id, Epoch: b.Epoch})
		}
		unfence(3)
		c.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: leader.topic("orders").ID, Leader: 3, Unclean: true}}})
		unfence(2)
		c.heal()
		pass(2 * time.Second)
		c.deliverMarker(leader, secondMarker(p, false))
		c.expectTransactionSetAside(leader, p, false)
	})
}

func TestTransactionOfAnExpiredProducerIsSetAside(t *testing.T) {
	configs := salvageOn(1)
	configs[1]["producer.id.expiration.ms"] = "1000"
	withConfiguredProducer(t, configs, func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
		c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
		pass(2 * time.Second)
		c.check(leader.send(plainRecord()).result())
		c.deliverMarker(leader, secondMarker(p, false))
		if entries := leader.Repair().Report().Entries; len(entries) != 1 || entries[0].Records != 1 || entries[0].To != 2 {
			c.Fatalf("salvage: %+v", entries)
		}
	})
}

func TestRetryDoesNotSetTheNextTransactionAside(t *testing.T) {
	// Salvage has room for the next transaction only.
	withLostOutcome(t, "100", func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
		c.deliverMarker(leader, secondMarker(p, false))
		c.check(leader.Transactions().ForceMarker(c.Context(), ordersPartition, txn.Marker{Producer: p}))
		c.check(leader.send(transactionalRecord(p, 2), inTransaction).result())
		pass(11 * time.Second)
		c.expectNothingSetAside(leader)
	})
}

func TestLossFoundInAnEarlierLeaderEpochAbortsNothing(t *testing.T) {
	withLostOutcome(t, "1000000", func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
		claim, epoch := txn.Claim{Partition: ordersPartition, ProducerID: p.ID}, leader.topic("orders").Partitions[0].LeaderEpoch
		c.check(leader.AbortLost(claim, &replica.LostMarkerError{LeaderEpoch: epoch - 1}))
		c.expectBatches(leader.fetch(0, readCommitted))
		c.check(leader.AbortLost(claim, &replica.LostMarkerError{LeaderEpoch: epoch}))
		c.expectTransactionSetAside(leader, p, false)
	})
}

func TestStoppingBrokerSetsNoTransactionAside(t *testing.T) {
	withLostOutcome(t, "1000000", func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
		leader.StopLostMarkers()
		c.deliverMarker(leader, secondMarker(p, false))
		c.expectNothingSetAside(leader)
	})
}

// fixedSnapshot is an engine whose replica state can be ahead of its published frontiers.
type fixedSnapshot struct {
	*engine.Engine
	snapshot []byte
}

func (e fixedSnapshot) ReplicaSnapshot(context.Context, engine.LogID) ([]byte, error) {
	return e.snapshot, nil
}

func TestTransactionIsNotCopiedBeforeItsLastBatchIsReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, state, claim := &clusterRig{T: t}, replica.New(replica.Options{}), txn.Claim{Partition: ordersPartition, ProducerID: 7}
		state.Replay(transactionalRecord(txn.Producer{ID: claim.ProducerID}, 0))
		b, _ := brokertest.Start(t, fixedSnapshot{simulatedEngine(t), state.AppendSnapshot(nil)}, brokertest.Options{})
		brokertest.CreateTopic(t, b, "orders", 1, nil)
		c.expectError(b.FindOpenTransaction(claim, 0), txn.ErrInvalidState)
		c.check(startProduce(b, plainRecord()).result())
		c.check(b.FindOpenTransaction(claim, 0))
	})
}

func TestHangingTransactionIsAbortedOnceItsGapIsAccepted(t *testing.T) {
	for offset, records := range []int64{1, 2, 1} {
		t.Run(fmt.Sprint("offset ", offset), func(t *testing.T) {
			withLostOutcome(t, "1000000", func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
				c.awaitHanging(leader)
				c.lose(int64(offset), 1, 2, 3)
				c.expectError(leader.Transactions().AbortHanging(c.Context(), ordersPartition, p), broker.ErrCorruptLog)
				_, err := leader.acceptGap(adminwire.GapRequest{})
				c.check(err)
				pass(2 * time.Second)
				c.awaitHanging(leader)
				c.check(leader.Transactions().AbortHanging(c.Context(), ordersPartition, p))
				if entries := leader.Repair().Report().Entries; len(entries) != 1 || entries[0].Records != records {
					c.Fatalf("salvage: %+v", entries)
				}
			})
		})
	}
}

func TestHangingTransactionIsAbortedAfterRetention(t *testing.T) {
	for start, entries := range map[int64]int{1: 1, 4: 0} {
		withLostOutcome(t, "1000000", func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
			c.check(leader.store.AdvanceStart(c.Context(), leader.ordersLog().ID(), start))
			c.awaitHanging(leader)
			c.check(leader.Transactions().AbortHanging(c.Context(), ordersPartition, p))
			if got := leader.Repair().Report().Entries; len(got) != entries {
				c.Fatalf("start %d: salvage has %+v", start, got)
			}
		})
	}
}
