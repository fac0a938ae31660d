package nativetest

import (
	"context"
	"errors"
	"log/slog"
	"path"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/server/servertest"
)

// testTimeout ends a test that would otherwise wait for ever.
const testTimeout = 90 * time.Second

// fixture is one test's client, with a network of its own. The test's name is free for a topic, a group and a
// transactional ID.
type fixture struct {
	*testing.T
	*client.Client
	*network
	ctx     context.Context
	cluster *servertest.Cluster
	name    string
}

// run starts a cluster and runs the tests on it, all at once, because they mostly wait.
func run(t *testing.T, options servertest.Options, tests ...func(*fixture)) {
	options.Logger = slog.New(slog.DiscardHandler)
	cluster := servertest.Start(t, options)
	var running sync.WaitGroup
	for _, test := range tests {
		name := path.Ext(runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name())[1:]
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
				defer cancel()
				test((&fixture{T: t, ctx: ctx, cluster: cluster, name: name}).another(client.Config{}))
			})
		})
	}
	running.Wait()
}

// quickGroups has members learn of a new assignment at once.
func quickGroups() servertest.Options {
	return servertest.Options{Settings: map[string]string{
		"group.consumer.heartbeat.interval.ms": "100", "group.consumer.min.heartbeat.interval.ms": "100",
		"group.share.heartbeat.interval.ms": "100", "group.share.min.heartbeat.interval.ms": "100",
		"group.consumer.session.timeout.ms": "300000", "group.consumer.max.session.timeout.ms": "300000",
	}}
}

// another returns the fixture with a new client and network.
func (f *fixture) another(config client.Config) *fixture {
	f.Helper()
	other := *f
	other.network = new(network)
	if config.Brokers == nil {
		config.Brokers = f.cluster.NativeAddrs()
	}
	config.DialContext, config.Logger = other.dial, slog.New(slog.DiscardHandler)
	var err error
	other.Client, err = client.Dial(f.ctx, config)
	f.check(err)
	f.Cleanup(other.Close)
	return &other
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) wantErr(err, want error) {
	f.Helper()
	if !errors.Is(err, want) {
		f.Fatalf("got error %v, want %v", err, want)
	}
}

// within returns a context for a call that is meant to give up.
func (f *fixture) within(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(f.ctx, limit)
	f.Cleanup(cancel)
	return ctx
}

func (f *fixture) await(what string, done func() bool) {
	f.Helper()
	for !done() {
		select {
		case <-f.ctx.Done():
			f.Fatalf("timed out waiting for %s", what)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// create creates the test's topic. A setting has the form "name=value".
func (f *fixture) create(partitions int32, settings ...string) {
	f.Helper()
	config := client.TopicConfig{Partitions: partitions, Configs: map[string]string{}}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		config.Configs[name] = value
	}
	f.check(f.CreateTopic(f.ctx, f.name, config))
}

// sibling returns the fixture with another name.
func (f *fixture) sibling(suffix string) *fixture {
	other := *f
	other.name += suffix
	return &other
}

func (f *fixture) partition(number int32) client.TopicPartition {
	return client.TopicPartition{Topic: f.name, Partition: number}
}

func (f *fixture) admin() *kadm.Client {
	c, err := kgo.NewClient(kgo.SeedBrokers(f.cluster.KafkaAddrs()...), kgo.MetadataMinAge(10*time.Millisecond))
	f.check(err)
	f.Cleanup(c.Close)
	return kadm.NewClient(c)
}

// deleteTopic returns once the client knows of the deletion.
func (f *fixture) deleteTopic() {
	f.Helper()
	_, err := f.admin().DeleteTopic(f.ctx, f.name)
	f.check(err)
	f.await("the deletion", func() bool {
		_, err := f.DescribeTopic(f.ctx, f.name)
		return errors.Is(err, client.ErrUnknownTopic)
	})
}

// trim deletes the records of partition 0 before an offset.
func (f *fixture) trim(before int64) {
	f.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(f.name, 0, before, -1)
	deleted, err := f.admin().DeleteRecords(f.ctx, offsets)
	f.check(errors.Join(err, deleted.Error()))
}

func (f *fixture) producer(config client.ProducerConfig) *client.Producer {
	f.Helper()
	p, err := f.NewProducer(f.ctx, config)
	f.check(err)
	f.closeAtEnd(p.Close)
	return p
}

// closeAtEnd gives a Close little time, because a test may leave its network broken.
func (f *fixture) closeAtEnd(closeWithin func(context.Context) error) {
	f.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		_ = closeWithin(ctx)
	})
}

