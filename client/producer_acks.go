package client

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	wire "ringlog/internal/nativewire"
)

// Acks is what a record waits for before it counts as produced.
type Acks uint8

const (
	// AcksAll waits until all in-sync replicas have stored the record.
	AcksAll Acks = iota
	// AcksLeader waits until the leader has stored it. A leader change can lose it.
	AcksLeader
	// AcksNone waits until it is written to the socket, and never sends it twice. A broken connection or a leader
	// change can lose or reorder records. Flush and Close return the rejections that have arrived.
	AcksNone
)

var acksCodes = [...]int16{AcksAll: -1, AcksLeader: 1, AcksNone: 0}

// onRejected receives the error of a batch that has already been reported as sent.
func (p *Producer) onRejected(err error) {
	if retriable(err) {
		p.client.metadata.invalidate()
	}
	p.client.log.warn("records sent with AcksNone were rejected", "error", err)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.report(fmt.Errorf("records sent with AcksNone were rejected: %w", err))
}

// sendsAcksNone reports whether closing a connection can discard records that count as produced.
func (p *pool) sendsAcksNone() bool { return p.onRejected != nil }

// mustKeep reports whether c may hold AcksNone records that its broker would still accept. REQUIRES: p.mu.
func (p *Producer) mustKeep(c *conn) bool {
	if !p.conns.sendsAcksNone() || c.failed() {
		return false
	}
	for _, t := range p.topics {
		if slices.ContainsFunc(t.partitions, func(part *partition) bool { return part.conn == c && part.leader == c.address }) {
			return true
		}
	}
	return false
}

// unansweredRequest is a Produce with acks 0.
type unansweredRequest struct {
	batch      *batch // nil once it is detached
	start, end int    // of its frame in the output buffer
}

// enqueueUnanswered is enqueue for a request that completes when it is written.
func (c *conn) enqueueUnanswered(b *batch) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed() {
		return context.Cause(c.ctx)
	}
	c.pool.counters.produceRequests.Add(1)
	c.lastID++
	start := len(c.out)
	c.out = c.codec.AppendFrame(c.out, wire.Header{Kind: wire.KindProduce, ID: c.lastID}, &b.request)
	c.unanswered = append(c.unanswered, unansweredRequest{b, start, len(c.out)})
	return nil
}

// complete ends the requests of an output buffer. One that was not written in full may be sent again.
func (c *conn) complete(requests []unansweredRequest, written int) {
	for _, request := range requests {
		switch {
		case request.batch == nil:
		case request.end > written:
			request.batch.respond(nil, context.Cause(c.ctx))
		default:
			request.batch.respond(nil, nil)
		}
	}
	clear(requests)
}

var errLeaderChanged = fmt.Errorf("%w: the leader has changed", ErrUnavailable)

// leaveConn ends the partition's wait for a connection that stays open. The broker may have received the batches that
// are being written, so those count as sent. The others go to the new leader. REQUIRES: Producer.mu.
func (p *partition) leaveConn() {
	writing, unsent := p.conn.detach(p)
	for _, b := range writing {
		b.endAttempt(nil, nil)
	}
	for _, b := range unsent {
		b.endAttempt(nil, errLeaderChanged)
	}
}

// detach hands a partition's batches over to the caller, and removes the unsent ones from the output buffer.
func (c *conn) detach(p *partition) (writing, unsent []*batch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, request := range c.writing {
		if request.batch != nil && request.batch.partition == p {
			writing, c.writing[i].batch = append(writing, request.batch), nil
		}
	}
	kept, removed := c.unanswered[:0], 0
	for _, request := range c.unanswered {
		if request.start, request.end = request.start-removed, request.end-removed; request.batch.partition != p {
			kept = append(kept, request)
			continue
		}
		c.out, unsent = slices.Delete(c.out, request.start, request.end), append(unsent, request.batch)
		removed += request.end - request.start
	}
	clear(c.unanswered[len(kept):])
	c.unanswered = kept
	return writing, unsent
}

// awaitRead waits until the brokers have read all that was sent, because closing a socket can discard it. A connection
// that fails while it waits for another one counts too.
func (p *pool) awaitRead(ctx context.Context) (err error) {
	p.mu.Lock()
	conns := slices.DeleteFunc(slices.Collect(maps.Values(p.conns)), (*conn).failed)
	p.mu.Unlock()
	for _, c := range conns {
		err = cmp.Or(err, c.call(ctx, wire.KindPing, &wire.Empty{}, &wire.Empty{}))
	}
	return err
}
