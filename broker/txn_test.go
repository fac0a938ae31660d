package broker_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/broker"
	"ringlog/broker/brokertest"
	"ringlog/engine"
	"ringlog/group"
	"ringlog/group/txn"
	"ringlog/meta"
	"ringlog/record"
)

// transactionalID is not valid UTF-8, which must survive the calls between brokers.
const transactionalID = "id\xff"

var ordersPartition = txn.Partition{Topic: "orders"}

func transactionalRecord(p txn.Producer, sequence int32) record.Batch {
	return oneRecord(record.BuilderOptions{Idempotent: true, Transactional: true, ProducerID: p.ID, ProducerEpoch: p.Epoch, BaseSequence: sequence})
}

func inTransaction(p *broker.Produce) {
	p.TransactionalID, p.AddPartitions = []byte(transactionalID), true
}

func initProducer(t *testing.T, b *broker.Broker) txn.Producer {
	t.Helper()
	p, err := b.InitTransactions(t.Context(), txn.Init{ID: transactionalID, TimeoutMillis: 60_000, Producer: txn.NoProducer})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func endTransaction(t *testing.T, b *broker.Broker, p txn.Producer, commit bool) error {
	_, err := b.EndTransaction(t.Context(), txn.End{ID: transactionalID, Producer: p, Commit: commit})
	settle()
	return err
}

// withProducer runs a test in which broker 2 coordinates a transactional producer.
func withProducer(t *testing.T, test func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer)) {
	withConfiguredProducer(t, nil, test)
}

func withConfiguredProducer(t *testing.T, configs map[int32]map[string]string, test func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer)) {
	withConfiguredCluster(t, configs, func(c *clusterRig) {
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		test(c, c.nodes[1], c.nodes[2], c.startProducer())
	})
}

func (c *clusterRig) startProducer() txn.Producer {
	_, err := c.nodes[2].FindTransactionCoordinator(c.Context(), transactionalID)
	c.check(err)
	settle()
	c.elect(meta.TransactionsTopic, 2)
	return initProducer(c.T, c.nodes[2].Broker)
}

func (c *clusterRig) expectState(coordinator *rigNode, want txn.State) {
	c.Helper()
	if got, err := coordinator.DescribeTransaction(c.Context(), transactionalID); err != nil || got.State != want {
		c.Fatalf("the transaction is %s, %v; want %s", got.State, err, want)
	}
}

func TestTransactionalBatchWaitsForFollowersWhateverItsAcks(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, _ *rigNode, p txn.Producer) {
		c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
		for i, level := range []broker.Acks{broker.AcksNone, broker.AcksLeader} {
			c.nodes[3].frames.shut()
			produce := leader.send(transactionalRecord(p, int32(i+1)), inTransaction, acks(level))
			if !produce.waiting() {
				c.Fatalf("acks=%d: responded %v before the batch was replicated", level, produce.result())
			}
			c.heal()
			c.check(produce.result())
		}
	})
}

// delayedReads is an engine that runs a function between serving the next read and reporting its result.
type delayedReads struct {
	*engine.Engine
	meanwhile chan func()
}

func (e delayedReads) Read(read *engine.Read) {
	select {
	case meanwhile := <-e.meanwhile:
		done := read.Done
		read.Done = func(read *engine.Read) {
			go func() {
				meanwhile()
				done(read)
			}()
		}
	default:
	}
	e.Engine.Read(read)
}

func TestReadCommittedFetchOvertakenByRetentionExposesNoAbortedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, c := delayedReads{simulatedEngine(t), make(chan func(), 1)}, &clusterRig{T: t}
		b, _ := brokertest.Start(t, store, brokertest.Options{Configs: map[string]string{"transaction.state.log.num.partitions": "1"}})
		logID := brokertest.CreateTopic(t, b, "orders", 1, nil).Partitions[0].LogID
		c.expectError(startProduce(b, transactionalRecord(txn.Producer{}, 0), inTransaction).result(), txn.ErrInvalidState)
		_, err := b.FindTransactionCoordinator(t.Context(), transactionalID)
		c.check(err)
		p := initProducer(t, b)
		c.check(startProduce(b, transactionalRecord(p, 0), inTransaction).result())
		c.check(endTransaction(t, b, p, false))
		if got := fetchFrom(b, 0, readCommitted); !slices.Equal(got.Aborted, []engine.AbortedTxn{{ProducerID: p.ID, First: 0, Last: 1}}) {
			t.Fatalf("before retention: %+v", got)
		}
		store.meanwhile <- func() {
			if err := store.AdvanceStart(t.Context(), engine.LogID(logID), 2); err != nil {
				t.Error(err)
			}
		}
		got := fetchFrom(b, 0, readCommitted)
		if len(got.offsets) > 0 {
			t.Fatalf("fetched the aborted batches at %v with the aborted transactions %v", got.offsets, got.Aborted)
		}
		c.expectError(got.Err, broker.ErrOffsetOutOfRange)
	})
}

