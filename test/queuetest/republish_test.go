package queuetest

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/queueadmin"
	"ringlog/group/redrive"
)

// expiredQueue has dead letters of values, whose records are gone.
func (s site) expiredQueue(t *testing.T, name string, values ...string) *queue {
	q := s.newQueue(t, name, 1)
	q.produce(values...)
	s.rejectAll(q)
	q.run("topic trim NAME --to end --yes")
	return q
}

func (s site) testConcurrentRepublishing(t *testing.T) {
	var values []string
	for i := range 300 {
		values = append(values, fmt.Sprintf("%03d", i))
	}
	q := s.expiredQueue(t, "raced", values...)
	var runs sync.WaitGroup
	for range 3 {
		runs.Go(func() {
			if _, message, code := q.try("queue redrive NAME --to NAME --execute"); code != 0 && !strings.Contains(message, "another re-drive") {
				t.Errorf("exit code %d: %s", code, message)
			}
		})
	}
	runs.Wait()
	wantText(t, q.run("queue redrive NAME --execute"), "dlq.raced 0 0 0 0 0")
	q.wantLines("consume NAME --until end", values...)
}

// pausingConn calls before when a request has the text.
type pausingConn struct {
	net.Conn
	text   string
	before func()
}

func (c pausingConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(c.text)) {
		c.before()
	}
	return c.Conn.Write(p)
}

func (s site) testRedriveWhileAnotherRepublishes(t *testing.T) {
	q := s.expiredQueue(t, "held", "the-copy")
	paused, resume := make(chan struct{}), make(chan struct{})
	pause := sync.OnceFunc(func() {
		close(paused)
		<-resume
	})
	client := connect(t, s.Address, kgo.FetchMaxWait(metadataAge), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return pausingConn{conn, "the-copy", pause}, err
	}))
	ended := make(chan error, 1)
	go func() {
		ended <- queueadmin.Redrive(t.Context(), client, &redrive.Job{Group: q.name, DeadLetterTopic: "dlq.held", Execute: true, Patience: devcluster.Timeout}, q.name)
	}()
	select {
	case <-paused:
	case err := <-ended:
		t.Fatal(errors.Join(errors.New("the run has produced no copy"), err))
	}
	q.wantFailure("queue redrive NAME --from start --to NAME --execute", 5, "another re-drive of the queue is republishing")
	q.wantFailure("queue redrive NAME --skip-expired --execute", 5, "another re-drive of the queue is republishing")
	wantText(t, q.run("queue redrive NAME --to NAME"), "dlq.held 0 1 0 0 0")
	s.redriveInConsole(q, "source=NAME:0:0", http.StatusConflict, "No longer in the log")
	close(resume)
	check(t, <-ended)
	q.wantLines("consume NAME --until end", "the-copy")
}

func (s site) testRepublishingWithoutCopies(t *testing.T) {
	q := s.newQueue(t, "copyless", 1)
	q.run("config set group NAME errors.deadletterqueue.copy.record.enable=false")
	q.produce("a")
	s.rejectAll(q)
	q.run("topic trim NAME --to end --yes")
	for _, flags := range []string{"", "--execute", "--to NAME", "--to NAME --execute"} {
		_, message, _ := q.try("queue redrive NAME " + flags)
		if wantText(t, message, "the letter has no copy", "--skip-expired"); strings.Contains(message, "--to") {
			t.Errorf("%q: %s", flags, message)
		}
	}
	wantText(t, q.run("queue redrive NAME --to NAME --skip-expired --execute"), "dlq.copyless 0 0 1 0 0")
}

// resetQueue has dead letters of values, and was then reset to a position.
func (s site) resetQueue(t *testing.T, name, position string, values ...string) *queue {
	q := s.newQueue(t, name, 1)
	q.produce(values...)
	s.rejectAll(q)
	q.await("the worker to leave", func(d *queueadmin.Queue) bool { return len(d.Workers) == 0 })
	q.run("queue reset NAME --execute --to " + position)
	return q
}

func (s site) testRepublishingAfterAReset(t *testing.T) {
	q := s.resetQueue(t, "rerun", "1", "a", "b", "c")
	q.wantLines(drain, "b", "c")
	q.run("topic trim NAME --to end --yes")
	for _, flag := range []string{"", "--execute"} {
		output, warnings, _ := q.try("queue redrive NAME --to NAME " + flag)
		if wantText(t, output, "dlq.rerun 0 1 0 2 0"); strings.Contains(warnings, "warning") {
			t.Errorf("%q: %s", flag, warnings)
		}
	}
	q.wantLines(drain, "a")
}

func (s site) testDryRunAfterAReset(t *testing.T) {
	q := s.resetQueue(t, "previewed", "3", "a", "b", "c", "d", "e", "f")
	wantText(t, q.run("queue redrive NAME"), "previewed 0 0-2", "dlq.previewed 3 0 0 3 0")
	wantText(t, q.run("queue redrive NAME --execute"), "dlq.previewed 3 0 0 3 0")
}

