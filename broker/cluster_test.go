package broker_test

import (
	"errors"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/meta"
	"ringlog/record"
)

func TestExpiredLeaseMakesEveryProduceWaitForFollowers(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader := c.nodes[1]
		for _, level := range []broker.Acks{broker.AcksNone, broker.AcksLeader, broker.AcksAll} {
			for _, expired := range []bool{false, true} {
				leader.leaseLost.Store(expired)
				c.nodes[3].frames.shut()
				p := leader.send(plainRecord(), acks(level))
				if got, want := p.waiting(), expired || level == broker.AcksAll; got != want {
					c.Fatalf("acks=%d, lease expired %t: waits for the follower %t, want %t", level, expired, got, want)
				}
				c.heal()
				c.check(p.result())
			}
		}
	})
}

func TestProduceBelowMinISR(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader := c.nodes[1]
		c.fence(2)
		c.fence(3)
		c.expectError(leader.send(sequencedRecord(0)).result(), broker.ErrNotEnoughReplicas)
		c.expectError(leader.send(sequencedRecord(1), acks(broker.AcksLeader)).result(), broker.ErrAwaitingPredecessor)
		c.check(leader.send(plainRecord(), acks(broker.AcksLeader)).result())
		c.expectBatches(leader.fetch(0))
		leader.leaseLost.Store(true)
		c.expectError(leader.send(plainRecord(), acks(broker.AcksLeader)).result(), broker.ErrNotEnoughReplicas)
	})
}

func TestBatchRejectedByAFollowerIsNotOvertakenAfterItsElection(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		next := c.nodes[2]
		c.expectError(next.send(sequencedRecord(0)).result(), broker.ErrReplicaNotLeader)
		c.elect("orders", 2)
		c.expectError(next.send(sequencedRecord(1)).result(), broker.ErrAwaitingPredecessor)
		c.check(next.send(sequencedRecord(0)).result())
		c.check(next.send(sequencedRecord(1)).result())
		c.fence(3)
		c.expectError(c.nodes[3].send(plainRecord()).result(), broker.ErrNotLeader)
		c.fence(1) // it stays eligible to lead, so its shard has to see what it rejects
		c.expectError(c.nodes[1].send(plainRecord()).result(), broker.ErrReplicaNotLeader)
	})
}

func TestUncommittedRecordsAreHiddenAndNotOutOfRange(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader := c.nodes[1]
		c.check(leader.send(plainRecord()).result())
		c.nodes[3].frames.shut()
		later := time.Now().Add(time.Millisecond).UnixMilli()
		for range 2 {
			settle()
			c.check(leader.send(plainRecord(), acks(broker.AcksLeader)).result())
		}
		c.expectBatches(leader.fetch(0), 0)
		c.expectBatches(leader.fetch(2))
		c.expectBatches(leader.fetch(3))
		c.expectError(leader.fetch(4).Err, broker.ErrOffsetOutOfRange)
		c.expectError(leader.fetch(4, readCommitted).Err, broker.ErrOffsetOutOfRange)
		for timestamp, want := range map[int64]int64{broker.TimestampLatest: 1, broker.TimestampMax: 0, later: -1} {
			if got, err := leader.ListOffset(c.Context(), leader.topic("orders"), 0, broker.LeaderEpochAny, timestamp); err != nil || got.Offset != want {
				c.Errorf("timestamp %d: offset %d, %v; want %d", timestamp, got.Offset, err, want)
			}
		}
		_, err := leader.DeleteRecords(c.Context(), leader.topic("orders"), 0, 2)
		c.expectError(err, broker.ErrOffsetOutOfRange)
	})
}

