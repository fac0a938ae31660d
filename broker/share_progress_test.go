package broker_test

import (
	"strings"
	"testing"
	"time"

	"ringlog/broker"
	"ringlog/group"
	"ringlog/group/share"
	"ringlog/meta"
)

func TestCrashOfAWorkerThatFetchesAheadExhaustsOneRecord(t *testing.T) {
	withQueue(t, []string{"share.delivery.count.limit=3"}, func(q queueRig) {
		w, other := q.worker(1), q.worker(1)
		q.produce("a", "b", "c")
		for _, want := range []string{"0-2#1", "0-2#2"} {
			w.expect(time.Second, want)
			w.ack(0, 2, share.Release)
		}
		w.expect(0, "0-0#3")
		ahead := make(chan string, 1)
		go func() { ahead <- w.fetch(time.Minute) }()
		settle()
		other.expect(0, "1-1#3") // the waiting fetch does not hold up this one
		w.ack(0, 0, share.Accept)
		if got := <-ahead; got != "2-2#3" {
			q.Fatalf("fetched %q after the acknowledgement", got)
		}
		if w.Close(); q.describe().Dead != 1 {
			q.Fatalf("%+v", q.describe())
		}
	})
}

func TestNewRecordsPassARedeliveryThatCannotBeRead(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		q := newQueue(c.clusterRig)
		w := q.worker(1)
		w.expect(time.Second, "0-3#1")
		w.ack(1, 3, share.Accept)
		w.ack(0, 0, share.Release)
		c.check(c.alter("local.retention.bytes=0"))
		pass(10 * time.Second)
		c.expectLocalStarts([3]int64{3, 3, 3})
		c.mount(1, "private")
		q.produce("new")
		eventually := func(want string) {
			c.Helper()
			for range 20 {
				if w.fetch(time.Second) == want {
					return
				}
				pass(time.Second)
			}
			c.Fatalf("%s was not delivered", want)
		}
		eventually("4-4#1")
		w.ack(4, 4, share.Accept)
		c.mount(1, "shared")
		pass(time.Minute)
		eventually("0-0#2")
	})
}

func TestSubscribedTopicAsDeadLetterTopicLosesNothing(t *testing.T) {
	withQueue(t, nil, func(q queueRig) {
		q.createDeadLetterTopic("dlq.jobs")
		q.createDeadLetterTopic("dlq.other")
		jobs, epoch := q.nodes[3].topic("dlq.jobs"), q.join("m", "dlq.jobs").Epoch
		q.orders.Topic = jobs.ID
		q.check(q.nodes[3].send(keyed("a"), toTopic(jobs, 0)).result())
		w := q.worker(3)
		w.expect(time.Second, "0-0#1")
		q.check(q.set("errors.deadletterqueue.topic.name=dlq.jobs"))
		w.ack(0, 0, share.Reject)
		if settle(); q.describe().DeadPending != 1 || !strings.Contains(q.describe().DeadLetterError, "its own dead letters") {
			q.Errorf("%+v", q.describe())
		}
		_, err := q.heartbeat("m", epoch)
		q.expectError(err, group.ErrInvalidRequest)
		q.check(q.set("errors.deadletterqueue.topic.name=dlq.other"))
		if pass(30 * time.Second); len(q.letters("dlq.other")) != 1 {
			q.Fatalf("%+v", q.describe())
		}
	})
}

func TestSlowDownloadDoesNotHoldUpOtherPartitions(t *testing.T) {
	withTieredCluster(t, meta.LevelFloor, func(c tieredRig) {
		c.check(c.alter("local.retention.bytes=0"))
		pass(10 * time.Second)
		q := newQueue(c.clusterRig)
		limit := func(rate string) {
			c.check(q.alter(meta.ConfigAlteration{Scope: meta.ConfigOfBroker, Broker: meta.EveryBroker}, "remote.log.manager.fetch.max.bytes.per.second="+rate))
			pass(time.Second)
		}
		limit("1")
		defer limit("1000000") // lets the downloads end
		q.createTopic(q.nodes[1], "jobs", 1, 2, 3)
		q.join("n", "jobs")
		jobs := q.nodes[1].topic("jobs")
		slow, other := q.worker(1), q.worker(1)
		other.q.orders.Topic = jobs.ID
		for slow.fetch(time.Second) != "" { // until the rate limit stops the downloads
		}
		go func() {
			both := []broker.SharePartition{q.orders, other.q.orders}
			slow.Fetch(q.Context(), broker.ShareFetch{Partitions: both, RecordsMax: 10, BytesMax: 1 << 20, Wait: time.Minute}).Release()
		}()
		pass(2 * time.Second)
		time.AfterFunc(2*time.Second, func() { q.nodes[1].send(keyed("a"), toTopic(jobs, 0)) })
		other.expect(5*time.Second, "0-0#1")
	})
}
