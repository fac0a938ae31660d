package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/meta"
)

// withLatestQueue has a queue that has not fetched yet, and one record from before it.
func withLatestQueue(t *testing.T, test func(q queueRig)) {
	withQueue(t, []string{"share.auto.offset.reset=latest"}, func(q queueRig) {
		q.produce("old")
		test(q)
	})
}

func (q queueRig) expectStarted(want bool) {
	q.Helper()
	if got := q.nodes[2].Image().QueueStarted(meta.KeyOfQueue(queueID), q.orders.Topic, 0); got != want {
		q.Fatalf("the start is recorded: %v", got)
	}
}

func TestWhichQueuesIgnoreLatestLongAfterALoss(t *testing.T) {
	const before, after = "946684800000", "946688400000" // the start of a synctest clock, and an hour later
	for _, x := range []struct {
		checked string
		started bool
		want    string
	}{{"0", false, "0-1#1"}, {before, false, "0-1#1"}, {after, false, ""}, {after, true, "0-1#1"}} {
		short := map[string]string{"offsets.retention.minutes": "1", "ringlog.queue.losses.checked.at.ms": x.checked}
		withConfiguredCluster(t, map[int32]map[string]string{1: short, 2: short, 3: short}, func(c *clusterRig) {
			q := newQueue(c, "share.auto.offset.reset=latest")
			q.produce("old")
			q.commit(meta.RaiseLevel{Level: meta.LevelMax})
			q.setTopic(meta.OffsetsTopic, "min.insync.replicas=1")
			offsets := q.nodes[2].topic(meta.OffsetsTopic).ID
			q.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: offsets, Replicas: []int32{3, 2}}}})
			q.elect(meta.OffsetsTopic, 3)
			q.produce("job")
			q.nodes[3].frames.shut()
			pass(2 * time.Minute) // the member expires
			if x.started {
				q.check(q.nodes[3].AlterShareOffsets(q.Context(), &group.AlterShareOffsets{GroupID: queueID, Offsets: []group.ShareOffset{{Topic: q.orders.Topic, Offset: 1}}}))
			}
			q.fence(3)
			q.commit(meta.ElectLeaders{Elections: []meta.Election{{Topic: offsets, Leader: 2, Unclean: true}}})
			q.heal()
			pass(2 * time.Minute)
			q.join("fresh", "orders")
			q.worker(1).expect(time.Second, x.want)
		})
	}
}

func TestIdleQueueWithoutARecordIsRecorded(t *testing.T) {
	withLatestQueue(t, func(q queueRig) {
		q.worker(1).expect(time.Second, "")
		q.commit(meta.ChangeQueueStarts{Queue: meta.KeyOfQueue(queueID), Forget: []meta.TopicID{q.orders.Topic}})
		settle()
		q.expectStarted(false)
		pass(2 * time.Minute)
		q.expectStarted(true)
	})
}

func TestQueueStartsWithoutTheQuorum(t *testing.T) {
	withLatestQueue(t, func(q queueRig) {
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		q.queueStarts.shut()
		w := q.worker(1)
		w.expect(time.Second, "")
		q.produce("job")
		w.expect(2*time.Second, "1-1#1")
		q.expectStarted(false)
		q.queueStarts.open()
		pass(6 * time.Second)
		q.expectStarted(true)
	})
}

func TestDeletedQueueIsNewAgain(t *testing.T) {
	for _, whole := range []bool{false, true} {
		withLatestQueue(t, func(q queueRig) {
			remove := func() error {
				if whole {
					deleted, err := broker.AskGroup[*group.Deleted](q.Context(), q.nodes[2].Broker, queueID, &group.Delete{GroupID: queueID})
					if err != nil {
						return err
					}
					return deleted.Err
				}
				request := &group.DeleteShareOffsets{GroupID: queueID, Topics: []meta.TopicID{q.orders.Topic}}
				changed, err := broker.AskGroup[*group.ShareOffsetsChanged](q.Context(), q.nodes[2].Broker, queueID, request)
				if err != nil {
					return err
				}
				return changed.Err
			}
			q.commit(meta.RaiseLevel{Level: meta.LevelMax})
			q.worker(1).expect(time.Second, "")
			q.expectError(remove(), group.ErrNonEmptyGroup)
			q.expectStarted(true)
			pass(2 * time.Minute)
			q.queueStarts.shut()
			q.expectError(remove(), broker.ErrCoordinatorUnavailable)
			q.queueStarts.open()
			q.check(remove())
			q.expectStarted(false)
			q.join("fresh", "orders")
			q.worker(1).expect(time.Second, "")
		})
	}
}

func TestDeletionWaitsForAStartThatMayStillCommit(t *testing.T) {
	withLatestQueue(t, func(q queueRig) {
		remove := func() error {
			_, err := broker.AskGroup[*group.Deleted](q.Context(), q.nodes[2].Broker, queueID, &group.Delete{GroupID: queueID})
			return err
		}
		q.commit(meta.RaiseLevel{Level: meta.LevelMax})
		pass(2 * time.Minute) // the member expires
		q.queueStarts.shut()
		q.check(q.nodes[2].AlterShareOffsets(q.Context(), &group.AlterShareOffsets{GroupID: queueID, Offsets: []group.ShareOffset{{Topic: q.orders.Topic, Offset: 1}}}))
		q.expectError(remove(), broker.ErrCoordinatorUnavailable)
		q.queueStarts.open()
		q.commit(meta.ChangeQueueStarts{Queue: meta.KeyOfQueue(queueID), Starts: []meta.QueueStart{{Topic: q.orders.Topic}}}) // the one that timed out
		q.check(remove())
		q.expectStarted(false)
	})
}

func TestQueueWithoutStateReadsARecreatedTopicFromTheStart(t *testing.T) {
	for deleteOffsets, want := range map[bool]string{false: "0-0#1", true: ""} {
		withLatestQueue(t, func(q queueRig) {
			q.commit(meta.RaiseLevel{Level: meta.LevelMax})
			pass(2 * time.Minute) // the member expires
			_, err := broker.AskGroup[*group.Deleted](q.Context(), q.nodes[2].Broker, queueID, &group.Delete{GroupID: queueID})
			q.check(err)
			q.commit(meta.ChangeQueueStarts{Queue: meta.KeyOfQueue(queueID), Starts: []meta.QueueStart{{Topic: q.orders.Topic}}}) // all that a loss leaves
			q.commit(meta.DeleteTopics{IDs: []meta.TopicID{q.orders.Topic}})
			q.createTopic(q.nodes[1], "orders", 1, 2, 3)
			q.orders.Topic = q.nodes[1].topic("orders").ID
			q.produce("job")
			if deleteOffsets {
				request := &group.DeleteShareOffsets{GroupID: queueID, Topics: []meta.TopicID{q.orders.Topic}}
				_, err = broker.AskGroup[*group.ShareOffsetsChanged](q.Context(), q.nodes[2].Broker, queueID, request)
				q.check(err)
			}
			q.join("fresh", "orders")
			q.worker(1).expect(time.Second, want)
		})
	}
}