func (f *fixture) transactional() *client.Producer {
	f.Helper()
	return f.producer(client.ProducerConfig{TransactionalID: f.name, TransactionTimeout: 5 * time.Minute})
}

// consumer reads the test's topic, unless config names others.
func (f *fixture) consumer(config client.ConsumerConfig) *client.Consumer {
	f.Helper()
	if len(config.Topics)+len(config.TopicPattern)+len(config.Partitions) == 0 {
		config.Topics = []string{f.name}
	}
	c, err := f.NewConsumer(f.ctx, config)
	f.check(err)
	f.closeAtEnd(c.Close)
	return c
}

// member is consumer in the test's group.
func (f *fixture) member(config client.ConsumerConfig) *client.Consumer {
	f.Helper()
	config.Group = f.name
	return f.consumer(config)
}

func (f *fixture) numbered(n int) client.Record {
	text := []byte(strconv.Itoa(n))
	return client.Record{Topic: f.name, Key: text, Value: text}
}

// send buffers the records with the numbers from to until-1.
func (f *fixture) send(p *client.Producer, from, until int) {
	f.Helper()
	for n := from; n < until; n++ {
		f.check(p.ProduceAsync(f.ctx, f.numbered(n), nil))
	}
}

// store writes numbered records to one partition.
func (f *fixture) store(partition int32, from, until int) {
	f.Helper()
	p := f.producer(client.ProducerConfig{ManualPartition: true, Linger: time.Minute})
	for n := from; n < until; n++ {
		r := f.numbered(n)
		r.Partition = partition
		f.check(p.ProduceAsync(f.ctx, r, nil))
	}
	f.check(p.Close(f.ctx))
}

// read returns at least count records.
func (f *fixture) read(c *client.Consumer, count int) (all []client.Record) {
	f.Helper()
	for len(all) < count {
		records, err := c.Poll(f.ctx)
		if err != nil {
			f.Fatalf("after %d of %d records: %v", len(all), count, err)
		}
		all = append(all, records...)
	}
	return all
}

// pollBriefly returns no records if none arrive soon.
func (f *fixture) pollBriefly(c *client.Consumer) []client.Record {
	f.Helper()
	records, err := c.Poll(f.within(20 * time.Millisecond))
	if !errors.Is(err, context.DeadlineExceeded) {
		f.check(err)
	}
	return records
}

// awaitShares polls the members, dropping their records, until each has that many partitions.
func (f *fixture) awaitShares(partitions int, members ...*client.Consumer) {
	f.Helper()
	f.await("the assignment", func() bool {
		for _, c := range members {
			f.pollBriefly(c)
		}
		return !slices.ContainsFunc(members, func(c *client.Consumer) bool { return len(c.Assignment()) != partitions })
	})
}

func numbersOf(records []client.Record) (numbers []int) {
	for _, r := range records {
		n, _ := strconv.Atoi(string(r.Value))
		numbers = append(numbers, n)
	}
	return numbers
}

func span(from, until int) (numbers []int) {
	for n := from; n < until; n++ {
		numbers = append(numbers, n)
	}
	return numbers
}

// wantNext checks the numbers of the consumer's next records.
func (f *fixture) wantNext(c *client.Consumer, want ...int) {
	f.Helper()
	if got := numbersOf(f.read(c, len(want))); !slices.Equal(got, want) {
		f.Fatalf("read %v, want %v", got, want)
	}
}

// wantLog checks all committed records of partition 0. It appends a record to find their end.
func (f *fixture) wantLog(want ...int) {
	f.Helper()
	f.store(0, -1, 0)
	c := f.consumer(client.ConsumerConfig{})
	var got []int
	for !slices.Contains(got, -1) {
		got = append(got, numbersOf(f.read(c, 1))...)
	}
	if got = got[:len(got)-1]; !slices.Equal(got, want) {
		f.Fatalf("the log has %v, want %v", got, want)
	}
}

func (f *fixture) wantCommitted(want ...int64) {
	f.Helper()
	got, err := f.CommittedOffsets(f.ctx, f.name, f.name)
	if err != nil || !slices.Equal(got, want) {
		f.Fatalf("committed %v (%v), want %v", got, err, want)
	}
}

// inBackground returns the channel of a call's result.
func inBackground(call func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	return result
}

func (f *fixture) receive(result <-chan error) error {
	f.Helper()
	select {
	case err := <-result:
		return err
	case <-f.ctx.Done():
		f.Fatal("the call has not returned")
		return nil
	}
}
