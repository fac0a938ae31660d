package broker_test

import (
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group/share"
	"ringlog/meta"
)

func TestDeadLetterSurvivesAFailoverOfItsTopic(t *testing.T) {
	withQueue(t, []string{"errors.deadletterqueue.topic.name=dlq.orders"}, func(q queueRig) {
		// Broker 3 takes part only in the dead-letter topic, so the group's state commits without it.
		q.commit(meta.ReassignPartitions{Partitions: []meta.Reassignment{{Topic: q.nodes[2].topic(meta.OffsetsTopic).ID, Replicas: []int32{2, 1}}}})
		q.createTopic(q.nodes[1], "dlq.orders", 1, 3)
		q.setTopic("dlq.orders", "errors.deadletterqueue.group.enable=true")
		q.produce("a")
		w := q.worker(1)
		w.expect(0, "0-0#1")

		q.nodes[3].frames.shut()
		w.ack(0, 0, share.Reject)
		if settle(); q.describe().DeadPending != 1 {
			q.Errorf("the record is finished while only one replica has its letter: %+v", q.describe())
		}
		q.elect("dlq.orders", 3)
		q.heal()
		pass(10 * time.Second)
		if letters, got := q.letters("dlq.orders"), q.describe(); len(letters) != 1 || got.DeadPending != 0 || got.Lag != 0 {
			q.Errorf("letters %q, %+v", letters, got)
		}
	})
}

func TestShareSessionsOfAllGroupsAreCapped(t *testing.T) {
	withConfiguredCluster(t, map[int32]map[string]string{1: {"group.share.max.share.sessions": "2"}}, func(c *clusterRig) {
		c.commit(meta.RaiseLevel{Level: meta.LevelMax})
		open := func(group string, want error) *broker.ShareSession {
			c.Helper()
			s, err := c.nodes[1].Queues().OpenSession(group)
			if err == nil {
				c.Cleanup(s.Close)
			}
			c.expectError(err, want)
			return s
		}
		first := open("a", nil)
		open("b", nil)
		open("c", broker.ErrShareSessionLimit)
		first.Close()
		first.Close() // frees no second place
		open("c", nil)
		open("a", broker.ErrShareSessionLimit)
	})
}
