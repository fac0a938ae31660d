package client

// Lingering. The newest batch of each partition is held back until one timer, which all partitions share, releases them.
// Flush and a full buffer release them early. Batches that are released together go to each broker in one ProduceMany,
// so they share an fsync and join a transaction with one write of its coordinator.
//
// Without a Linger, Produce uses the same path while the producer is busy, with a delay of zero. The callers that one
// response has woken then share the next request, and none waits for an earlier batch of its partition.

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	wire "ringlog/internal/nativewire"
)

const (
	// transactionLinger is the default Linger of a transactional producer. It delays no commit, and each
	// request that it saves would cost the coordinator an fsync.
	transactionLinger = 10 * time.Millisecond
	// bundleBytesMax keeps a ProduceMany within the limit that older brokers apply to unknown requests.
	bundleBytesMax = wire.ControlBytesMax / 2
)

var errNoProduceMany = fmt.Errorf("%w: the broker needs one request per batch", ErrUnavailable)

// lingerState is guarded by Producer.mu.
type lingerState struct {
	duration   time.Duration
	timer      *time.Timer
	partitions []*partition // those that may hold a batch back; the timer runs if there are any
	awaited    bool         // a caller of Produce waits for one of them, and the timer is due
	releasing  bool         // transmit adds to released instead of sending
	released   []*batch
	oldBrokers map[string]*conn // per address, the connection that has rejected ProduceMany
}

// hold keeps a partition's newest batch open until the next release, or until it is full. REQUIRES: p.mu.
func (p *Producer) hold(part *partition) {
	l := &p.linger
	if part.lingering {
		return
	}
	part.lingering = true
	l.partitions = append(l.partitions, part)
	switch {
	case l.timer == nil:
		l.timer = time.AfterFunc(l.duration, p.endLinger)
	case len(l.partitions) == 1:
		l.timer.Reset(l.duration)
	}
}

// hurry has a partition's newest batch sent for a caller who waits: at once if the producer is idle, and otherwise
// together with those of the other callers that are ready to run. REQUIRES: p.mu.
func (p *Producer) hurry(part *partition) {
	if p.inFlight == 0 {
		p.release()
		return
	}
	p.hold(part)
	if l := &p.linger; !l.awaited {
		l.awaited = true
		l.timer.Reset(0)
	}
}

func (p *Producer) endLinger() {
	runtime.Gosched() // lets the callers that are ready to run add their records
	p.mu.Lock()
	defer p.mu.Unlock()
	p.release()
}

// release sends the batches that are held back. REQUIRES: p.mu.
func (p *Producer) release() {
	l := &p.linger
	if len(l.partitions) == 0 {
		return
	}
	l.timer.Stop()
	l.awaited, l.releasing = false, true
	for _, part := range l.partitions {
		part.lingering = false
		if c := part.send(); c != nil && p.config.Acks == AcksNone {
			c.writable.notify()
		}
	}
	l.releasing = false
	clear(l.partitions)
	l.partitions = l.partitions[:0]

	byConn := map[*conn][]*batch{}
	for _, b := range l.released {
		byConn[b.partition.conn] = append(byConn[b.partition.conn], b)
	}
	clear(l.released)
	l.released = l.released[:0]
	for c, batches := range byConn {
		for len(batches) > 0 {
			n := 1
			if l.oldBrokers[c.address] != c {
				n = bundleLength(batches)
			}
			p.sendBundle(c, batches[:n])
			batches = batches[n:]
		}
		c.writable.notify()
	}
}

// bundleLength returns how many of the first batches go into one request.
func bundleLength(batches []*batch) int {
	bytes := 0
	for i, b := range batches {
		bytes += len(b.request.Batch)
		if bytes > bundleBytesMax || i == wire.ProduceManyBatchesMax {
			return max(i, 1)
		}
	}
	return len(batches)
}

// sendBundle queues one request for batches that already count as in flight. REQUIRES: p.mu.
func (p *Producer) sendBundle(c *conn, bundle []*batch) {
	var err error
	if len(bundle) == 1 {
		err = c.enqueueBatch(bundle[0])
	} else {
		err = p.enqueueMany(c, bundle)
	}
	if err != nil {
		for _, b := range bundle {
			b.endAttempt(nil, err)
		}
	}
}

func (p *Producer) enqueueMany(c *conn, bundle []*batch) error {
	request := &wire.ProduceMany{Acks: acksCodes[p.config.Acks], TransactionalID: p.config.TransactionalID, Batches: make([]wire.PartitionBatch, len(bundle))}
	for i, b := range bundle {
		request.Batches[i] = wire.PartitionBatch{Partition: b.request.Partition, Batch: b.request.Batch}
	}
	_, err := c.enqueue(wire.KindProduceMany, request, func(body []byte, err error) { p.onBundleResponse(c, bundle, body, err) })
	if err == nil {
		p.client.counters.produceRequests.Add(1)
	}
	return err
}

func (p *Producer) onBundleResponse(c *conn, bundle []*batch, body []byte, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var response wire.ProducedMany
	if err == nil {
		err = p.decoder.Decode(body, &response)
	}
	switch {
	case errors.Is(err, ErrUnsupported):
		p.linger.oldBrokers[c.address] = c
		err = errNoProduceMany
	case err == nil && len(response.Results) != len(bundle):
		err = fmt.Errorf("%w: %d results for %d batches", wire.ErrMalformed, len(response.Results), len(bundle))
	}
	for i, b := range bundle {
		part := b.partition
		switch {
		case err != nil:
			b.endAttemptWith(err)
		case response.Results[i].Code != 0:
			b.endAttemptWith(&Error{Code: int16(response.Results[i].Code), Message: response.Results[i].Message})
		default:
			b.response = response.Results[i].Produced
			b.endAttemptWith(nil)
		}
		if next := part.send(); next != nil {
			next.writable.notify()
		}
	}
}
