package client_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

// logFixture is a fixture that keeps the client's log.
type logFixture struct {
	*fixture
	config  client.Config
	written chan struct{}

	mu  sync.Mutex
	log strings.Builder
}

func (f *logFixture) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	select {
	case f.written <- struct{}{}:
	default:
	}
	return f.log.Write(line)
}

func (f *logFixture) text() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.String()
}

func (f *logFixture) awaitLog(texts ...string) {
	f.Helper()
	for _, text := range texts {
		for !strings.Contains(f.text(), text) {
			select {
			case <-f.written:
			case <-f.ctx.Done():
				f.Fatalf("no %q in the log:\n%s", text, f.text())
			}
		}
	}
}

// pollInBackground returns a function that waits for the result of one Poll.
func (f *fixture) pollInBackground(c *client.Consumer) (wait func() []client.Record) {
	var records []client.Record
	var err error
	var polling sync.WaitGroup
	polling.Go(func() { records, err = c.Poll(f.ctx) })
	return func() []client.Record {
		polling.Wait()
		f.check(err)
		return records
	}
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	for name, run := range map[string]func(*logFixture){
		"slow poll": warnsOfSlowPoll, "outage": warnsOfOutage, "deleted topic": warnsOfDeletedTopic,
		"failed close": warnsOfFailedClose, "worker": warnsOfWorker,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := &logFixture{written: make(chan struct{}, 1)}
			f.config = client.Config{Brokers: []string{address}, Logger: slog.New(slog.NewTextHandler(f, nil))}
			config := f.config
			if name == "outage" {
				config.BrokerTimeout = 3 * time.Second
			}
			f.fixture = newFixture(t, broker.Address, config, client.TopicConfig{Partitions: 1})
			f.send(f.producer(client.ProducerConfig{}), 0, 1)
			run(f)
		})
	}
}

func warnsOfSlowPoll(f *logFixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic, MaxPollInterval: time.Second})
	f.read(c, 1)
	f.awaitLog("lower MaxPollRecords or raise MaxPollInterval", "max_poll_interval=1s max_poll_records=500")
	if stats := f.Stats(); stats.MembershipsLost == 0 || stats.RecordsConsumed != 1 || stats.Warnings == 0 {
		f.Errorf("stats are %+v", stats)
	}
}

func warnsOfOutage(f *logFixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic})
	f.read(c, 1)
	f.deaf.Store(true)
	wait := f.pollInBackground(c)
	f.awaitLog("cannot get metadata", "cannot reach the group coordinator", "cannot read a partition", "injected connection loss")
	f.deaf.Store(false)
	f.send(f.producer(client.ProducerConfig{}), 1, 2)
	wait()
	if stats := f.Stats(); stats.ConnectionFailures == 0 {
		f.Errorf("stats are %+v", stats)
	}
}

func warnsOfDeletedTopic(f *logFixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic})
	f.read(c, 1)
	_, err := kadm.NewClient(f.franz()).DeleteTopic(f.ctx, f.topic)
	f.check(err)
	f.pollUntil(c, func() bool { return strings.Contains(f.text(), "cannot read a subscribed topic") })
}

func warnsOfFailedClose(f *logFixture) {
	c := f.consumer(client.ConsumerConfig{Group: f.topic})
	f.read(c, 1)
	f.deaf.Store(true)
	ctx, cancel := context.WithTimeout(f.ctx, 100*time.Millisecond)
	defer cancel()
	f.wantErr(c.Close(ctx), context.DeadlineExceeded)
	f.awaitLog("cannot commit offsets on close", "cannot leave the group")
	f.wantErr(c.Close(f.ctx), context.DeadlineExceeded)
}

func warnsOfWorker(f *logFixture) {
	f.config.RetryTimeout = 3 * time.Second
	f.config.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		return &lossyConn{Conn: c, fixture: f.fixture, received: f.bytesFrom(address)}, err
	}
	c, err := client.Dial(f.ctx, f.config)
	f.check(err)
	var working sync.WaitGroup
	defer working.Wait()
	defer c.Close()
	work := func(config client.WorkerConfig, handler client.Handler) {
		config.Topics = []string{f.topic}
		working.Go(func() {
			for errors.Is(c.Work(f.ctx, config, handler), client.ErrTimeout) { // the first lookup, on a busy machine
			}
		})
	}
	handled := func(context.Context, client.Job) error {
		f.config.Logger.Info("handled")
		return nil
	}
	work(client.WorkerConfig{Group: f.topic + "a"}, func(context.Context, client.Job) error { panic("a bug") })
	work(client.WorkerConfig{Group: f.topic + "b", OnError: func(err error) { f.config.Logger.Info(err.Error()) }}, handled)
	f.awaitLog("job handler panicked", "a bug", "handled")
	f.deaf.Store(true)
	f.awaitLog("cannot get jobs", "still trying to get jobs from")
	if stats := c.Stats(); stats.JobsFailed == 0 || stats.JobsSucceeded == 0 {
		f.Errorf("stats are %+v", stats)
	}
	c.Close()
	f.awaitLog("cannot leave the group")
}
