package broker_test

import (
	"testing"
	"time"

	"ringlog/engine"
	"ringlog/group/share"
	"ringlog/meta"
	"ringlog/replication/repair"
)

func TestLagOfAnIdleQueueFollowsAnUncleanElection(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		q.fork()
		w := q.worker(1)
		w.expect(time.Second, "0-3#1")
		w.ack(0, 2, share.Accept)
		q.electFork()
		pass(time.Minute)
		if got := q.describe(); got.Start != 2 || got.Lag != 4 || got.Lost != 1 {
			q.Errorf("without a worker: %+v", got)
		}
		q.worker(3).expect(time.Minute, "2-5#1")
		if got := q.describe(); got.Lost != 1 {
			q.Errorf("with a worker: %+v", got)
		}
	})
}

func TestQueueCountsAcceptedGapsAsLost(t *testing.T) {
	for _, policy := range []string{"delete", "compact"} {
		t.Run(policy, func(t *testing.T) {
			withQueue(t, nil, func(q queueRig) {
				q.commit(meta.RaiseLevel{Level: meta.LevelMax})
				q.setTopic("orders", "cleanup.policy="+policy)
				q.produce("accepted")
				q.produce("released")
				w := q.worker(1)
				w.expect(time.Second, "0-1#1")
				w.ack(0, 0, share.Accept)
				w.ack(1, 1, share.Release)
				for _, key := range []string{"new", "kept", "last"} {
					q.produce(key)
				}
				settle()
				for _, offset := range []int64{0, 1, 2, 4} {
					q.loseAndAccept(offset)
				}
				w.expect(time.Second, "3-3#1")
				w.ack(3, 3, share.Accept)
				w.expect(time.Second, "")
				q.elect("orders", 3)
				if got := q.describe(); got.Lag != 0 || got.Lost != 3 {
					q.Errorf("%+v", got)
				}
			})
		})
	}
}

// A standalone broker has its gaps only in the log.
func TestQueueCountsAGapThatTheMetadataLacks(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.setTopic("orders", "cleanup.policy=compact")
		for _, key := range []string{"a", "b", "c"} {
			q.produce(key)
		}
		settle()
		n := q.nodes[1]
		n.overwrite(1, repair.Target{OffsetRange: engine.OffsetRange{From: 1, To: 2}, Epochs: n.ordersLog().State().Epochs}.Fill(nil, 0))
		q.worker(1).expect(time.Second, "0-0#1 2-2#1")
		if got := q.describe(); got.Lost != 1 {
			q.Errorf("%+v", got)
		}
	})
}

func TestQueueSkipsNothingAfterAnUncleanElectionOfItsCoordinator(t *testing.T) {
	for name, c := range map[string]struct {
		unclean bool
		want    string
	}{"clean": {false, ""}, "unclean": {true, "1-2#1"}} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, []string{"share.auto.offset.reset=latest"}, func(q queueRig) {
				q.setTopic(meta.OffsetsTopic, "min.insync.replicas=1")
				for _, key := range []string{"trimmed", "a", "b"} {
					q.produce(key)
				}
				_, err := q.nodes[1].DeleteRecords(q.Context(), q.nodes[1].topic("orders"), 0, 1)
				q.check(err)
				offsets := q.nodes[2].topic(meta.OffsetsTopic).ID
				q.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: offsets, Replicas: []int32{3, 2}}}})
				q.elect(meta.OffsetsTopic, 3)
				if c.unclean {
					q.nodes[3].frames.shut()
					pass(2 * time.Minute) // the session's expiry is not copied
					q.fence(3)
					q.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: offsets, Leader: 2, Unclean: true}}})
					q.heal()
				} else {
					q.elect(meta.OffsetsTopic, 2)
				}
				pass(time.Second)
				q.join("fresh", "orders")
				q.worker(1).expect(time.Second, c.want)
				if queue, err := q.nodes[1].Queues().Describe(q.Context(), queueID); err != nil || queue.Partitions[0].Lost != 0 {
					q.Errorf("%+v, %v", queue, err)
				}
			})
		})
	}
}