func TestDeposedLeaderGivesNoFinalResponse(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		old, next := c.nodes[1], c.nodes[2]
		c.check(old.send(sequencedRecord(0)).result())
		c.depose(old)
		c.check(next.send(sequencedRecord(1)).result())
		c.expectError(old.send(sequencedRecord(2)).result(), broker.ErrNotLeader)
		c.expectError(next.send(sequencedRecord(3)).result(), broker.ErrOutOfOrderSequence)
		for _, timestamp := range []int64{broker.TimestampLatest, broker.TimestampMax, 0} {
			_, err := old.ListOffset(c.Context(), old.topic("orders"), 0, broker.LeaderEpochAny, timestamp)
			c.expectError(err, broker.ErrOffsetNotAvailable)
			_, err = old.ListStableOffset(c.Context(), old.topic("orders"), 0, broker.LeaderEpochAny, timestamp)
			c.expectError(err, broker.ErrOffsetNotAvailable)
		}
		_, err := old.DeleteRecords(c.Context(), old.topic("orders"), 0, broker.DeleteToHighWatermark)
		c.expectError(err, broker.ErrNotLeader)
		old.leaseLost.Store(true)
		c.expectError(old.fetch(2).Err, broker.ErrNotLeader) // the consumer must not reset its position
		c.expectBatches(old.fetch(0), 0)
	})
}

func TestDeleteRecordsWaitsForFollowers(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader, result := c.nodes[1], make(chan error, 1)
		c.check(leader.send(plainRecord()).result())
		c.nodes[3].frames.shut()
		go func() {
			_, err := leader.DeleteRecords(c.Context(), leader.topic("orders"), 0, 1)
			result <- err
		}()
		if settle(); len(result) > 0 {
			c.Fatalf("responded %v while a possible leader still has the records", <-result)
		}
		c.heal()
		c.check(<-result)
		leader.leaseLost.Store(true)
		c.expectError(leader.fetch(0).Err, broker.ErrOffsetOutOfRange)
	})
}

func TestRequestsCheckLeaderAndEpoch(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.elect("orders", 2)
		leader := c.nodes[2]
		epoch := leader.topic("orders").Partitions[0].LeaderEpoch
		for _, test := range []struct {
			node  *rigNode
			epoch int32
			want  error
		}{
			{leader, epoch, nil},
			{leader, epoch - 1, broker.ErrFencedLeaderEpoch},
			{leader, epoch + 1, broker.ErrUnknownLeaderEpoch},
			{c.nodes[1], epoch, broker.ErrNotLeader},
			{c.nodes[1], broker.LeaderEpochAny, broker.ErrNotLeader},
		} {
			n, topic := test.node, test.node.topic("orders")
			c.expectError(n.fetch(0, func(f *broker.Fetch) { f.Parts[0].LeaderEpoch = test.epoch }).Err, test.want)
			_, err := n.ListOffset(c.Context(), topic, 0, test.epoch, broker.TimestampEarliest)
			c.expectError(err, test.want)
			_, _, err = n.EpochEnd(c.Context(), topic, 0, test.epoch, 0)
			c.expectError(err, test.want)
		}
		c.expectError(c.nodes[1].fetch(0, inRack("rack-1"), func(f *broker.Fetch) { f.Parts[0].LeaderEpoch = epoch - 1 }).Err, broker.ErrFencedLeaderEpoch)
	})
}

func TestConsumersLearnWhereTheirLogDiverges(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		before := c.nodes[1].topic("orders")
		first := before.Partitions[0].LeaderEpoch
		c.check(c.nodes[1].send(plainRecord()).result())
		c.elect("orders", 3) // an epoch without records
		c.elect("orders", 2)
		leader := c.nodes[2]
		c.check(leader.send(plainRecord()).result())
		c.nodes[3].frames.shut()
		c.check(leader.send(plainRecord(), acks(broker.AcksLeader)).result())
		for epoch, want := range map[int32]int64{-1: -1, first: 1, first + 1: 1, first + 2: 3, first + 3: -1} {
			if _, end, err := leader.EpochEnd(c.Context(), leader.topic("orders"), 0, broker.LeaderEpochAny, epoch); err != nil || end != want {
				c.Errorf("epoch %d ends at %d, %v; want %d", epoch, end, err, want)
			}
		}
		after := func(epoch int32) func(*broker.Fetch) {
			return func(f *broker.Fetch) { f.Parts[0].LastFetchedEpoch = epoch }
		}
		c.expectBatches(leader.fetch(1, after(first)), 1)
		c.expectError(leader.fetch(1, after(first+3)).Err, broker.ErrOffsetOutOfRange)
		for epoch, offset := range map[int32]int64{first: 2, first + 1: 1} {
			if got := leader.fetch(offset, after(epoch)); !got.Diverges || got.DivergingEpoch != first || got.DivergingEnd != 1 || got.offsets != nil {
				c.Errorf("offset %d after epoch %d: %+v", offset, epoch, got)
			}
		}
		c.heal()
		// A request may have resolved its topic before the leadership changed.
		_, _, err := c.nodes[1].EpochEnd(c.Context(), before, 0, broker.LeaderEpochAny, first)
		c.expectError(err, broker.ErrNotLeader)
		c.elect("orders", 1)
		_, _, err = c.nodes[1].EpochEnd(c.Context(), before, 0, broker.LeaderEpochAny, first)
		c.expectError(err, broker.ErrNotLeader)
	})
}

