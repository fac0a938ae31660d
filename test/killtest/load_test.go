package killtest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/admin/drill/history"
)

const (
	// inFlightMax bounds what a producer has sent and not heard of: enough to keep
	// the broker writing, little enough to be answered soon after a restart.
	inFlightMax = 400
	// patience is how long anything may take that must happen by itself after a
	// restart, on a busy machine.
	patience = 3 * time.Minute
)

// subject is a topic under test with its own promise.
type subject struct {
	topic      string
	partitions int32
	configs    map[string]string
	replicas   []int32       // of every partition; nil leaves one replica to the broker
	interval   time.Duration // between two records of a producer; 0 is none
	producers  []*producer
	options    []kgo.Opt // of its producers
	retries    bool      // its producers send again what was not answered: no failure is expected
	compacted  bool      // its records have keys
	history    *history.History
	log        map[int32][]history.Record // what was read of it so far
}

// subjects returns the topics of a test: each with another promise to keep.
func subjects() []*subject {
	idempotent := []kgo.Opt{kgo.StopProducerOnDataLossDetected()}
	return []*subject{
		{
			// The default: durable before it is acknowledged, rolled often.
			topic: "durable", partitions: 3, retries: true,
			configs: map[string]string{"segment.bytes": "1048576"},
			options: idempotent,
		},
		{
			// Acknowledged when written: a killed process loses nothing of it either.
			topic: "relaxed", partitions: 2, retries: true,
			configs: map[string]string{"flush.messages": "5000", "flush.ms": "200"},
			options: idempotent,
		},
		{
			// No idempotence: one request in flight and nothing sent twice.
			topic: "plain", partitions: 2,
			options: []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()),
				kgo.MaxProduceRequestsInflightPerBroker(1), kgo.RecordRetries(0)},
		},
	}
}

// wide returns the default promise, for a topic of many partitions.
func wide(partitions int32) *subject {
	return &subject{
		topic: "wide", partitions: partitions, retries: true,
		options: []kgo.Opt{kgo.StopProducerOnDataLossDetected()},
	}
}

// newClient returns a client that is back soon after the broker is.
func newClient(t *testing.T, address string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(address),
		kgo.DialTimeout(time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RequestRetries(1 << 20), // until RetryTimeout
		kgo.RetryTimeout(patience),
		kgo.UnknownTopicRetries(-1),
		// A kill between a connection's first request and its answer looks to a client like a broker that wants TLS or SASL.
		kgo.AlwaysRetryEOF(),
	}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// create creates a subject's topic and its producers.
func (s *subject) create(t *testing.T, address string) {
	t.Helper()
	configs := map[string]*string{}
	for name, value := range s.configs {
		configs[name] = &value
	}
	if err := s.createTopic(t.Context(), newClient(t, address), configs); err != nil {
		t.Fatalf("creating topic %s: %v", s.topic, err)
	}
	s.history, s.log = history.New(), map[int32][]history.Record{}
	for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.Lz4Compression()} {
		options := append([]kgo.Opt{
			kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchCompression(codec),
			kgo.ProducerBatchMaxBytes(64 << 10),
		}, s.options...)
		s.producers = append(s.producers, &producer{
			name:    fmt.Sprint("producer-", i),
			subject: s,
			client:  newClient(t, address, options...),
			slots:   make(chan struct{}, inFlightMax),
		})
		if !s.retries {
			continue
		}
		// A client asks for its producer id once, and gives up if the broker is
		// killed right then. That is no promise of the broker's.
		if _, _, err := s.producers[i].client.ProducerID(t.Context()); err != nil {
			t.Fatalf("producer id for %s: %v", s.topic, err)
		}
	}
}

func (s *subject) createTopic(ctx context.Context, client *kgo.Client, configs map[string]*string) error {
	if s.replicas == nil {
		_, err := kadm.NewClient(client).CreateTopic(ctx, s.partitions, 1, configs, s.topic)
		return err
	}
	topic := kmsg.CreateTopicsRequestTopic{Topic: s.topic, NumPartitions: -1, ReplicationFactor: -1}
	for partition := range s.partitions {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: partition, Replicas: s.replicas})
	}
	for name, value := range configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: value})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.Topics[0].ErrorCode)
}

