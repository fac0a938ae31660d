package client

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	wire "ringlog/internal/nativewire"
)

// windowBatches is how many of a producer's batches a partition remembers for deduplication.
const windowBatches = 5

// pipelineIdleMax is how long an idle partition assumes that the broker still knows the producer. It is far below any
// useful producer.id.expiration.ms.
const pipelineIdleMax = 5 * time.Second

// partition sends one partition's batches in order. It is guarded by Producer.mu.
//
// After any error it waits for all outstanding responses and resends from the oldest batch with the same
// sequence numbers. That batch goes alone until it is acknowledged: a broker that does not know the
// producer accepts any first sequence number, so a later batch could otherwise overtake it. The first
// batch after a pause also goes alone, because the broker forgets an idle producer.
type partition struct {
	producer *Producer
	topic    *topicState
	id       wire.Partition
	leader   string

	queue     []*batch
	sent      int // queue[:sent] were sent since the last rewind
	inFlight  int
	conn      *conn     // of the batches in flight
	pipelined bool      // the last response was a success
	busyAt    time.Time // when the last acknowledged batch was created
	lingering bool      // the newest batch is held back
	rewinding bool
	backoff   bool // wait for the first tick after retryAt
	retryAt   time.Time
	delay     backoff
	lastErr   error
	slow      bool // records without a key avoid it

	producerID int64
	epoch      int16 // negative while it needs a new ID
	sequence   int32
}

// openBatch returns the batch that has room for another record, or nil.
func (p *partition) openBatch(bytes, batchBytes int) *batch {
	if n := len(p.queue); n > 0 {
		if b := p.queue[n-1]; !b.sequenced && !b.aged && b.builder.PlainBytes()+bytes <= batchBytes {
			return b
		}
	}
	return nil
}

// ready is the batching policy. Unless it lingers or is being released, the newest batch keeps growing only while the
// producer is busy and a response for this partition is due, which then sends it.
func (p *partition) ready() bool {
	switch {
	case p.sent == len(p.queue) || p.rewinding || p.backoff || p.epoch < 0:
		return false
	case p.lingering && p.sent == len(p.queue)-1:
		return false
	case p.inFlight == 0:
		return true
	}
	growing := p.sent == len(p.queue)-1 && p.producer.inFlight >= windowBatches && !p.producer.linger.releasing
	return p.pipelined && p.sent < windowBatches && !growing
}

// send queues all batches that are ready and returns the connection to flush, if any.
func (p *partition) send() (flush *conn) {
	if p.producer.txn.discarding {
		p.discard()
		return nil
	}
	for p.ready() {
		b := p.queue[p.sent]
		if p.sent++; b.done {
			continue
		}
		if err := p.transmit(b); err != nil {
			p.settle(b, err)
			continue
		}
		p.inFlight++
		p.producer.inFlight++
		flush = p.conn
	}
	return flush
}

func (p *partition) transmit(b *batch) (err error) {
	if p.inFlight == 0 {
		if p.conn, err = p.producer.conns.get(p.leader); err != nil {
			return err
		}
	}
	acks := p.producer.config.Acks
	if !b.sequenced {
		if acks != AcksNone { // one lost batch would make the broker reject all later ones
			b.builder.SetProducer(p.producerID, p.epoch, p.sequence)
		}
		if err := b.build(); err != nil {
			return err
		}
	}
	// A batch that may be stored is left to the broker, whose limit may have been raised again.
	if size := len(b.request.Batch); size > int(p.topic.BatchBytesMax) && !b.maybeStored {
		return fmt.Errorf("%w: %d bytes, the topic's limit (max.message.bytes) is %d", ErrTooLarge, size, p.topic.BatchBytesMax)
	}
	if !b.sequenced {
		b.sequenced, p.sequence = true, (p.sequence+int32(b.builder.Count()))&math.MaxInt32
	}
	if acks == AcksNone {
		return p.conn.enqueueUnanswered(b)
	}
	if l := &p.producer.linger; l.releasing {
		l.released = append(l.released, b)
		return nil
	}
	return p.conn.enqueueBatch(b)
}

// build encodes the request. It leaves out the codec if only that makes the batch too large.
func (b *batch) build() (err error) {
	p, config := b.partition, &b.partition.producer.config
	b.request = wire.Produce{Partition: p.id, Acks: acksCodes[config.Acks], TransactionalID: config.TransactionalID}
	b.request.Batch, err = b.builder.Build()
	if limit := int(p.topic.BatchBytesMax); len(b.request.Batch) > limit && b.builder.PlainBytes() <= limit {
		b.request.Batch = b.builder.BuildUncompressed()
	}
	return err
}

func (b *batch) onResponse(body []byte, err error) {
	p := b.partition
	p.producer.mu.Lock()
	defer p.producer.mu.Unlock()
	b.endAttempt(body, err)
	if c := p.send(); c != nil {
		c.writable.notify()
	}
}

