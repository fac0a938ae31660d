package client_test

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	"ringlog/test/kit/ringlogtest"
)

func TestMain(m *testing.M) { ringlogtest.MainWithExampleBroker(m) }

// fixture is a client and a topic.
type fixture struct {
	testing.TB
	*client.Client
	ctx          context.Context
	kafka, topic string
	// While deaf is set, what the broker sends is lost. lose makes that many reads break their connection.
	deaf     atomic.Bool
	lose     atomic.Int64
	slow     atomic.Bool  // adds network latency
	held     sync.RWMutex // while it is locked, the client receives nothing
	received sync.Map     // broker address → *atomic.Int64
}

var topicCount atomic.Int64

func newFixture(t testing.TB, kafka string, config client.Config, topic client.TopicConfig) *fixture {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	t.Cleanup(cancel)
	f := &fixture{TB: t, ctx: ctx, kafka: kafka, topic: "t" + strconv.FormatInt(topicCount.Add(1), 10)}
	config.RetryTimeout = 2 * time.Minute
	config.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		return &lossyConn{Conn: c, fixture: f, received: f.bytesFrom(address)}, err
	}
	var err error
	f.Client, err = client.Dial(ctx, config)
	f.check(err)
	t.Cleanup(f.Close)
	f.check(f.CreateTopic(ctx, f.topic, topic))
	return f
}

type lossyConn struct {
	net.Conn
	fixture  *fixture
	received *atomic.Int64
}

// bytesFrom counts what the client has received from a broker.
func (f *fixture) bytesFrom(address string) *atomic.Int64 {
	count, _ := f.received.LoadOrStore(address, new(atomic.Int64))
	return count.(*atomic.Int64)
}

func (c *lossyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	c.fixture.held.RLock()
	defer c.fixture.held.RUnlock()
	if c.fixture.slow.Load() {
		<-time.After(10 * time.Millisecond)
	}
	if f := c.fixture; f.deaf.Load() || f.lose.Load() > 0 && f.lose.Add(-1) >= 0 {
		return 0, errors.New("injected connection loss")
	}
	return n, err
}

func (f *fixture) check(err error) {
	if err != nil {
		f.Helper()
		f.Fatal(err)
	}
}

func (f *fixture) wantErr(err, want error) {
	f.Helper()
	if !errors.Is(err, want) {
		f.Fatalf("got error %v, want %v", err, want)
	}
}

func (f *fixture) producer(config client.ProducerConfig) *client.Producer {
	p, err := f.NewProducer(f.ctx, config)
	f.check(err)
	f.Cleanup(func() { _ = p.Close(f.ctx) })
	return p
}

func (f *fixture) consumer(config client.ConsumerConfig) *client.Consumer {
	if config.TopicPattern == "" {
		config.Topics = []string{f.topic}
	}
	c, err := f.NewConsumer(f.ctx, config)
	f.check(err)
	f.Cleanup(func() { _ = c.Close(f.ctx) })
	return c
}

func (f *fixture) franz(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(f.kafka), kgo.DefaultProduceTopic(f.topic))...)
	f.check(err)
	f.Cleanup(c.Close)
	return c
}

func (f *fixture) numbered(n int) client.Record {
	text := []byte(strconv.Itoa(n))
	return client.Record{Topic: f.topic, Key: text, Value: text}
}

func (f *fixture) send(p *client.Producer, from, to int) {
	for n := from; n < to; n++ {
		f.check(p.ProduceAsync(f.ctx, f.numbered(n), nil))
	}
}

// read returns at least count records.
func (f *fixture) read(c *client.Consumer, count int) (all []client.Record) {
	f.Helper()
	for len(all) < count {
		records, err := c.Poll(f.ctx)
		f.check(err)
		all = append(all, records...)
	}
	return all
}

// wantNumbers checks that the keys are from to to-1, each once and in order within its partition.
func (f *fixture) wantNumbers(records []client.Record, from, to int) {
	f.Helper()
	next := map[int32]int{}
	for _, r := range records {
		n, _ := strconv.Atoi(string(r.Key))
		if n < max(from, next[r.Partition]) || n >= to {
			f.Fatalf("unexpected record %d in partition %d at offset %d", n, r.Partition, r.Offset)
		}
		next[r.Partition] = n + 1
	}
	if len(records) != to-from {
		f.Fatalf("%d records, want %d", len(records), to-from)
	}
}

// pollUntil polls an idle consumer until done.
func (f *fixture) pollUntil(c *client.Consumer, done func() bool) {
	f.Helper()
	for !done() {
		f.check(f.ctx.Err())
		ctx, cancel := context.WithTimeout(f.ctx, 200*time.Millisecond)
		_, err := c.Poll(ctx)
		cancel()
		f.wantErr(err, context.DeadlineExceeded)
	}
}