// producer sends records through one client.
type producer struct {
	name    string
	subject *subject
	client  *kgo.Client
	slots   chan struct{} // one for each record in flight
	failed  sync.Once     // the first failure tells it all
	refused atomic.Bool   // a record failed: look for the broker before the next
}

// newOnceClient returns a client that sends each record once.
func newOnceClient(t *testing.T, address string) *kgo.Client {
	t.Helper()
	return newClient(t, address, kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()), kgo.RecordRetries(0),
		kgo.ProduceRequestTimeout(time.Second))
}

// sendOnce sends a record to the first partition and waits for its answer.
func (s *subject) sendOnce(ctx context.Context, client *kgo.Client) error {
	id, record := s.newRecord(testProducer, 0)
	err := client.ProduceSync(ctx, record).FirstErr()
	if err == nil {
		s.acknowledge(id, record)
	}
	return err
}

// burst sends until ctx ends, then waits until everything sent was answered.
func (p *producer) burst(ctx context.Context, t *testing.T, random *rand.Rand) {
	s := p.subject
	for {
		if p.refused.Swap(false) {
			p.awaitBroker(ctx)
		}
		select {
		case <-ctx.Done():
			settle, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			if err := p.client.Flush(settle); err != nil {
				t.Errorf("%s of %s still waits for answers after %s: %v", p.name, s.topic, patience, err)
			}
			return
		case p.slots <- struct{}{}:
		}
		if s.interval > 0 {
			<-time.After(s.interval)
		}
		id, record := s.next(p.name, random)
		p.client.Produce(context.Background(), record, func(record *kgo.Record, err error) {
			<-p.slots
			switch {
			case err == nil:
				s.acknowledge(id, record)
			case s.retries:
				p.failed.Do(func() { t.Errorf("record %v of %s: %v", id, s.topic, err) })
			default:
				p.refused.Store(true)
			}
		})
	}
}

// next makes the next record of a producer; it counts as sent.
func (s *subject) next(producer string, random *rand.Rand) (history.ID, *kgo.Record) {
	if s.compacted {
		return s.nextKeyed(producer, random)
	}
	return s.newRecord(producer, random.Int32N(s.partitions))
}

// testProducer names the records that a test sends itself, apart from the load.
const testProducer = "test"

// newRecord makes a record without a key; it counts as sent.
func (s *subject) newRecord(producer string, partition int32) (history.ID, *kgo.Record) {
	id := s.history.Send(history.Stream{Producer: producer, Partition: partition})
	return id, &kgo.Record{Topic: s.topic, Partition: partition, Value: valueOf(s.topic, id)}
}

// acknowledge notes that a record's produce was answered with success.
func (s *subject) acknowledge(id history.ID, record *kgo.Record) {
	s.history.Acknowledge(id, record.Offset, 0)
}

// identify gives a negative ID to a record whose key or value is not what was sent.
func (s *subject) identify(record *kgo.Record) history.Record {
	key, value := history.Key{Name: string(record.Key), Tombstone: record.Value == nil}, record.Value
	if key.Tombstone && len(record.Headers) == 1 && record.Headers[0].Key == tombstoneHeader {
		value = record.Headers[0].Value
	}
	id := idOf(s.topic, value)
	if s.history.KeyOf(id) != key {
		id = -1
	}
	return history.Record{Partition: record.Partition, Offset: record.Offset, ID: id}
}

// awaitBroker waits until the broker answers or ctx ends: a producer that does
// not try again would otherwise fail a record every microsecond.
func (p *producer) awaitBroker(ctx context.Context) {
	again := time.NewTicker(10 * time.Millisecond)
	defer again.Stop()
	for p.client.Ping(ctx) != nil {
		select {
		case <-ctx.Done():
			return
		case <-again.C:
		}
	}
}

// watcher consumes all subjects while the load runs and tells their histories
// what it was shown.
type watcher struct {
	client *kgo.Client
	done   chan struct{}
}