// endAttempt REQUIRES Producer.mu.
func (b *batch) endAttempt(body []byte, err error) {
	if producer := b.partition.producer; producer.config.Acks == AcksNone {
		b.response.BaseOffset = -1
	} else if err == nil {
		err = producer.decoder.Decode(body, &b.response)
	}
	b.endAttemptWith(err)
}

// endAttemptWith REQUIRES Producer.mu, and b.response if err is nil.
func (b *batch) endAttemptWith(err error) {
	p := b.partition
	b.endLoan()
	p.inFlight--
	p.producer.inFlight--
	if errors.Is(err, wire.CodeDuplicateSequence) {
		b.response.BaseOffset, err = -1, nil
	}
	if err != nil && p.producer.config.Acks != AcksNone && p.conn.established.Load() && !rejectedBeforeAppend(err) {
		b.maybeStored = true
	}
	p.settle(b, err)
}

// rejectedBeforeAppend reports whether an attempt has left the log unchanged. Most retriable errors can follow an append.
func rejectedBeforeAppend(err error) bool {
	_, responded := errors.AsType[*Error](err)
	return responded && !retriable(err) || errors.Is(err, wire.CodeUnknownTopicID) || errors.Is(err, errNoProduceMany)
}

// settle applies the outcome of one attempt.
func (p *partition) settle(b *batch, err error) {
	p.rewinding, p.pipelined = p.rewinding || err != nil, err == nil
	switch {
	case err == nil:
		b.done, p.lastErr, p.delay = true, nil, backoff{}
		p.busyAt = b.created
	case retriable(err) || errors.Is(err, ErrCorrupt): // the batch was corrupted on its way
		p.backOff(err)
		if p.lastErr == nil || !errors.Is(err, errAbandoned) { // that would hide the cause, such as a rejected password
			p.lastErr = err
		}
		p.producer.client.counters.produceRetries.Add(1)
		p.producer.client.metadata.invalidate()
	case b != p.queue[0] || p.inFlight > 0:
		// Possibly caused by an earlier batch. It is judged when it is resent alone.
	case errors.Is(err, wire.CodeOutOfOrderSequence) && p.producer.txn.coordinator == nil:
		// An earlier batch was rejected or lost, so neither this one nor any later one is in the log.
		p.backOff(err)
		p.lastErr = err
		p.bumpEpoch()
	case errors.Is(err, wire.CodeOutOfOrderSequence):
		p.fail(b, fmt.Errorf("%w: the log lacks an earlier record of the transaction, so it has to be aborted: %w", ErrTransactionState, err))
	case errors.Is(err, ErrTooLarge) && b.builder.Count() > 1 && !b.maybeStored:
		if _, byBroker := errors.AsType[*Error](err); byBroker { // once the new limit is known, splitting needs no requests
			p.backOff(err)
			p.producer.client.metadata.invalidate()
		}
		if err := p.splitOldest(); err != nil {
			p.fail(b, err)
		}
	default:
		p.fail(b, err)
	}
	p.popDone()
	if p.rewinding && p.inFlight == 0 {
		p.sent, p.rewinding, p.pipelined = 0, false, false
	}
}

// backOff holds the partition back after a failed attempt. The wait for the next tick is part of the delay.
func (p *partition) backOff(err error) {
	now := time.Now()
	p.backoff, p.retryAt = true, now.Add(p.delay.next(p.producer.view, now, err)-retryBackoff*6/5)
}

// fail gives a batch its error. One that promises that the records are not stored does not hold for earlier attempts.
func (p *partition) fail(b *batch, err error) {
	if b.maybeStored && (errors.Is(err, ErrTooLarge) || errors.Is(err, ErrUnknownTopic) || errors.Is(err, ErrInvalidRecord)) {
		err = fmt.Errorf("%w: an earlier attempt may have stored the record, and the retry failed: %s", ErrUnavailable, err.Error())
	}
	if !b.done {
		b.done, b.err = true, &PartitionError{TopicPartition{p.topic.Name, p.id.Number}, err}
		p.producer.txn.failed = cmp.Or(p.producer.txn.failed, b.err)
	}
}

// bumpEpoch restarts the sequence numbers (KIP-360). REQUIRES: nothing is in flight.
func (p *partition) bumpEpoch() {
	p.epoch++
	p.sequence, p.pipelined = 0, false
	for _, b := range p.queue {
		b.done = b.done || b.filler
		b.sequenced, b.maybeStored = b.done, false
	}
}

// popDone hands the completed prefix of the queue to the callback goroutine.
func (p *partition) popDone() {
	n := 0
	for n < len(p.queue) && p.queue[n].done {
		n++
	}
	if n > 0 {
		p.producer.finish(p.queue[min(p.fillers(), n):n])
		p.queue, p.sent = slices.Delete(p.queue, 0, n), max(p.sent-n, 0)
	}
}
