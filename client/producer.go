package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/internal/base/keyhash"
	"ringlog/internal/base/units"
	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

// Upper bounds of the framing that a batch adds to a record and to a header.
const (
	recordOverheadBytes = 36
	headerOverheadBytes = 10
)

// ProducerConfig configures a Producer. The zero value is ready to use.
type ProducerConfig struct {
	// Acks is what a record waits for. Default AcksAll, which transactions require.
	Acks Acks
	// Compression is "none" (the default), "gzip", "snappy", "lz4" or "zstd".
	Compression string
	// BatchBytes bounds a batch before compression; a larger record is sent alone. By default a batch has room
	// for 1,024 records, but at least 256 KiB and at most 1 MiB.
	BatchBytes int
	// Linger is how long a batch that is not full waits for more records, which saves requests and fsyncs. Flush, Close,
	// a commit and a full buffer end the wait. By default only transactional records of ProduceAsync wait, for 10 ms.
	Linger time.Duration
	// BufferBytes bounds the records that are not acknowledged yet. Default 32 MiB.
	BufferBytes int
	// MaxBlock is how long to wait for buffer space before ErrBufferFull. Default 60 s; negative does not wait.
	MaxBlock time.Duration
	// DeliveryTimeout is how long a record is retried before ErrTimeout. Default 2 minutes.
	DeliveryTimeout time.Duration
	// ManualPartition sends each record to Record.Partition.
	ManualPartition bool
	// Partitioner, if set, returns the partition of a record: a number below partitions, or AnyPartition. It may call
	// DefaultPartition. Any other result, or a panic, rejects the record with ErrInvalidRequest. It runs in Produce and
	// ProduceAsync, possibly concurrently, and gets a copy of the record.
	Partitioner func(r Record, partitions int32) int32
	// AutoCreateTopics creates missing topics if the broker has auto.create.topics.enable.
	AutoCreateTopics bool
	// TransactionalID makes every record part of a transaction; see CommitTransaction.
	TransactionalID string
	// TransactionTimeout is how long a transaction may stay open before the broker aborts it. Default 1 minute.
	TransactionTimeout time.Duration
}

func (c *ProducerConfig) normalize() error {
	c.BufferBytes = cmp.Or(c.BufferBytes, 32<<20)
	c.MaxBlock = cmp.Or(c.MaxBlock, time.Minute)
	c.DeliveryTimeout = cmp.Or(c.DeliveryTimeout, 2*time.Minute)
	idleTimeout := c.TransactionTimeout != 0 && c.TransactionalID == ""
	c.TransactionTimeout = cmp.Or(c.TransactionTimeout, time.Minute)
	err := cmp.Or(
		checkNotNegative("BatchBytes", c.BatchBytes),
		checkNotNegative("BufferBytes", c.BufferBytes),
		checkNotNegative("Linger", c.Linger),
		units.CheckUnit("Linger", c.Linger, time.Microsecond),
		checkTimeout("MaxBlock", max(c.MaxBlock, 0)),
		checkTimeout("DeliveryTimeout", c.DeliveryTimeout),
		checkTimeout("TransactionTimeout", c.TransactionTimeout),
		checkAtMost("TransactionTimeout", c.TransactionTimeout, math.MaxInt32*time.Millisecond),
		checkLength("TransactionalID", c.TransactionalID, math.MaxInt16),
	)
	switch {
	case err != nil:
		return err
	case c.Acks > AcksNone:
		return fmt.Errorf("ProducerConfig.Acks is %d, which is not AcksAll, AcksLeader or AcksNone", c.Acks)
	case c.Acks != AcksAll && c.TransactionalID != "":
		return errors.New("a TransactionalID needs AcksAll")
	case idleTimeout:
		return errors.New("a TransactionTimeout needs a TransactionalID")
	case c.ManualPartition && c.Partitioner != nil:
		return errors.New("ProducerConfig sets both ManualPartition and Partitioner")
	case c.Linger >= c.DeliveryTimeout:
		return fmt.Errorf("ProducerConfig.Linger (%v) must be below DeliveryTimeout (%v)", c.Linger, c.DeliveryTimeout)
	}
	return nil
}

