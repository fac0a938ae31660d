package queuetest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/queueadmin"
	"ringlog/client"
)

// newTopic is newQueue without any set-up: it creates only the topic.
func (s site) newTopic(t *testing.T, name string) *queue {
	q := &queue{t, name, s.Address, connect(t, s.Address, kgo.DefaultProduceTopic(name))}
	_, err := kadm.NewClient(q.kafka).CreateTopic(t.Context(), 1, 1, nil, name)
	check(t, err)
	return q
}

func (s site) produceAborted(q *queue, value string) {
	producer := connect(q, s.Address, kgo.TransactionalID(q.name), kgo.DefaultProduceTopic(q.name))
	check(q, producer.BeginTransaction())
	check(q, producer.ProduceSync(q.Context(), kgo.StringRecord(value)).FirstErr())
	check(q, producer.EndTransaction(q.Context(), kgo.TryAbort))
}

func (s site) testDefaultsOfTheCommand(t *testing.T) {
	q := s.newTopic(t, "own")
	q.produce("a")
	s.produceAborted(q, "aborted")
	q.produce("b")
	q.wantLines(drain, "a", "b")
	wantText(t, q.run("queue describe NAME"), "defaults: ringlog")
	wantText(t, q.run("config list group NAME"), "share.auto.offset.reset earliest", "share.isolation.level read_committed", "ringlog.share.retry.backoff.ms 1000")

	q.run("config set group NAME-set share.isolation.level=read_uncommitted")
	q.wantLines("consume NAME --queue NAME-set --until end", "a", "aborted", "b")
	wantText(t, q.run("queue describe NAME-set"), "defaults: ringlog", "start at earliest, read uncommitted records, back off from 1s")
}

func (s site) testDefaultsOfKafkasClient(t *testing.T) {
	q := s.newTopic(t, "kafkas")
	q.produce("before")
	worker := connect(t, s.Address, kgo.ShareGroup(q.name), kgo.ConsumeTopics(q.name))
	go worker.PollFetches(t.Context())
	q.awaitDrained(1)
	worker.Close()
	s.produceAborted(q, "aborted")
	q.wantLines(drain, "aborted")
	wantText(t, q.run("queue describe NAME"), "defaults: kafka", "in effect: start at latest, read uncommitted records, retry at once")
	wantText(t, q.run("config get group NAME share.auto.offset.reset"), "latest")
}

func (s site) testDefaultsOfTheNativeWorker(t *testing.T) {
	q := s.newTopic(t, "native")
	q.produce("panics")
	attempts, reports := make(chan client.Job, 10), make(chan error, 10)
	config := client.WorkerConfig{OnError: func(err error) { reports <- err }}
	work(q, s.dial(q, client.Config{}), config, func(_ context.Context, job client.Job) error {
		if attempts <- job; job.Attempt == 1 {
			panic("a bug")
		}
		return nil
	})
	if first, second := receive(t, attempts), receive(t, attempts); first.Attempt != 1 || second.Attempt != 2 {
		t.Errorf("attempts %d and %d", first.Attempt, second.Attempt)
	}
	wantText(t, receive(t, reports).Error(), "panic: a bug", "defaults_test.go")
	wantText(t, q.run("queue describe NAME"), "defaults: ringlog")
}

func (s site) getPage(q *queue, path string) string {
	q.Helper()
	response, err := http.Get("http://" + s.AdminAddress + strings.ReplaceAll(path, "NAME", q.name))
	check(q, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if check(q, err); response.StatusCode != http.StatusOK {
		q.Fatalf("%s: %s %s", path, response.Status, text)
	}
	return string(text)
}

func (s site) testDeadJobs(t *testing.T) {
	q := s.newTopic(t, "kept")
	q.produce("a", "b", "c", "d", "e", "f")
	stop := work(q, s.dial(q, client.Config{}), client.WorkerConfig{}, func(_ context.Context, job client.Job) error {
		if job.Offset == 3 {
			return nil
		}
		return client.Reject(errors.New("<b>\x1b"))
	})
	q.awaitDrained(1)
	stop()
	q.run("topic trim NAME --to 1 --yes")
	wantText(t, q.run("queue redrive NAME"), `kept 0 1-2 1 rejected "<b>\x1b"`, "kept 0 4-5", "- 4 0 0 0 0")
	wantText(t, s.getPage(q, "/v1/console/redrive?group=NAME&jobs_from=NAME:0:5"), `"jobs":[{"source":"kept:0:5:`)
	wantText(t, s.getPage(q, "/ui/redrive?group=NAME"), "kept 0 · 4", "&lt;b&gt;", "Re-drive selected")
	q.wantLines(drain)

	s.redriveInConsole(q, "source=NAME:0:4", http.StatusOK)
	s.redriveInConsole(q, "source=NAME:0:4", http.StatusConflict, "0 re-driven")
	s.redriveInConsole(q, "source=NAME:0:3", http.StatusConflict, "0 re-driven")
	q.run("queue redrive NAME --source NAME:0:1 --execute")
	q.wantFailure("queue redrive NAME --source NAME:0:3 --execute", 5, "0 re-driven")
	q.wantFailure("queue redrive NAME --from start --execute", 4, "no dead-letter topic")
	q.wantLines(drain, "b", "e")

	// The jobs outlast a later dead-letter topic, and are re-driven together with its letters.
	q.run("topic create dlq.NAME --partitions 1 --config errors.deadletterqueue.group.enable=true")
	q.run("config set group NAME errors.deadletterqueue.topic.name=dlq.NAME")
	q.produce("g")
	s.rejectAll(q)
	wantText(t, q.run("queue redrive NAME --execute"), "dlq.kept 3 0 0 0 0")
	q.wantLines(drain, "c", "f", "g")
	wantText(t, q.run("queue redrive NAME --execute"), "dlq.kept 0 0 0 0 0")
}

// The jobs are more than one listing, one request and the lock limit hold.
func (s site) testManyDeadJobs(t *testing.T) {
	const jobs = 5000
	q := s.newTopic(t, "many")
	q.produce(strings.Fields(strings.Repeat("job ", jobs))...)
	c := s.dial(q, client.Config{})
	stop := work(q, c, client.WorkerConfig{Prefetch: 1000}, func(_ context.Context, job client.Job) error {
		return client.Reject(fmt.Errorf("job %d", job.Offset))
	})
	q.awaitDrained(1)
	stop()
	done := make(chan int64, 2*jobs)
	work(q, c, client.WorkerConfig{Prefetch: 1000}, func(_ context.Context, job client.Job) error {
		done <- job.Offset
		return nil
	})
	wantText(t, q.run("queue redrive NAME --execute"), fmt.Sprint("- ", jobs, " 0 0 0 0"))
	q.await("no dead or unfinished job", func(d *queueadmin.Queue) bool { return d.Dead == 0 && *d.Lag == 0 })
	if len(done) != jobs {
		t.Errorf("%d jobs ran, want %d", len(done), jobs)
	}
}