func TestReadCommittedStopsAtTheOpenTransaction(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		c.check(leader.send(plainRecord()).result())
		settle()
		later := time.Now().UnixMilli()
		c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
		c.check(leader.send(plainRecord()).result())
		c.expectBatches(leader.fetch(0), 0, 1, 2)
		c.expectBatches(leader.fetch(0, readCommitted), 0)
		for timestamp, want := range map[int64]int64{broker.TimestampLatest: 1, broker.TimestampMax: -1, later: -1, 0: 0} {
			if got, err := leader.ListStableOffset(c.Context(), leader.topic("orders"), 0, broker.LeaderEpochAny, timestamp); err != nil || got.Offset != want {
				c.Errorf("timestamp %d: offset %d, %v; want %d", timestamp, got.Offset, err, want)
			}
		}
		c.check(endTransaction(c.T, coordinator.Broker, p, false))
		c.check(leader.send(transactionalRecord(p, 1), inTransaction).result())
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		for offset, want := range map[int64][]engine.AbortedTxn{0: {{ProducerID: p.ID, First: 1, Last: 3}}, 4: nil} {
			if got := leader.fetch(offset, readCommitted); got.LastStable != 6 || !slices.Equal(got.Aborted, want) {
				c.Errorf("from offset %d: stable offset %d and aborted %v, want 6 and %v", offset, got.LastStable, got.Aborted, want)
			}
		}
	})
}

func TestOnlyVerifiedBatchesOpenATransaction(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, fenced txn.Producer) {
		p, unknown := initProducer(c.T, coordinator.Broker), txn.Producer{ID: 99}
		notAdded := func(p *broker.Produce) { p.AddPartitions = false }
		c.expectError(leader.send(transactionalRecord(p, 0)).result(), broker.ErrTransactional)
		c.expectError(leader.send(transactionalRecord(p, 0), inTransaction, notAdded).result(), txn.ErrInvalidState)
		c.expectError(leader.send(transactionalRecord(fenced, 0), inTransaction).result(), broker.ErrInvalidProducerEpoch)
		c.expectError(leader.send(transactionalRecord(unknown, 0), inTransaction).result(), txn.ErrProducerMapping)
		c.expectError(leader.send(plainRecord(), func(p *broker.Produce) { p.Parts[0].Topic = leader.topic(meta.TransactionsTopic) }).result(), broker.ErrInternalTopic)
		c.expectBatches(leader.fetch(0))

		c.createTopic(leader, "other", 1, 2, 3)
		mixed := leader.send(transactionalRecord(p, 0), inTransaction, func(p *broker.Produce) {
			*p.Add() = broker.ProducePart{Topic: leader.topic("other"), Records: transactionalRecord(unknown, 0)}
		})
		c.check(mixed.result())
		c.expectError(mixed.Parts[1].Err, broker.ErrUnverified)
		if status, err := coordinator.DescribeTransaction(c.Context(), transactionalID); err != nil || !slices.Equal(status.Partitions, []txn.Partition{ordersPartition}) {
			c.Fatalf("the transaction has the partitions %v, %v", status.Partitions, err)
		}
	})
}