// batchBytesFor bounds the batch that a record joins. A broker writes a batch of 512 KiB once, and a smaller one often
// twice. Small records still get small batches, because a queue's worker receives a whole batch for a few jobs.
func (c *ProducerConfig) batchBytesFor(recordBytes int) int {
	if c.BatchBytes > 0 {
		return c.BatchBytes
	}
	return min(max(recordBytes, 256), 1024) * 1024
}

// Result says where a record was stored. Offset is -1 after an error, with AcksNone, and in the rare case that the
// broker recognizes a retry as a duplicate but no longer knows its offset.
type Result struct {
	Partition int32
	Offset    int64
}

// Producer writes records. Unless it has AcksNone, it is idempotent and keeps the order of records within a
// partition. It is safe for concurrent use.
type Producer struct {
	client  *Client
	config  ProducerConfig
	codec   record.Codec
	serial  int64 // keeps its warnings apart from those of other producers
	ctx     context.Context
	cancel  context.CancelCauseFunc
	conns   *pool
	running sync.WaitGroup
	txn     transaction
	runner  callbackRunner
	waiters *sync.Pool // not shared, because a channel must stay in its testing/synctest bubble

	mu       sync.Mutex
	id       int64
	epoch    int16 // that new partitions start with; negative if they need a new ID
	renewing bool  // a new ID has been requested
	view     *snapshot
	topics   map[[16]byte]*topicState
	byName   map[string]*topicState // caches the view's table, which has a lock
	last     *topicState            // spares most records the lookup
	inFlight int
	decoder  wire.Codec
	linger   lingerState
	outbox
	closeState
}

// NewProducer returns a producer with its own connections.
func (c *Client) NewProducer(ctx context.Context, config ProducerConfig) (*Producer, error) {
	codec, ok := record.ParseCodec(cmp.Or(config.Compression, "none"))
	if !ok {
		return nil, fmt.Errorf("%w: compression %q is not none, gzip, snappy, lz4 or zstd", ErrInvalidRequest, config.Compression)
	}
	if err := config.normalize(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidRequest, err)
	}
	p := &Producer{client: c, config: config, codec: codec, topics: map[[16]byte]*topicState{}, byName: map[string]*topicState{}}
	p.view = c.metadata.current.Load()
	p.linger = lingerState{duration: config.Linger, oldBrokers: map[string]*conn{}}
	if config.TransactionalID != "" {
		p.linger.duration = cmp.Or(config.Linger, transactionLinger)
	}
	if err := p.initID(ctx); err != nil {
		return nil, err
	}
	p.serial = c.counters.producers.Add(1)
	p.drained, p.stopped, p.ended = make(chan struct{}), make(chan struct{}), make(chan struct{})
	p.deliverable, p.waiters = newSignal(), &sync.Pool{New: newWaiter}
	p.ctx, p.cancel = context.WithCancelCause(c.ctx)
	p.admitting, p.endAdmission = context.WithCancel(context.Background())
	p.openLedger()
	p.conns = newPool(p.ctx, c, c.metadata.onPush)
	if config.Acks == AcksNone {
		p.conns.onRejected = p.onRejected
	}
	if err := c.producers.add(p); err != nil {
		p.cancel(err)
		return nil, err
	}
	p.running.Go(p.maintain)
	go p.deliver(new(delivery))
	return p, nil
}

// topicNames returns the first few of the producer's topics, by which the reader of a warning can recognize it.
func (p *Producer) topicNames() string {
	const namesMax = 5
	p.mu.Lock()
	defer p.mu.Unlock()
	var names []string
	for _, t := range p.topics {
		names = append(names, t.Name)
	}
	slices.Sort(names)
	if len(names) > namesMax {
		names = append(names[:namesMax], "...")
	}
	return strings.Join(names, ",")
}

// noResult goes with the error of a record that has no partition.
var noResult = Result{Partition: -1, Offset: -1}

// waiter is a call of Produce.
type waiter struct {
	partition *partition
	index     int // of its record in the batch
	result    Result
	done      chan error
}

func newWaiter() any { return &waiter{done: make(chan error, 1)} }

// recipient says who gets the result of a record.
type recipient struct {
	waiter    *waiter
	callback  func(Result, error)
	unwatched bool // a failure goes to the log, and to the next Flush
}

