package client_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/client"
	wire "ringlog/internal/nativewire"
	"ringlog/test/kit/ringlogtest"
)

// forever is a Linger that no test waits out.
var forever = client.ProducerConfig{Linger: time.Hour, DeliveryTimeout: 2 * time.Hour}

func TestProducer(t *testing.T) {
	t.Parallel()
	broker, address := ringlogtest.StartNative(t, ringlogtest.Options{})
	for name, run := range map[string]func(*fixture){
		"waiting in a callback": waitInCallback, "callback with a full buffer": callbackWithFullBuffer,
		"callback during a commit": callbackDuringCommit, "cancel during close": cancelDuringClose,
		"linger": linger, "linger ends": lingerEnds, "rejection in a bundle": rejectionInBundle, "lost bundles": lostBundles,
		"one request per transaction": oneRequestPerTransaction, "transaction example": transactionExample,
		"default batch size": defaultBatchSize, "waiting callers": waitingCallers,
		"lost shared requests": lostSharedRequests, "batches fit the topic": batchesFitTheTopic,
		"older broker": func(f *fixture) { brokerWithoutProduceMany(f, address) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newFixture(t, broker.Address, client.Config{Brokers: []string{address}}, client.TopicConfig{Partitions: 12}))
		})
	}
}

func (f *fixture) wantStored(count int) {
	f.Helper()
	f.wantNumbers(f.read(f.consumer(client.ConsumerConfig{}), count), 0, count)
}

func (f *fixture) wantRequests(want int64) {
	f.Helper()
	if got := f.Stats().ProduceRequests; got != want {
		f.Fatalf("%d produce requests, want %d", got, want)
	}
}

func waitInCallback(f *fixture) {
	p, other := f.producer(client.ProducerConfig{TransactionalID: f.topic}), f.producer(client.ProducerConfig{})
	var results []error
	var ofOther error
	f.check(p.ProduceAsync(f.ctx, f.numbered(0), func(client.Result, error) {
		_, err := p.Produce(f.ctx, f.numbered(1))
		results = []error{err, p.Flush(f.ctx), p.CommitTransaction(f.ctx), p.AbortTransaction(f.ctx), p.Close(f.ctx)}
		_, ofOther = other.Produce(f.ctx, f.numbered(2))
	}))
	f.check(p.AbortTransaction(f.ctx))
	f.check(ofOther)
	for i := range 5 {
		f.wantErr(results[i], client.ErrInvalidRequest)
	}
	_, err := p.Produce(f.ctx, f.numbered(3))
	f.check(err)
}

func callbackWithFullBuffer(f *fixture) {
	config := forever
	config.BufferBytes, config.MaxBlock = 10_000, time.Hour
	p := f.producer(config)
	r := client.Record{Topic: f.topic, Value: make([]byte, 900)}
	accepted := 0
	var refusal error
	f.check(p.ProduceAsync(f.ctx, r, func(client.Result, error) {
		for refusal == nil {
			if refusal = p.ProduceAsync(f.ctx, r, nil); refusal == nil {
				accepted++
			}
		}
	}))
	f.check(p.Flush(f.ctx))
	f.wantErr(refusal, client.ErrBufferFull)
	f.check(p.Close(f.ctx))
	if stored := f.Stats().RecordsProduced; accepted != 21 || stored != 22 {
		f.Fatalf("the callback added %d records, and %d were stored", accepted, stored)
	}
}

func callbackDuringCommit(f *fixture) {
	config := forever
	config.TransactionalID = f.topic
	p := f.producer(config)
	f.check(p.ProduceAsync(f.ctx, f.numbered(0), func(client.Result, error) { _ = p.ProduceAsync(f.ctx, f.numbered(1), nil) }))
	f.wantErr(p.CommitTransaction(f.ctx), client.ErrTransactionState)
}

// A callback cancels the context while Close waits.
func cancelDuringClose(f *fixture) {
	p, other := f.producer(forever), f.producer(client.ProducerConfig{})
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	f.check(p.ProduceAsync(f.ctx, f.numbered(0), func(client.Result, error) {
		cancel()
		_, _ = other.Produce(f.ctx, f.numbered(100)) // keeps the flush incomplete for a round trip
	}))
	f.send(p, 1, 100)
	f.check(p.Close(ctx))
	f.wantStored(101)
}