// forgetfulQueue has dead letters of a, b and c. Job b has succeeded since, and commands then make the queue forget that.
func (s site) forgetfulQueue(t *testing.T, name string, commands ...string) *queue {
	q := s.newQueue(t, name, 1)
	q.produce("a", "b", "c")
	s.rejectAll(q)
	q.run("queue redrive NAME --source NAME:0:1 --execute")
	q.wantLines(drain, "b")
	q.await("the worker to leave", func(d *queueadmin.Queue) bool { return len(d.Workers) == 0 })
	q.run("topic create NAME-out --partitions 1")
	for _, command := range commands {
		q.run(command)
	}
	return q
}

func (s site) testRepublishingOfForgottenJobs(t *testing.T) {
	const trim, deleteTopic, deleteQueue = "topic trim NAME --to end --yes", "topic delete NAME --yes", "group delete NAME --yes"
	for name, commands := range map[string][]string{
		"topic-deleted":   {deleteTopic},
		"topic-recreated": {deleteTopic, "topic create NAME --partitions 1", "queue reset NAME --topic NAME --to start --execute"},
		"queue-moved":     {trim, deleteQueue, "queue reset NAME --topic NAME-out --to end --execute"},
		"queue-recreated": {trim, deleteQueue, "queue reset NAME --topic NAME --to start --execute"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := s.forgetfulQueue(t, name, commands...)
			const republish = "queue redrive NAME --dead-letter-topic dlq.NAME --to NAME-out"
			q.wantFailure(republish, 0, "no longer knows whether 3 of the 3", "--execute asks")
			wantText(t, q.run(republish+" --json"), `"republished": 3`, `"unconfirmed": 3`)
			for _, flags := range []string{" --execute", " --execute --skip-expired", " --execute --json"} {
				q.wantFailure(republish+flags, 2, "no longer knows whether 3 of the 3", "nothing was changed", "--yes")
			}
			q.run(republish + " --yes")
			q.wantLines("consume NAME-out --until end")

			wantText(t, q.run(republish+" --execute --yes"), "0 3 0 0 0") // no letter was passed over
			wantText(t, q.run(republish+" --execute"), "0 0 0 0 0")
			q.wantLines("consume NAME-out --until end", "a", "b", "c")
		})
	}
}

// --from asks for jobs to run again, whether or not they are dead.
func (s site) testRepublishingOfChosenLetters(t *testing.T) {
	q := s.forgetfulQueue(t, "chosen", "topic delete NAME --yes")
	q.run("queue redrive NAME --from 2 --to NAME-out --execute")
	q.wantLines("consume NAME-out --until end", "c")
}

func (s site) testRepublishingOfKnownJobs(t *testing.T) {
	q := s.forgetfulQueue(t, "remembered", "topic trim NAME --to end --yes")
	q.run("queue redrive NAME --to NAME-out --execute")
	q.wantLines("consume NAME-out --until end", "a", "c")
}

func (s site) testJobsLostAfterARedrive(t *testing.T) {
	q := s.newQueue(t, "overtaken", 1)
	q.produce("a", "b")
	s.rejectAll(q)
	q.run("queue redrive NAME --execute")
	q.run("topic trim NAME --to end --yes")
	for _, command := range []string{"queue describe NAME", "queue redrive NAME --to NAME --execute"} {
		q.wantFailure(command, 0, "--from start --to TOPIC")
	}
	q.run("queue redrive NAME --from start --to NAME --execute")
	q.wantLines(drain, "a", "b")
}

func (s site) testCopiesAreBatched(t *testing.T) {
	var values []string
	for i := range 100 {
		values = append(values, fmt.Sprintf("copy-%03d-%s", i, rand.Text()))
	}
	q := s.expiredQueue(t, "batched", values...)
	q.run("topic create NAME-target --partitions 1")
	var requests atomic.Int64
	client := connect(t, s.Address, kgo.FetchMaxWait(metadataAge), kgo.WithHooks(produceCounter{&requests}))
	job := &redrive.Job{Group: q.name, DeadLetterTopic: "dlq.batched", Execute: true, Patience: devcluster.Timeout}
	if check(t, queueadmin.Redrive(t.Context(), client, job, "batched-target")); requests.Load() == 0 || requests.Load() > 10 {
		t.Errorf("%d produce requests for %d copies", requests.Load(), job.Republished)
	}
	q.wantLines("consume NAME-target --until end", values...)

	q.run("topic create NAME-small --partitions 1 --config max.message.bytes=1024")
	q.run("queue redrive NAME --from start --to NAME-small --execute")
	q.wantLines("consume NAME-small --until end", values...)
}

type produceCounter struct{ requests *atomic.Int64 }

func (c produceCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Produce.Int16() {
		c.requests.Add(1)
	}
}
