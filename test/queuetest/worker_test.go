package queuetest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"ringlog/admin/drill/devcluster"
	"ringlog/admin/queueadmin"
	"ringlog/client"
	"ringlog/internal/base/pacing"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// site is a broker that the subtests share.
type site struct {
	*ringlogtest.Broker
	native string
}

func TestOneBroker(t *testing.T) {
	t.Parallel()
	flags := []string{"--set", "ringlog.lag.interval.ms=500", "--set", "offsets.topic.num.partitions=" + testenv.Volume("2", "50")}
	for _, setting := range quickSettings {
		flags = append(flags, "--set", setting)
	}
	var s site
	s.Broker, s.native = ringlogtest.StartNative(t, ringlogtest.Options{Flags: flags})
	for name, test := range map[string]func(*testing.T){
		"recreated native": s.testRecreatedUnderNativeWorker, "recreated command": s.testRecreatedUnderCommand, "recreated franz": s.testRecreatedUnderFranz,
		"recreated idle": s.testRecreatedWithoutWorker, "last attempts": s.testLastAttempts, "ack flag": s.testAckFlag, "start warning": s.testStartWarning,
		"unconfirmed": s.testUnconfirmedVerdict,
		"verdicts":    s.testVerdicts, "renewal": s.testRenewal, "lost lock": s.testLostLock, "stop": s.testStop, "refusals": s.testRefusals,
		"redrive": s.testRedrive, "expired sources": s.testExpiredSources, "full queue": s.testRedriveIntoFullQueue,
		"console": s.testRedriveInConsole, "spread": s.testRedriveSeveralPartitions, "consume": s.testConsume, "mistakes": s.testCommandMistakes,
		"no state": s.testRedriveWithoutQueueState, "regrown": s.testRedriveAfterLostLetters, "replaced": s.testRedriveOfReplacedSource,
		"legacy": s.testRedriveWithoutIdentities, "lost response": s.testRedriveWithLostResponse, "large letters": s.testLargeLetters,
		"command defaults": s.testDefaultsOfTheCommand, "Kafka defaults": s.testDefaultsOfKafkasClient, "native defaults": s.testDefaultsOfTheNativeWorker,
		"dead jobs": s.testDeadJobs, "many dead jobs": s.testManyDeadJobs,
		"aged dead jobs": s.testRetentionOfDeadJobs, "idle dead jobs": s.testRetentionInAnIdleQueue, "deleted letters": s.testDeletedDeadLetterTopic,
		"partial redrive": s.testPartialRedrive, "position lag": s.testRedrivePositionHasNoLag,
		"misspelled letters": s.testMisspelledDeadLetterTopic, "deleted jobs": s.testDeletionOfATopicWithJobs,
		"concurrent copies": s.testConcurrentRepublishing, "held position": s.testRedriveWhileAnotherRepublishes, "no copies": s.testRepublishingWithoutCopies,
		"trimmed jobs": s.testTrimOfJobs, "reset past jobs": s.testResetPastJobs, "deleted queue": s.testDeletionOfAQueueWithJobs,
		"reset and trim": s.testRepublishingAfterAReset, "reset and dry run": s.testDryRunAfterAReset, "forgotten jobs": s.testRepublishingOfForgottenJobs,
		"chosen letters": s.testRepublishingOfChosenLetters, "known jobs": s.testRepublishingOfKnownJobs,
		"lost after a redrive": s.testJobsLostAfterARedrive, "batched copies": s.testCopiesAreBatched,
		"expired letters": s.testRedrivePastExpiredLetters, "unknown sources": s.testRedriveOfUnknownSources,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

func (s site) dial(q *queue, config client.Config) *client.Client {
	config.Brokers, config.BrokerTimeout = []string{s.native}, devcluster.Timeout
	c, err := client.Dial(q.Context(), config)
	check(q, err)
	q.Cleanup(c.Close)
	return c
}

// work runs a worker on q until the returned function is called.
func work(q *queue, c *client.Client, config client.WorkerConfig, handler client.Handler) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	config.Group, config.Topics = q.name, []string{q.name}
	if config.OnError == nil {
		config.OnError = func(err error) { q.Error(err) }
	}
	ended := make(chan error, 1)
	go func() { ended <- c.Work(ctx, config, handler) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			q.Error(err)
		}
	})
	q.Cleanup(stop)
	return stop
}

func receive[T any](t testing.TB, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(devcluster.Timeout):
		t.Fatal("timed out")
	}
	return value
}

func wantText(t testing.TB, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(got), " "), part) {
			t.Errorf("missing %q in:\n%s", part, got)
		}
	}
}