// Produce writes a record and waits for its acknowledgement. If ctx ends first, the record may still be stored.
func (p *Producer) Produce(ctx context.Context, r Record) (Result, error) {
	if p.intercepts() {
		return p.produceIntercepted(ctx, &r)
	}
	return p.produceAndWait(ctx, &r)
}

func (p *Producer) produceAndWait(ctx context.Context, r *Record) (Result, error) {
	w := p.waiters.Get().(*waiter)
	if err := p.produce(ctx, r, recipient{waiter: w}); err != nil {
		return noResult, err
	}
	select {
	case err := <-w.done:
		defer p.waiters.Put(w)
		return w.result, err
	case <-ctx.Done():
		p.mu.Lock()
		defer p.mu.Unlock()
		return noResult, withLastError(context.Cause(ctx), w.partition.lastError())
	}
}

// ProduceAsync copies a record into the buffer. ctx bounds only the wait for metadata and buffer space.
//
// If it returns nil, done is called exactly once. If done is nil, a failure is logged, and the next Flush or Close
// returns it. In a transaction, a rejected record also fails the commit, unless that has already begun.
//
// Callbacks run one at a time, in order within a partition. In a callback, ProduceAsync does not wait for buffer space:
// it may fill the buffer to twice BufferBytes, and then returns ErrBufferFull. It fails once Close, a commit or an
// abort has begun, so call Flush before those. Produce, Flush, Close, CommitTransaction and AbortTransaction
// return ErrInvalidRequest in a callback.
//
// A callback that panics is logged, and the next Flush, Close or commit returns the panic. The other callbacks still run.
// One that hangs holds up the later ones and Flush, and in time fills the buffer.
func (p *Producer) ProduceAsync(ctx context.Context, r Record, done func(Result, error)) error {
	if p.intercepts() {
		return p.produceAsyncIntercepted(ctx, &r, done)
	}
	return p.produce(ctx, &r, recipient{callback: done, unwatched: done == nil})
}

// produce buffers a record.
func (p *Producer) produce(ctx context.Context, r *Record, to recipient) error {
	p.mu.Lock()
	c, err := p.add(ctx, r, to)
	if err == nil && p.txn.ledger != nil {
		p.txn.ledger.noteRecord(r)
	}
	if err != nil {
		p.noteRejected(r, err)
	}
	p.mu.Unlock()
	if c != nil {
		c.flush()
	}
	return err
}

// noteRejected fails the transaction of a record that was not buffered. REQUIRES: p.mu.
func (p *Producer) noteRejected(r *Record, err error) {
	t := &p.txn
	if t.ledger == nil {
		return
	}
	// While a transaction ends, only the records of its own callbacks still belong to it.
	if t.ending && !p.runner.isCaller() {
		t.ledger.noteTooLate(r)
	} else {
		t.failed = cmp.Or(t.failed, err)
		t.ledger.noteRecord(r)
	}
	if p.closed {
		ledgers.restore(t.ledger)
	}
}

// add buffers r and returns the connection to flush, if any. It releases the lock while it waits.
func (p *Producer) add(ctx context.Context, r *Record, to recipient) (*conn, error) {
	awaited := to.waiter != nil
	if awaited && p.runner.isCaller() {
		return nil, errWaitInCallback
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	bytes := recordOverheadBytes + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		bytes += headerOverheadBytes + len(h.Key) + len(h.Value)
	}
	t := p.last
	if t == nil || t.Name != r.Topic || !p.admitsAtOnce(bytes) {
		var err error
		if t, err = p.admit(ctx, r.Topic, bytes); err != nil {
			return nil, err
		}
	}
	// The margin is for incompressible data, which a codec makes slightly larger.
	batchBytes := min(p.config.batchBytesFor(bytes), int(t.BatchBytesMax-t.BatchBytesMax/16))
	var part *partition
	chosen := p.config.ManualPartition || p.config.Partitioner != nil && r.Partition != AnyPartition
	switch {
	case p.txn.ending:
		return nil, errEnding
	case r.Key == nil && t.Compacted != 0: // the broker would reject the whole batch
		return nil, fmt.Errorf("%w: compacted topic %s needs a key", ErrInvalidRecord, t.Name)
	case chosen && uint(r.Partition) >= uint(len(t.partitions)):
		return nil, &PartitionError{TopicPartition{t.Name, r.Partition}, ErrUnknownTopic}
	case chosen:
		part = t.partitions[r.Partition]
	case r.Key != nil:
		part = t.partitions[keyhash.Partition(r.Key, len(t.partitions))]
	default:
		part = t.stickyPartition(bytes, batchBytes)
	}
	b := part.openBatch(bytes, batchBytes)
	if b == nil {
		b = p.newBatch(part)
		if p.linger.duration > 0 {
			p.hold(part)
		}
	}
	index := b.builder.Count()
	b.builder.Append(b.timestampMillis(r.Timestamp), r.Key, r.Value, r.Headers...)
	if awaited {
		to.waiter.partition = part
		to.waiter.index, b.waiters = index, append(b.waiters, to.waiter)
	}
	if to.callback != nil {
		b.addCallback(index, to.callback, to.unwatched)
	}
	b.unwatched = b.unwatched || to.unwatched
	b.bytes += bytes
	p.buffered += bytes
	if awaited && p.config.Linger == 0 {
		p.hurry(part)
	}
	return part.send(), nil
}

