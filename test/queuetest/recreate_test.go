package queuetest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/queueadmin"
	"ringlog/client"
)

const recreatedJobs = 100

// slowHeartbeat makes a worker learn of a new topic after its jobs were written.
const slowHeartbeat = "share.heartbeat.interval.ms=1500"

// recreate replaces the topic by one with two partitions, and fills that.
func (q *queue) recreate() {
	q.run("topic delete NAME --yes")
	q.run("topic create NAME --partitions 2")
	q.kafka = connect(q, q.brokers, kgo.DefaultProduceTopic(q.name), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	q.produce(slices.Repeat([]string{"new"}, recreatedJobs)...)
}

func (s site) testRecreatedUnderNativeWorker(t *testing.T) {
	q := s.newQueue(t, "recreated-native", 1, slowHeartbeat)
	jobs := make(chan struct{}, 1+recreatedJobs)
	work(q, s.dial(q, client.Config{}), client.WorkerConfig{Prefetch: 50, OnError: func(err error) { t.Log(err) }}, func(context.Context, client.Job) error {
		jobs <- struct{}{}
		return nil
	})
	q.produce("old")
	q.awaitDrained(1)
	q.recreate()
	if q.awaitDrained(2); len(jobs) != cap(jobs) {
		t.Errorf("%d of %d jobs have run", len(jobs), cap(jobs))
	}
}

func (s site) testRecreatedUnderCommand(t *testing.T) {
	q := s.newQueue(t, "recreated-command", 1)
	printed := make(chan string, 1)
	go func() {
		output, errorOutput, _ := q.try("consume NAME --queue NAME --count 101")
		printed <- output + errorOutput
	}()
	q.produce("old")
	q.awaitDrained(1)
	q.recreate()
	if got := <-printed; strings.Count(got, "new\n") != recreatedJobs {
		t.Errorf("printed %q", got)
	}
}

// franz-go keeps the old topic id until the application purges the topic. The jobs wait, and count as lag.
func (s site) testRecreatedUnderFranz(t *testing.T) {
	q := s.newQueue(t, "recreated-franz", 1)
	ctx, cancel := context.WithTimeout(t.Context(), devcluster.Timeout)
	defer cancel()
	worker := connect(t, s.Address, kgo.ShareGroup(q.name), kgo.ConsumeTopics(q.name), kgo.FetchMaxWait(metadataAge),
		kgo.RetryBackoffFn(func(int) time.Duration { return metadataAge }))
	q.produce("old")
	check(t, worker.PollFetches(ctx).Err())
	q.recreate()
	q.await("the lag", func(d *queueadmin.Queue) bool { return *d.Lag == recreatedJobs })
	for failed := map[int32]bool{}; !failed[1]; check(t, ctx.Err()) { // only the new assignment has partition 1
		worker.PollFetches(ctx).EachError(func(_ string, partition int32, err error) { failed[partition] = errors.Is(err, kerr.UnknownTopicID) })
	}
	wantText(t, q.run("queue describe NAME --json"), `"lag": 100`)
	worker.PurgeTopicsFromClient(q.name)
	worker.AddConsumeTopics(q.name)
	for got := 0; got < recreatedJobs; got += worker.PollFetches(ctx).NumRecords() {
		check(t, ctx.Err())
	}
}

func (s site) testRecreatedWithoutWorker(t *testing.T) {
	q := s.newQueue(t, "recreated-idle", 1)
	q.recreate()
	wantText(t, q.run("queue describe NAME --json"), `"lag": 100`)
	q.wantLines(drain, slices.Repeat([]string{"new"}, recreatedJobs)...)
}