func (s site) testVerdicts(t *testing.T) {
	q := s.newQueue(t, "verdicts", 1, "share.delivery.count.limit=3")
	q.produce("later", "good", "bad", "failing", "good")
	attempts := make(chan string, 100)
	stop := work(q, s.dial(q, client.Config{}), client.WorkerConfig{Concurrency: 2}, func(_ context.Context, job client.Job) error {
		attempts <- fmt.Sprint(string(job.Value), job.Attempt)
		return map[string]error{
			"later":   client.RetryAfter(7*24*time.Hour, nil),
			"bad":     fmt.Errorf("parse: %w", client.Reject(errors.New("x"+strings.Repeat("é", 200)))),
			"failing": errors.New("no database"),
		}[string(job.Value)]
	})
	q.await("all but the delayed job", func(d *queueadmin.Queue) bool { return *d.Lag == 1 && d.BackedOff == 1 && d.Dead == 2 })
	wantText(t, q.run("queue describe NAME"), "1 worker, dead-letter topic: dlq.verdicts", "verdicts 0 0 1 0 0 1 2", "ringlog-go")
	if stop(); len(attempts) != 7 {
		t.Errorf("%d attempts, want 3 for the failing job and 1 for each other", len(attempts))
	}
	wantText(t, q.run("queue list"), "verdicts Empty 0 1 0 0 1 2")
	wantText(t, q.run("consume dlq.NAME --until end --json"), `"parse: x`+strings.Repeat("é", 124)+`"`, `"no database"`, `"exhausted"`)
	wantText(t, q.run("lag NAME --admin= --interval 10ms --json"), `"committed": 0, "start": 0, "end": 5, "lag": 1,`)
	for metric, want := range map[string]string{`ringlog_group_lag{group="verdicts",topic="verdicts"}`: "1", `ringlog_queue_records{group="verdicts",state="dead"}`: "2"} {
		check(t, devcluster.Await(t.Context(), metric, func(context.Context) error { return s.hasMetric(metric + " " + want + "\n") }))
	}
}

func (s site) testRenewal(t *testing.T) {
	q := s.newQueue(t, "renewal", 1, fmt.Sprint("share.record.lock.duration.ms=", testenv.RacedTimeout.Milliseconds()))
	q.produce("slow")
	work(q, s.dial(q, client.Config{}), client.WorkerConfig{Concurrency: 2}, func(ctx context.Context, job client.Job) error {
		if err := pacing.Sleep(ctx, testenv.RacedTimeout*4/3); err != nil || job.Attempt != 1 {
			t.Errorf("attempt %d: %v", job.Attempt, err)
		}
		return nil
	})
	q.awaitDrained(1)
}

func (s site) testLostLock(t *testing.T) {
	q := s.newQueue(t, "lost", 1)
	q.produce("job")
	sockets, causes, reported := make(chan net.Conn, 100), make(chan error, 1), make(chan error, 10)
	c := s.dial(q, client.Config{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			sockets <- socket
		}
		return socket, err
	}})
	work(q, c, client.WorkerConfig{OnError: func(err error) { reported <- err }}, func(ctx context.Context, job client.Job) error {
		if job.Attempt > 1 {
			return nil
		}
		for range len(sockets) {
			(<-sockets).Close()
		}
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return client.Reject(errors.New("must not reach the broker"))
	})
	cause, report := receive(t, causes), receive(t, reported)
	if _, named := errors.AsType[*client.JobError](report); !named || !errors.Is(cause, client.ErrLockLost) || !errors.Is(report, client.ErrLockLost) {
		t.Errorf("cause %v, reported %v", cause, report)
	}
	q.await("the second attempt", func(d *queueadmin.Queue) bool { return *d.Lag == 0 && d.Dead == 0 })
}

// A stopping worker finishes what it has begun and gives back the rest, and a busy one locks no more.
func (s site) testStop(t *testing.T) {
	q := s.newQueue(t, "stop", 1)
	q.produce("1", "2", "3", "4", "5")
	c := s.dial(q, client.Config{})
	ctx, stop := context.WithCancel(t.Context())
	config := client.WorkerConfig{Group: q.name, Topics: []string{q.name}, Prefetch: 2, StopTimeout: devcluster.Timeout}
	check(t, c.Work(ctx, config, func(ctx context.Context, _ client.Job) error {
		stop()
		return ctx.Err()
	}))
	wantText(t, q.run("queue list"), "stop Empty 0 4 4 0 0 0")

	ctx, stop = context.WithCancel(t.Context())
	config.Prefetch, config.StopTimeout = 0, time.Millisecond
	check(t, c.Work(ctx, config, func(ctx context.Context, _ client.Job) error {
		stop()
		<-ctx.Done()
		return client.RetryAfter(time.Hour, context.Cause(ctx))
	}))
	wantText(t, q.run("queue list"), "stop Empty 0 4 3 0 1 0")
}

func (s site) testRefusals(t *testing.T) {
	q := s.newQueue(t, "refusals", 1)
	q.run("group reset NAME-classic --topic NAME --to start --execute")
	c, topics := s.dial(q, client.Config{}), []string{q.name}
	for _, row := range []struct {
		config client.WorkerConfig
		want   error
	}{
		{client.WorkerConfig{Topics: topics}, client.ErrInvalidRequest},
		{client.WorkerConfig{Group: q.name, Topics: topics, Concurrency: -1}, client.ErrInvalidRequest},
		{client.WorkerConfig{Group: q.name, Topics: []string{"missing"}}, client.ErrUnknownTopic},
		{client.WorkerConfig{Group: q.name, Topics: []string{"dlq." + q.name}}, client.ErrInvalidRequest},
		{client.WorkerConfig{Group: q.name + "-classic", Topics: topics}, client.ErrInvalidRequest},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), devcluster.Timeout)
		if err := c.Work(ctx, row.config, func(context.Context, client.Job) error { return nil }); !errors.Is(err, row.want) {
			t.Errorf("%+v: got %v, want %v", row.config, err, row.want)
		}
		cancel()
	}
}