// admitsAtOnce reports whether admit would do nothing for another record of the last topic.
func (p *Producer) admitsAtOnce(bytes int) bool {
	return !p.closed && p.hasSpareSpace(bytes) && bytes <= wire.FrameBytesMax && p.view == p.client.metadata.current.Load()
}

// admit waits until the buffer has room and the topic is known.
func (p *Producer) admit(ctx context.Context, topic string, bytes int) (*topicState, error) {
	if bytes > wire.FrameBytesMax {
		return nil, fmt.Errorf("%w: %d bytes, and the protocol's limit is %d", ErrTooLarge, bytes, wire.FrameBytesMax)
	}
	if bytes > p.config.BufferBytes {
		return nil, fmt.Errorf("%w: %d bytes, and ProducerConfig.BufferBytes is %d", ErrTooLarge, bytes, p.config.BufferBytes)
	}
	for {
		if err := p.awaitSpace(ctx, bytes); err != nil {
			return nil, err
		}
		if t := p.topicState(topic); t != nil {
			return t, nil
		}
		if err := p.awaitTopic(ctx, strings.Clone(topic)); err != nil { // the copy keeps the record off the heap
			return nil, err
		}
	}
}

// awaitTopic loads a topic, unless the producer closes first. It releases the lock while it waits.
func (p *Producer) awaitTopic(ctx context.Context, topic string) error {
	p.mu.Unlock()
	defer p.mu.Lock()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(p.admitting, func() { cancel(ErrClosed) })()
	return p.client.ensureTopic(ctx, topic, p.config.AutoCreateTopics)
}

func (p *Producer) topicState(name string) *topicState {
	p.syncMetadata()
	if p.last != nil && p.last.Name == name {
		return p.last
	}
	if p.last = p.byName[name]; p.last != nil {
		return p.last
	}
	topic := p.client.metadata.use(name)
	if topic == nil {
		return nil
	}
	if p.last = p.topics[topic.ID]; p.last == nil {
		p.last = &topicState{Topic: topic, sticky: rand.N(len(topic.Leaders))}
		p.topics[topic.ID] = p.last
	}
	p.byName[topic.Name] = p.last
	p.syncTopic(p.last)
	return p.last
}

func (p *Producer) syncMetadata() {
	known, view := p.view, p.client.metadata.current.Load()
	if view == known {
		return
	}
	p.view = view
	if view.cluster != known.cluster {
		p.retireID()
	}
	if view.revision != known.revision {
		p.last = nil
		clear(p.byName)
		for _, t := range p.topics {
			p.syncTopic(t)
		}
	}
}

func (p *Producer) syncTopic(t *topicState) {
	current := p.view.topicByID(t.ID)
	if current == nil && !t.deleted {
		p.retireID()
	}
	t.Topic, t.deleted = cmp.Or(current, t.Topic), current == nil
	for n := len(t.partitions); n < len(t.Leaders); n++ {
		t.partitions = append(t.partitions, &partition{producer: p, topic: t, id: wire.Partition{Topic: t.ID, Number: int32(n)}, producerID: p.id, epoch: p.epoch})
	}
	for _, part := range t.partitions {
		part.leader = p.view.leader(part.id)
	}
}
