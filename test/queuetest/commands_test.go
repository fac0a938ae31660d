package queuetest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/queueadmin"
	"ringlog/client"
	"ringlog/test/kit/testenv"
)

func (s site) hasMetric(line string) error {
	response, err := http.Get("http://" + s.AdminAddress + "/metrics")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err == nil && !strings.Contains(string(page), line) {
		err = fmt.Errorf("no line %q", line)
	}
	return err
}

// rejectAll dead-letters everything in the queue.
func (s site) rejectAll(q *queue) {
	stop := work(q, s.dial(q, client.Config{}), client.WorkerConfig{Prefetch: 100}, func(context.Context, client.Job) error {
		return client.Reject(errors.New("broken"))
	})
	q.awaitDrained(1)
	stop()
}

// wantLines compares the output of a command with values, in any order.
func (q *queue) wantLines(line string, values ...string) {
	q.Helper()
	if got := slices.Sorted(slices.Values(strings.Fields(q.run(line)))); !slices.Equal(got, values) {
		q.Errorf("%s printed %q, want %q", line, got, values)
	}
}

func (q *queue) wantFailure(line string, code int, parts ...string) {
	q.Helper()
	_, errorOutput, got := q.try(line)
	if wantText(q, errorOutput, parts...); got != code {
		q.Errorf("%s: exit code %d, want %d: %s", line, got, code, errorOutput)
	}
}

const drain = "consume NAME --queue NAME --until end"

func (s site) testRedrive(t *testing.T) {
	q := s.newQueue(t, "redrive", 1)
	q.produce("a", "b")
	s.rejectAll(q)
	letter := connect(t, s.Address, kgo.ConsumeTopics("dlq.redrive")).PollRecords(t.Context(), 1).Records()[0]
	check(t, q.kafka.ProduceSync(t.Context(), &kgo.Record{Topic: letter.Topic, Headers: letter.Headers}, &kgo.Record{Topic: letter.Topic}).FirstErr())

	wantText(t, q.run("queue redrive NAME"), "dlq.redrive 2 0 0 1 1")
	q.wantLines(drain)
	wantText(t, q.run("queue redrive NAME --execute --json"), `"executed": true, "redriven": 2, "republished": 0, "expired": 0, "duplicates": 1, "foreign": 1`)
	q.wantLines(drain, "a", "b")
	wantText(t, q.run("queue redrive NAME --execute"), "dlq.redrive 0 0 0 0 0")
	q.wantLines(drain)
	q.wantLines("consume NAME --until end", "a", "b")
	wantText(t, q.run("queue redrive NAME --from start --execute"), "dlq.redrive 2 0 0 1 1")
	q.wantLines(drain, "a", "b")
}

func (s site) testExpiredSources(t *testing.T) {
	q := s.newQueue(t, "expired", 1)
	q.produce("a", "b")
	s.rejectAll(q)
	q.run("topic delete NAME --yes")
	q.run("topic create NAME --partitions 1")
	q.run("queue reset NAME --topic NAME --to start --execute")
	q.kafka = connect(t, s.Address, kgo.DefaultProduceTopic(q.name))
	q.produce("x", "y") // at the offsets that the letters name
	q.wantLines(drain, "x", "y")

	wantText(t, q.run("queue redrive NAME"), "dlq.expired 0 0 2 0 0")
	q.wantFailure("queue redrive NAME --execute", 4, "no longer in the log", "--skip-expired")
	wantText(t, q.run("queue redrive NAME --to NAME --execute --yes"), "dlq.expired 0 2 0 0 0")
	q.wantLines(drain, "a", "b")
	if copies := q.run("consume NAME --until end --json"); strings.Contains(copies, "dlq") {
		t.Errorf("copies keep the letter's headers: %s", copies)
	}
	wantText(t, q.run("queue redrive NAME --from start --skip-expired --execute"), "dlq.expired 0 0 2 0 0")
}

func (s site) testRedriveIntoFullQueue(t *testing.T) {
	q := s.newQueue(t, "full", 1, "share.partition.max.record.locks=100")
	var values []string
	for i := range 150 {
		values = append(values, fmt.Sprintf("%03d", i))
	}
	q.produce(values...)
	s.rejectAll(q)
	testenv.WithGrowingTimeout(t, time.Second, func(timeout time.Duration) error {
		_, errorOutput, code := q.try(fmt.Sprint("queue redrive NAME --execute --timeout ", timeout))
		if code == 0 {
			t.Fatal("the redrive into a full queue succeeded")
		}
		if code != 5 || !strings.Contains(errorOutput, "too many unfinished records") {
			return fmt.Errorf("exit code %d: %s", code, errorOutput)
		}
		return nil
	})
	q.wantLines(drain, values[:100]...)
	wantText(t, q.run("queue redrive NAME --execute"), "dlq.full 50 0 0 0 0")
	q.wantLines(drain, values[100:]...)
}

func (s site) testConsume(t *testing.T) {
	q := s.newQueue(t, "consume", 1)
	q.produce("a", "b", "c", "d", "e")
	q.wantLines("consume NAME --queue NAME --count 2", "a", "b")
	q.wantLines("consume NAME --queue NAME --count 2 --protocol native --native-addr "+s.native, "c", "d")
	q.wantLines(drain, "e")
	q.await("the workers to leave", func(d *queueadmin.Queue) bool { return len(d.Workers) == 0 })
	wantText(t, q.run("queue reset NAME --to -2"), "consume 0 5 3 -2")
	wantText(t, q.run("queue describe NAME --json"), `"start": 5, "lag": 0`)
	q.run("queue reset NAME --to -2 --execute")
	q.wantLines(drain, "d", "e")
}

func (s site) testCommandMistakes(t *testing.T) {
	q := s.newQueue(t, "mistakes", 1)
	q.run("group reset NAME-classic --topic NAME --to start --execute")
	work(q, s.dial(q, client.Config{}), client.WorkerConfig{}, func(context.Context, client.Job) error { return nil })
	q.await("a worker", func(d *queueadmin.Queue) bool { return len(d.Workers) == 1 })
	q.wantFailure("queue reset NAME --to start --execute", 5, "while it has workers")
	q.wantFailure("queue reset NAME-new --to start", 4, "--topic")
	q.wantFailure("queue describe NAME-new", 4, "there is no group")
	q.wantFailure("queue redrive NAME --to dlq.NAME", 2, "the dead-letter topic itself")
	q.wantFailure("consume NAME --queue NAME --from start", 2, "queue reset")
	q.wantFailure("consume NAME --queue NAME --group g", 2, "--group")
	q.wantFailure("config set group NAME share.delivery.count.limit=0", 5, "share.delivery.count.limit", "config list group mistakes --all-configs")
	q.wantFailure("config set group NAME share.delivery.count.limt=3", 5, "config list group mistakes --all-configs")
	q.wantFailure("consume NAME --group NAME --count 1", 5, "is a queue", "--queue mistakes")
	q.wantFailure("config set group NAME --unset share.delivery.count.limt", 4, "did you mean")
	for _, line := range []string{"queue describe", "queue redrive", "queue reset --to end", "consume NAME --queue"} {
		q.wantFailure(line+" NAME-classic", 5, "not a queue")
	}
	for _, line := range []string{"group describe", "group export", "group reset --to end --topic NAME"} {
		q.wantFailure(line+" NAME", 5, "is a queue")
	}
	wantText(t, q.run("config list group NAME"), "errors.deadletterqueue.topic.name dlq.mistakes")
	wantText(t, q.run("group describe --admin="), "mistakes-classic")
	q.run("topic alter NAME --partitions 2 --yes")
}