func inRack(rack string) func(*broker.Fetch) {
	return func(f *broker.Fetch) { f.SetRack([]byte(rack)) }
}

func TestOnlyCurrentFollowersServeConsumers(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader, follower, rack := c.nodes[1], c.nodes[3], inRack("rack-3")
		c.check(leader.send(plainRecord()).result())
		c.nodes[2].frames.shut()
		c.check(leader.send(plainRecord(), acks(broker.AcksLeader)).result())
		settle()
		if got := leader.fetch(0, rack); !got.Redirected || got.PreferredReplica != 3 || leader.fetch(2, rack).Redirected || leader.fetch(-1, rack).Redirected {
			c.Fatalf("only committed offsets must be redirected to broker 3: %+v", got)
		}
		c.expectBatches(follower.fetch(0, rack), 0)
		c.expectError(follower.fetch(5, rack).Err, broker.ErrNotLeader)
		c.expectError(follower.fetch(0, inRack("rack-2")).Err, broker.ErrNotLeader)
		for _, n := range c.nodes[1:] {
			n.leaseLost.Store(true)
		}
		c.expectError(follower.fetch(0, rack).Err, broker.ErrNotLeader)
		c.expectBatches(leader.fetch(0, rack), 0)
		for _, n := range c.nodes[1:] {
			n.leaseLost.Store(false)
		}
		c.fence(3)
		c.expectError(follower.fetch(0, rack).Err, broker.ErrNotLeader)
		c.expectBatches(leader.fetch(0, rack), 0)
	})
}

// coordinateGroups creates the offsets topic and makes a broker its leader.
func (c *clusterRig) coordinateGroups(id int32) *rigNode {
	_, err := c.nodes[id].FindGroupCoordinator(c.Context(), "group")
	c.check(err)
	settle()
	c.elect(meta.OffsetsTopic, id)
	return c.nodes[id]
}

func (n *rigNode) offsetCommit(offset int64) *group.OffsetCommit {
	return &group.OffsetCommit{GroupID: "group", Generation: -1, RetentionMillis: -1, Topics: []group.OffsetCommitTopic{
		{Topic: "orders", ID: n.topic("orders").ID, Partitions: []group.OffsetCommitPartition{{Offset: offset}}},
	}}
}

func (n *rigNode) committedOffset() (int64, error) {
	ctx := n.rig.Context()
	response, err := broker.AwaitGroup[*group.OffsetsFetched](ctx, n.StartFetchOffsets(ctx, &group.OffsetFetchGroup{
		GroupID: "group", RequireStable: true,
		Topics: []group.OffsetFetchTopic{{Topic: "orders", ID: n.topic("orders").ID, Partitions: make([]group.OffsetFetchPartition, 1)}},
	}))
	if err != nil {
		return 0, err
	}
	return response.Topics[0].Partitions[0].Offset, response.Topics[0].Partitions[0].Err
}

func (c *clusterRig) expectOffset(n *rigNode, want int64) {
	c.Helper()
	if got, err := n.committedOffset(); err != nil || got != want {
		c.Fatalf("committed offset %d, %v; want %d", got, err, want)
	}
}