func linger(f *fixture) {
	p := f.producer(forever)
	f.send(p, 0, 1000)
	f.wantRequests(0)
	f.check(p.Flush(f.ctx))
	f.wantRequests(1)
	f.wantStored(1000)
	for _, invalid := range []time.Duration{-1, time.Hour} {
		_, err := f.NewProducer(f.ctx, client.ProducerConfig{Linger: invalid})
		f.wantErr(err, client.ErrInvalidRequest)
	}
}

// A lingering partition sends a batch only when it is full.
func defaultBatchSize(f *fixture) {
	for _, test := range []struct {
		valueBytes, records int
		requests            int64
	}{{100, 3000, 2}, {10_000, 90, 1}} {
		before := f.Stats().ProduceRequests
		p := f.producer(forever)
		for range test.records {
			f.check(p.ProduceAsync(f.ctx, client.Record{Topic: f.topic, Key: []byte("k"), Value: make([]byte, test.valueBytes)}, nil))
		}
		f.check(p.Flush(f.ctx))
		f.wantRequests(before + test.requests)
	}
}

func lingerEnds(f *fixture) {
	for _, acks := range []client.Acks{client.AcksAll, client.AcksNone} {
		p := f.producer(client.ProducerConfig{Linger: time.Millisecond, Acks: acks})
		for n := range 3 {
			_, err := p.Produce(f.ctx, f.numbered(n))
			f.check(err)
		}
	}
	config := forever
	config.BufferBytes = 1000
	f.send(f.producer(config), 0, 100) // a full buffer does not wait for the timer
}

func rejectionInBundle(f *fixture) {
	config := forever
	config.ManualPartition = true
	p := f.producer(config)
	var errs [3]error
	for n := range errs {
		r := f.numbered(n)
		r.Partition = int32(n)
		if n == 1 {
			r.Timestamp = time.Now().AddDate(10, 0, 0)
		}
		f.check(p.ProduceAsync(f.ctx, r, func(_ client.Result, err error) { errs[n] = err }))
	}
	f.check(p.Flush(f.ctx))
	f.wantErr(errs[1], client.ErrInvalidRecord)
	f.check(errors.Join(errs[0], errs[2]))
}

func lostBundles(f *fixture) {
	config := forever
	config.TransactionalID = f.topic
	p := f.producer(config)
	for n := 0; n < 300; n += 100 {
		f.send(p, n, n+100)
		f.lose.Store(2)
		f.check(p.CommitTransaction(f.ctx))
	}
	f.wantStored(300)
}

func oneRequestPerTransaction(f *fixture) {
	config := forever
	config.TransactionalID = f.topic
	p := f.producer(config)
	for n := 0; n < 30; n += 10 {
		f.send(p, n, n+10)
		f.check(p.CommitTransaction(f.ctx))
	}
	f.wantRequests(3)
	f.wantStored(30)
}

// A caller of Produce does not wait for the response to an earlier batch of its partition, however busy the producer is.
func waitingCallers(f *fixture) {
	p := f.producer(client.ProducerConfig{ManualPartition: true})
	sendToAll := func() {
		for n := range int32(12) {
			f.check(p.ProduceAsync(f.ctx, client.Record{Topic: f.topic, Partition: n}, nil))
		}
	}
	sendToAll()
	f.check(p.Flush(f.ctx))
	watcher := f.franz(kgo.ConsumeTopics(f.topic))

	f.held.Lock()
	sendToAll()
	var callers sync.WaitGroup
	errs := make([]error, 12)
	for n := range errs {
		callers.Go(func() { _, errs[n] = p.Produce(f.ctx, client.Record{Topic: f.topic, Partition: int32(n)}) })
	}
	ctx, cancel := context.WithTimeout(f.ctx, time.Minute)
	defer cancel()
	stored := 0
	for stored < 3*12 && ctx.Err() == nil {
		stored += watcher.PollFetches(ctx).NumRecords()
	}
	f.held.Unlock()
	callers.Wait()
	f.check(errors.Join(errs...))
	if stored != 3*12 {
		f.Fatalf("%d records were stored before the first response", stored)
	}
}