func watch(t *testing.T, address string, subjects []*subject, options ...kgo.Opt) {
	t.Helper()
	from := map[string]map[int32]kgo.Offset{}
	for _, s := range subjects {
		from[s.topic] = map[int32]kgo.Offset{}
		for partition := range s.partitions {
			from[s.topic][partition] = kgo.NewOffset().At(0)
		}
	}
	w := &watcher{
		client: newClient(t, address, append(options,
			kgo.ConsumePartitions(from), kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchMaxWait(100*time.Millisecond))...),
		done: make(chan struct{}),
	}
	ctx, cancel := context.WithCancel(context.Background())
	go w.run(ctx, t, subjects)
	t.Cleanup(func() {
		cancel()
		<-w.done
	})
}

func (w *watcher) run(ctx context.Context, t *testing.T, subjects []*subject) {
	defer close(w.done)
	for {
		fetches := w.client.PollFetches(ctx)
		if ctx.Err() != nil {
			return
		}
		for _, failed := range fetches.Errors() {
			if !errors.Is(failed.Err, context.Canceled) {
				t.Errorf("watching %s, partition %d: %v", failed.Topic, failed.Partition, failed.Err)
				return
			}
		}
		for record := range fetches.RecordsAll() {
			at := slices.IndexFunc(subjects, func(s *subject) bool { return s.topic == record.Topic })
			subjects[at].history.See(subjects[at].identify(record))
		}
	}
}

// read reads on, from what was read before, to the high watermark.
func (s *subject) read(t *testing.T, address string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	ends, err := kadm.NewClient(newClient(t, address)).ListEndOffsets(ctx, s.topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		t.Fatalf("asking for the ends of %s: %v", s.topic, err)
	}
	from, left := map[int32]kgo.Offset{}, map[int32]int64{}
	ends.Each(func(end kadm.ListedOffset) {
		if next := int64(len(s.log[end.Partition])); next < end.Offset {
			from[end.Partition], left[end.Partition] = kgo.NewOffset().At(next), end.Offset
		}
	})
	if len(left) == 0 {
		return
	}
	client := newClient(t, address, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.topic: from}), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	defer client.Close()
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("reading %s up to %v: %v", s.topic, left, err)
		}
		for record := range fetches.RecordsAll() {
			end, wanted := left[record.Partition]
			if !wanted {
				continue
			}
			s.log[record.Partition] = append(s.log[record.Partition], s.identify(record))
			if record.Offset+1 >= end {
				delete(left, record.Partition)
			}
		}
	}
}

// check judges a subject and shows the first contradictions.
func (s *subject) check(t *testing.T) {
	t.Helper()
	var final []history.Record
	for _, records := range s.log {
		final = append(final, records...)
	}
	if err := s.history.Check(final).Err(); err != nil {
		t.Errorf("%s: %v", s.topic, err)
	}
}

// load runs bursts of all producers.
type load struct {
	stop context.CancelFunc
	wait sync.WaitGroup
}

func startLoad(t *testing.T, subjects []*subject, random *rand.Rand) *load {
	ctx, stop := context.WithCancel(context.Background())
	l := &load{stop: stop}
	for _, s := range subjects {
		for _, p := range s.producers {
			own := rand.New(rand.NewPCG(random.Uint64(), random.Uint64()))
			l.wait.Go(func() { p.burst(ctx, t, own) })
		}
	}
	return l
}

// awaitAcknowledgement keeps a slow machine from killing the broker before there is anything to lose.
func awaitAcknowledgement(t *testing.T, s *subject) {
	await(t, "a first acknowledgement", func() bool {
		return s.history.Acknowledged() > 0 || t.Failed()
	})
}

// finish lets the producers hear the last answers.
func (l *load) finish() {
	l.stop()
	l.wait.Wait()
}

// totals returns what all subjects counted, as text.
func totals(subjects []*subject) string {
	var sent, acknowledged, seen int
	for _, s := range subjects {
		sent += int(s.history.Next())
		acknowledged += s.history.Acknowledged()
		seen += s.history.Seen()
	}
	return fmt.Sprintf("%d records sent, %d acknowledged, %d shown to a consumer meanwhile", sent, acknowledged, seen)
}

// reread forgets what was read, so that everything is read and judged again.
func (s *subject) reread() { s.log = map[int32][]history.Record{} }