func TestCommittedOffsetsNeverGoBackAfterFailover(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		old, next := c.coordinateGroups(1), c.nodes[2]
		_, err := broker.AskGroup[*group.OffsetCommitted](c.Context(), old.Broker, "group", old.offsetCommit(5))
		c.check(err)
		// The followers have the commit but not the high watermark, and the next leader cannot advance its own.
		old.frames.shut()
		old.metadata.shut()
		c.nodes[3].frames.shut()
		c.elect(meta.OffsetsTopic, 2)
		c.fence(1)
		c.nodes[3].frames.open()
		settle()
		c.expectOffset(next, 5)
		_, err = broker.AskGroup[*group.OffsetCommitted](c.Context(), next.Broker, "group", next.offsetCommit(6))
		c.check(err)
		_, err = old.committedOffset()
		c.expectError(err, broker.ErrNotCoordinator)

		unreplicated := old.StartAskGroup("group", old.offsetCommit(4))
		settle()
		c.heal()
		_, err = broker.AwaitGroup[*group.OffsetCommitted](c.Context(), unreplicated)
		c.expectError(err, broker.ErrNotCoordinator)
		c.expectOffset(next, 6)
	})
}

func TestCoordinatorLoadsOnlyWhenItsWholeLogIsCommitted(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		old, next := c.coordinateGroups(1), c.nodes[2]
		c.nodes[3].frames.shut()
		old.StartAskGroup("group", old.offsetCommit(5)) // on broker 2 it is above the high watermark
		settle()
		c.elect(meta.OffsetsTopic, 2)
		pass(40 * time.Second) // longer than one attempt to load
		c.heal()
		pass(time.Second)
		c.expectOffset(next, 5)
	})
}

func TestCommitThatCannotBeReplicatedIsRetriable(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		n := c.coordinateGroups(1)
		c.nodes[2].frames.shut()
		appended := n.StartAskGroup("group", n.offsetCommit(1))
		settle()
		c.fence(3)
		c.fence(2)
		_, err := broker.AwaitGroup[*group.OffsetCommitted](c.Context(), appended)
		c.expectError(err, broker.ErrCoordinatorUnavailable)
		_, err = n.committedOffset()
		c.expectError(err, broker.ErrCoordinatorLoading)
	})
}

// The metadata may have been restored from an older copy than the logs.
func TestProducerIDsInTheLogsAreNotIssuedAgain(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		c.nodes[1].RecoveredProducer(0)
		c.nodes[1].RecoveredProducer(2)
		issued := map[int64]bool{0: true, 2: true}
		for range meta.ProducerIDBlockSize + 1 {
			for _, n := range c.nodes[1:3] {
				id, err := n.InitProducerID(c.Context())
				if err != nil || issued[id] {
					c.Fatalf("broker %d issued the producer id %d, %v", n.NodeID(), id, err)
				}
				issued[id] = true
			}
		}
	})
}

func TestInvalidProducesAppendNothing(t *testing.T) {
	withCluster(t, func(c *clusterRig) {
		leader, corrupt := c.nodes[1], plainRecord()
		corrupt[len(corrupt)-1]++
		if leader.send(corrupt).result() == nil {
			c.Error("a corrupt batch was accepted")
		}
		c.expectError(leader.send(compressed(c.T, record.CodecNone, 2<<20)).result(), broker.ErrBatchTooLarge)
		c.expectError(leader.send(plainRecord(), func(p *broker.Produce) { p.Parts[0].Partition = 1 }).result(), broker.ErrUnknownPartition)
		denied := errors.New("rejected by the frontend")
		c.expectError(leader.send(plainRecord(), func(p *broker.Produce) { p.Parts[0].Err = denied }).result(), denied)
		c.expectBatches(leader.fetch(0))
		c.check(leader.send(plainRecord()).result())
		if got := leader.fetch(0, func(f *broker.Fetch) { f.Parts[0].Err = denied }); got.Err != denied || got.offsets != nil {
			c.Errorf("a rejected fetch got the batches at %v and %v", got.offsets, got.Err)
		}
	})
}