// Each caller's record is stored once, at the offset that the caller is told, although shared requests lose their responses.
func lostSharedRequests(f *fixture) {
	const callerCount, each = 24, 40
	p := f.producer(client.ProducerConfig{})
	results, errs := make([]client.Result, callerCount*each), make([]error, callerCount*each)
	var callers sync.WaitGroup
	for caller := range callerCount {
		callers.Go(func() {
			for n := caller * each; n < (caller+1)*each; n++ {
				if n%97 == 0 {
					f.lose.Store(1)
				}
				results[n], errs[n] = p.Produce(f.ctx, f.numbered(n))
			}
		})
	}
	callers.Wait()
	f.check(errors.Join(errs...))
	f.lose.Store(0)
	for _, r := range f.read(f.consumer(client.ConsumerConfig{}), len(results)) {
		n, _ := strconv.Atoi(string(r.Key))
		if stored := (client.Result{Partition: r.Partition, Offset: r.Offset}); stored != results[n] {
			f.Fatalf("record %d is at %+v, and was acknowledged at %+v", n, stored, results[n])
		}
	}
}

// Full batches of incompressible records stay within max.message.bytes with each codec.
func batchesFitTheTopic(f *fixture) {
	random := rand.NewChaCha8([32]byte{})
	for _, limit := range []int{4 << 10, 600 << 10, 1 << 20} {
		topic := f.topic + "-" + strconv.Itoa(limit)
		f.check(f.CreateTopic(f.ctx, topic, client.TopicConfig{Partitions: 1, Configs: map[string]string{"max.message.bytes": strconv.Itoa(limit)}}))
		for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
			config := forever
			config.Compression = codec
			p, value := f.producer(config), make([]byte, 1<<10)
			for range limit/len(value) + 1 {
				_, _ = random.Read(value)
				f.check(p.ProduceAsync(f.ctx, client.Record{Topic: topic, Value: value}, nil))
			}
			f.check(p.Flush(f.ctx))
		}
	}
}

// The example keeps keys, and stops at a record that it cannot write.
func transactionExample(f *fixture) {
	p := f.producer(client.ProducerConfig{})
	f.send(p, 0, 20)
	f.check(p.Flush(f.ctx))
	source := f.topic
	f.topic = "out"
	f.check(f.CreateTopic(f.ctx, f.topic, client.TopicConfig{Partitions: 2, Configs: map[string]string{"cleanup.policy": "compact"}}))
	ended := make(chan error, 1)
	go func() { ended <- copyExactlyOnce(f.ctx, f.Client, source) }()
	for _, r := range f.read(f.consumer(client.ConsumerConfig{}), 20) {
		if string(r.Key) != string(r.Value) {
			f.Fatalf("record %q has key %q", r.Value, r.Key)
		}
	}
	_, err := p.Produce(f.ctx, client.Record{Topic: source})
	f.check(err)
	f.wantErr(<-ended, client.ErrInvalidRecord)

	page, err := os.ReadFile("../docs/applications/transactions.md")
	f.check(err)
	code, err := os.ReadFile("example_test.go")
	f.check(err)
	_, loop, _ := strings.Cut(string(page), "```go\n")
	loop, _, _ = strings.Cut(loop, "```")
	if !strings.Contains(strings.ReplaceAll(string(code), "\t", ""), strings.ReplaceAll(loop, "\t", "")) {
		f.Fatal("the manual's loop differs from the example")
	}
}

// unknownKindConn turns ProduceMany into a kind that no broker knows.
type unknownKindConn struct{ net.Conn }

func (c unknownKindConn) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		h, err := wire.ParseHeader(rest)
		if err != nil {
			return 0, err
		}
		if h.Kind == wire.KindProduceMany {
			h.Kind = 200
			h.Put(rest)
		}
		rest = rest[h.Length:]
	}
	return c.Conn.Write(p)
}

func brokerWithoutProduceMany(f *fixture, address string) {
	c, err := client.Dial(f.ctx, client.Config{Brokers: []string{address}, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		return unknownKindConn{c}, err
	}})
	f.check(err)
	f.Cleanup(c.Close)
	f.Client = c
	config := forever
	config.TransactionalID = f.topic
	p := f.producer(config)
	for n := 0; n < 600; n += 200 {
		f.send(p, n, n+200)
		f.check(p.CommitTransaction(f.ctx))
	}
	f.wantRequests(1 + 3*12)
	f.wantStored(600)
}
