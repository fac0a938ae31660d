package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"ringlog/internal/base/keyhash"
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
	// AutoCreateTopics creates missing topics if the broker has auto.create.topics.enable.
	AutoCreateTopics bool
	// TransactionalID makes every record part of a transaction; see CommitTransaction.
	TransactionalID string
	// TransactionTimeout is how long a transaction may stay open before the broker aborts it. Default 1 minute.
	TransactionTimeout time.Duration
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
	id      int64
	ctx     context.Context
	cancel  context.CancelCauseFunc
	conns   *pool
	running sync.WaitGroup
	txn     transaction
	runner  callbackRunner

	mu       sync.Mutex
	closed   bool
	epoch    int16 // that new partitions start with; negative once exhausted
	view     *snapshot
	topics   map[[16]byte]*topicState
	byName   map[string]*topicState // caches the view's table, which has a lock
	last     *topicState            // spares most records the lookup
	inFlight int
	decoder  wire.Codec
	linger   lingerState
	outbox
}

// NewProducer returns a producer with its own connections.
func (c *Client) NewProducer(ctx context.Context, config ProducerConfig) (*Producer, error) {
	codec, ok := record.ParseCodec(cmp.Or(config.Compression, "none"))
	if !ok {
		return nil, fmt.Errorf("%w: compression %q is not none, gzip, snappy, lz4 or zstd", ErrInvalidRequest, config.Compression)
	}
	if config.BatchBytes < 0 || config.BufferBytes < 0 || config.DeliveryTimeout < 0 {
		return nil, fmt.Errorf("%w: negative BatchBytes, BufferBytes or DeliveryTimeout", ErrInvalidRequest)
	}
	if config.Acks > AcksNone || config.Acks != AcksAll && config.TransactionalID != "" {
		return nil, fmt.Errorf("%w: Acks must be AcksAll, or without a TransactionalID AcksLeader or AcksNone", ErrInvalidRequest)
	}
	config.BufferBytes = cmp.Or(config.BufferBytes, 32<<20)
	config.MaxBlock = cmp.Or(config.MaxBlock, time.Minute)
	config.DeliveryTimeout = cmp.Or(config.DeliveryTimeout, 2*time.Minute)
	if config.Linger < 0 || config.Linger >= config.DeliveryTimeout {
		return nil, fmt.Errorf("%w: Linger (%v) must be at least 0 and below DeliveryTimeout (%v)", ErrInvalidRequest, config.Linger, config.DeliveryTimeout)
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
	p.deliverable = newSignal()
	p.ctx, p.cancel = context.WithCancelCause(c.ctx)
	p.openLedger()
	p.conns = newPool(p.ctx, c, c.metadata.onPush)
	if config.Acks == AcksNone {
		p.conns.onRejected = p.onRejected
	}
	p.running.Go(p.maintain)
	p.running.Go(p.deliver)
	return p, nil
}

func (c *Client) newProducerID(ctx context.Context) (int64, error) {
	var response wire.Producer
	err := c.callAny(ctx, wire.KindInitProducer, &wire.InitProducer{}, &response)
	return response.ID, err
}

// waiter adapts a callback to a synchronous call.
type waiter struct {
	result   Result
	done     chan error
	callback func(Result, error)
}

var waiters = sync.Pool{New: func() any {
	w := &waiter{done: make(chan error, 1)}
	w.callback = func(result Result, err error) {
		w.result = result
		w.done <- err
	}
	return w
}}

// Produce writes a record and waits for its acknowledgement. If ctx ends first, the record may still be stored.
func (p *Producer) Produce(ctx context.Context, r Record) (Result, error) {
	w := waiters.Get().(*waiter)
	if err := p.produce(ctx, &r, w.callback, true); err != nil {
		return Result{-1, -1}, err
	}
	select {
	case err := <-w.done:
		defer waiters.Put(w)
		return w.result, err
	case <-ctx.Done():
		return Result{-1, -1}, context.Cause(ctx)
	}
}

// ProduceAsync copies a record into the buffer. ctx bounds only the wait for metadata and buffer space.
//
// If it returns nil, done is called exactly once. If done is nil, a failure is logged, and the next Flush or Close
// returns it. In a transaction, a rejected record also fails the commit.
//
// Callbacks run one at a time, in order within a partition. In a callback, ProduceAsync does not wait for buffer space:
// it may fill the buffer to twice BufferBytes, and then returns ErrBufferFull. It fails once Close, a commit or an
// abort has begun, so call Flush before those. Produce, Flush, Close, CommitTransaction and AbortTransaction
// return ErrInvalidRequest in a callback.
func (p *Producer) ProduceAsync(ctx context.Context, r Record, done func(Result, error)) error {
	return p.produce(ctx, &r, done, false)
}

// produce buffers a record. If awaited is set, done belongs to a waiter and not to the application.
func (p *Producer) produce(ctx context.Context, r *Record, done func(Result, error), awaited bool) error {
	p.mu.Lock()
	c, err := p.add(ctx, r, done, awaited)
	if err == nil && p.txn.ledger != nil {
		p.txn.ledger.noteRecord(r)
	}
	// While a transaction ends, only the records of its own callbacks still belong to it.
	if err != nil && p.txn.failed == nil && (!p.txn.ending || p.runner.isCaller()) {
		p.txn.failed = err
	}
	p.mu.Unlock()
	if c != nil {
		c.flush()
	}
	return err
}

// add buffers r and returns the connection to flush, if any. It releases the lock while it waits.
func (p *Producer) add(ctx context.Context, r *Record, done func(Result, error), awaited bool) (*conn, error) {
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
	t, err := p.admit(ctx, r.Topic, bytes)
	if err != nil {
		return nil, err
	}
	// The margin is for incompressible data, which a codec makes slightly larger.
	batchBytes := min(p.config.batchBytesFor(bytes), int(t.BatchBytesMax-t.BatchBytesMax/16))
	var part *partition
	switch {
	case p.txn.ending:
		return nil, errEnding
	case r.Key == nil && t.Compacted != 0: // the broker would reject the whole batch
		return nil, fmt.Errorf("%w: compacted topic %s needs a key", ErrInvalidRecord, t.Name)
	case p.config.ManualPartition && uint(r.Partition) >= uint(len(t.partitions)):
		return nil, &PartitionError{TopicPartition{t.Name, r.Partition}, ErrUnknownTopic}
	case p.config.ManualPartition:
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
	b.builder.Append(b.timestampMillis(r.Timestamp), r.Key, r.Value, r.Headers...)
	b.callbacks = append(b.callbacks, done)
	b.callsBack = b.callsBack || done != nil && !awaited
	b.bytes += bytes
	p.buffered += bytes
	if awaited && p.config.Linger == 0 {
		p.hurry(part)
	}
	return part.send(), nil
}

// admit waits until the buffer has room and the topic is known.
func (p *Producer) admit(ctx context.Context, topic string, bytes int) (*topicState, error) {
	if limit := min(p.config.BufferBytes, wire.FrameBytesMax); bytes > limit {
		return nil, fmt.Errorf("%w: %d bytes, the producer's limit is %d", ErrTooLarge, bytes, limit)
	}
	for {
		if err := p.awaitSpace(ctx, bytes); err != nil {
			return nil, err
		}
		if t := p.topicState(topic); t != nil {
			return t, nil
		}
		p.mu.Unlock()
		err := p.client.ensureTopic(ctx, strings.Clone(topic), p.config.AutoCreateTopics) // the copy keeps the record off the heap
		p.mu.Lock()
		if err != nil {
			return nil, err
		}
	}
}

func (p *Producer) topicState(name string) *topicState {
	p.syncMetadata()
	if p.last != nil && p.last.Name == name {
		return p.last
	}
	if p.last = p.byName[name]; p.last != nil {
		return p.last
	}
	topic := p.view.topic(name)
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
	if view := p.client.metadata.current.Load(); view.revision != p.view.revision {
		p.view, p.last = view, nil
		clear(p.byName)
		for _, t := range p.topics {
			p.syncTopic(t)
		}
	}
}

func (p *Producer) syncTopic(t *topicState) {
	current := p.view.topicByID(t.ID)
	t.Topic, t.deleted = cmp.Or(current, t.Topic), current == nil
	for n := len(t.partitions); n < len(t.Leaders); n++ {
		t.partitions = append(t.partitions, &partition{producer: p, topic: t, id: wire.Partition{Topic: t.ID, Number: int32(n)}, producerID: p.id, epoch: p.epoch})
	}
	for _, part := range t.partitions {
		part.leader = p.view.leader(part.id)
	}
}

// Close flushes the producer and releases it. An open transaction is aborted.
//
// If ctx has already ended, or is canceled during the call, Close continues for up to 5 seconds. Records that are still
// unacknowledged then, or at the deadline of ctx, fail with ErrClosed.
func (p *Producer) Close(ctx context.Context) error {
	if p.runner.isCaller() {
		return errWaitInCallback
	}
	ctx, cancel := closingContext(ctx)
	defer cancel()
	p.mu.Lock()
	uncommitted := p.txn.coordinator != nil && p.txn.used && !p.txn.ending && !p.closed
	p.closed = true
	p.mu.Unlock()
	if uncommitted {
		p.client.log.warn("closing the producer aborts its open transaction", "transactional_id", p.config.TransactionalID)
	}
	err := p.Flush(ctx)
	if p.config.Acks == AcksNone && p.ctx.Err() == nil {
		err = cmp.Or(err, p.conns.awaitRead(ctx), p.Flush(ctx))
	}
	if p.txn.coordinator != nil && p.ctx.Err() == nil {
		err = cmp.Or(err, p.AbortTransaction(ctx))
	}
	p.cancel(ErrClosed)
	p.running.Wait()
	if err != nil && ctx.Err() != nil { // the context's error does not say that records have failed
		err = errors.Join(err, p.Flush(ctx))
	}
	return err
}