func TestBatchesDoNotOvertakeAVerification(t *testing.T) {
	for name, codec := range map[string]record.Codec{"checked in place": record.CodecNone, "checked by a worker": record.CodecGzip} {
		t.Run(name, func(t *testing.T) {
			withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
				var sequence broker.Sequence
				connection := func(p *broker.Produce) { p.Sequence = &sequence }
				var b record.Builder
				b.Reset(record.BuilderOptions{Codec: codec, Idempotent: true, Transactional: true, ProducerID: p.ID})
				b.Append(time.Now().UnixMilli(), nil, make([]byte, 100<<10))
				large, err := b.Build()
				c.check(err)
				coordinator.calls.shut()
				all := []pending{
					leader.send(large, inTransaction, connection),
					leader.send(plainRecord(), connection),
					leader.send(transactionalRecord(p, 1), inTransaction, connection),
				}
				settle()
				c.heal()
				for i, produce := range all {
					if err := produce.result(); err != nil || produce.Parts[0].BaseOffset != int64(i) {
						c.Errorf("batch %d got offset %d, %v", i, produce.Parts[0].BaseOffset, err)
					}
				}
			})
		})
	}
}

func TestBatchThatCouldNotBeVerifiedIsNotOvertaken(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		coordinator.calls.shut()
		c.expectError(leader.send(transactionalRecord(p, 0), inTransaction).result(), broker.ErrUnverified)
		c.heal()
		c.expectError(leader.send(transactionalRecord(p, 1), inTransaction).result(), broker.ErrAwaitingPredecessor)
		c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
	})
}

func TestTransactionCompletesOnlyWhenItsMarkersAreCommitted(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
		leader.calls.shut()
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		pass(4 * time.Second) // the first attempt times out
		c.expectState(coordinator, txn.PrepareCommit)

		// The next coordinator has an old image, and sends the marker to a broker that no longer leads.
		next := c.nodes[3]
		c.elect(meta.TransactionsTopic, 3)
		next.metadata.shut()
		c.elect("orders", 2)
		leader.calls.open()
		settle()
		c.expectState(next, txn.PrepareCommit)
		c.heal()
		pass(time.Second)
		c.expectState(next, txn.CompleteCommit)
		c.expectBatches(c.nodes[2].fetch(0, readCommitted), 0, 1)
	})
}

func TestNextTransactionWaitsForAMarkerThatIsNotReplicated(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		c.createTopic(leader, "other", 1, 2, 3)
		c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
		leader.calls.shut()
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		c.nodes[3].frames.shut()
		leader.calls.open()
		settle()
		c.expectState(coordinator, txn.PrepareCommit)
		c.expectBatches(leader.fetch(0, readCommitted))
		other := func(p *broker.Produce) { p.Parts[0].Topic = leader.topic("other") }
		c.expectError(leader.send(transactionalRecord(p, 0), inTransaction, other).result(), broker.ErrUnverified)
		c.heal()
		c.expectState(coordinator, txn.CompleteCommit)
	})
}

// A coordinator skips the markers of topics that it does not know, so it must know each topic that it adds.
func TestCoordinatorWithOldMetadataVerifiesNothing(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		coordinator.metadata.shut()
		c.createTopic(leader, "new", 1, 3)
		toNew := func(p *broker.Produce) { p.Parts[0].Topic = leader.topic("new") }
		c.expectError(leader.send(transactionalRecord(p, 0), inTransaction, toNew).result(), broker.ErrUnverified)
		c.heal()
		c.check(leader.send(transactionalRecord(p, 0), inTransaction, toNew).result())
	})
}

func TestDeposedCoordinatorFencesNobody(t *testing.T) {
	withProducer(t, func(c *clusterRig, _, old *rigNode, first txn.Producer) {
		old.metadata.shut()
		c.elect(meta.TransactionsTopic, 3)
		c.depose(old)
		p := initProducer(c.T, c.nodes[3].Broker)
		c.expectError(endTransaction(c.T, old.Broker, p, true), broker.ErrNotCoordinator)
		c.expectError(endTransaction(c.T, c.nodes[3].Broker, first, true), txn.ErrFenced)
	})
}

func TestDeposedLeaderDoesNotRejectTheNextTransaction(t *testing.T) {
	withProducer(t, func(c *clusterRig, old, coordinator *rigNode, p txn.Producer) {
		c.check(old.send(transactionalRecord(p, 0), inTransaction).result())
		c.depose(old)
		next := initProducer(c.T, coordinator.Broker) // the old leader misses the abort marker
		c.expectError(old.send(transactionalRecord(next, 0), inTransaction).result(), broker.ErrNotLeader)
	})
}

func TestOffsetsFollowTheirTransaction(t *testing.T) {
	withProducer(t, func(c *clusterRig, _, coordinator *rigNode, p txn.Producer) {
		groups := c.coordinateGroups(3)
		commit := func(p txn.Producer, offset int64) error {
			_, err := groups.CommitInTransaction(c.Context(), txn.Add{ID: transactionalID, Producer: p}, groups.offsetCommit(offset))
			return err
		}
		for offset, committed := range []bool{true, false} {
			c.check(commit(p, int64(offset)))
			_, err := groups.committedOffset()
			c.expectError(err, group.ErrUnstableOffset)
			c.check(endTransaction(c.T, coordinator.Broker, p, committed))
			c.expectOffset(groups, 0)
		}
		next := initProducer(c.T, coordinator.Broker)
		c.expectError(commit(p, 2), broker.ErrInvalidProducerEpoch)
		coordinator.calls.shut()
		c.expectError(commit(next, 2), broker.ErrCoordinatorLoading)
		c.expectOffset(groups, 0)
	})
}

func TestForcedMarkerEndsOneTransactionAndFencesNobody(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, older txn.Producer) {
		p := initProducer(c.T, coordinator.Broker)
		force := func(p txn.Producer, serial int32) error {
			return leader.Transactions().ForceMarker(c.Context(), ordersPartition, txn.Marker{Producer: p, Serial: serial})
		}
		c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		c.check(leader.send(transactionalRecord(p, 1), inTransaction).result())
		c.expectError(force(older, 9), broker.ErrInvalidProducerEpoch)
		c.expectError(force(p, 0), txn.ErrCoordinatorFenced)
		c.expectError(coordinator.Transactions().ForceMarker(c.Context(), ordersPartition, txn.Marker{Producer: p, Serial: 9}), broker.ErrNotLeader)
		c.check(force(txn.Producer{ID: 99}, 9))
		c.expectBatches(leader.fetch(0, readCommitted), 0, 1)
		c.check(force(txn.Producer{ID: p.ID, Epoch: p.Epoch + 5}, 9))
		c.expectBatches(leader.fetch(0, readCommitted), 0, 1, 2, 3)
		c.check(endTransaction(c.T, coordinator.Broker, p, false))
		c.check(leader.send(transactionalRecord(p, 2), inTransaction).result())
	})
}

func TestMarkerOfADeletedTopicDoesNotBlockTheOthers(t *testing.T) {
	withProducer(t, func(c *clusterRig, leader, coordinator *rigNode, p txn.Producer) {
		c.createTopic(leader, "other", 1, 2, 3)
		c.check(leader.send(transactionalRecord(p, 0), inTransaction).result())
		c.check(coordinator.AddToTransaction(c.Context(), txn.Add{ID: transactionalID, Producer: p, Partitions: []txn.Partition{{Topic: "deleted"}, {Topic: "other", Number: 5}}}))
		c.check(endTransaction(c.T, coordinator.Broker, p, true))
		c.expectState(coordinator, txn.CompleteCommit)
		c.expectBatches(leader.fetch(0, readCommitted), 0, 1)
	})
}

func TestOrdinaryTopicWithTheReservedNameIsLeftAlone(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		topic := meta.NewTopic{Name: meta.TransactionsTopic, ID: meta.TopicID{1}, LogIDs: []meta.LogID{{1}}, Replicas: [][]int32{{1, 2, 3}}}
		c.commit(meta.CreateTopics{Topics: []meta.NewTopic{topic}})
		_, err := c.nodes[1].FindTransactionCoordinator(c.Context(), transactionalID)
		c.expectError(err, meta.ErrInvalidRequest)
		_, err = c.nodes[1].InitTransactions(c.Context(), txn.Init{ID: transactionalID, TimeoutMillis: 1000, Producer: txn.NoProducer})
		c.expectError(err, broker.ErrNotCoordinator)
	})
}

func TestLeaderThatDoesNotKnowTheCoordinatorYetAsksForARetry(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.nodes[1].metadata.shut()
		_, err := c.nodes[2].FindTransactionCoordinator(c.Context(), transactionalID)
		c.check(err)
		c.expectError(c.nodes[1].send(transactionalRecord(txn.Producer{}, 0), inTransaction).result(), broker.ErrUnverified)
	})
}
