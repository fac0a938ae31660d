package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
)

const (
	readBufferBytes = 32 << 10
	// inlineBytesMax is how much may be unanswered for a caller to write to the socket itself. Any socket
	// buffer holds that much, so the write does not block.
	inlineBytesMax = 8 << 10
)

// responder receives a response on the connection's reader. body is valid only during the call.
type responder func(body []byte, err error)

type pendingRequest struct {
	respond responder
	bytes   int
}

// conn is one connection. Requests can be queued while it is still being established.
type conn struct {
	pool     *pool
	address  string
	ctx      context.Context
	cancel   context.CancelCauseFunc
	socket   net.Conn
	writable signal
	changed  signal // the broker has announced new metadata
	// carriesRecords is false for a connection that has only calls.
	carriesRecords bool

	established atomic.Bool               // the handshake has completed
	reports     atomic.Bool               // the broker sends progress reports
	heard       atomic.Bool               // bytes have moved since the monitor's last check
	reads       atomic.Uint64             // that returned bytes
	pingQueued  atomic.Bool               // out has a Ping
	uploaded    atomic.Pointer[time.Time] // when a slow upload last moved
	mutedUntil  atomic.Pointer[time.Time] // by a quota

	mu           sync.Mutex
	codec        wire.Codec
	out, spare   []byte
	idle         bool // established, and no goroutine is writing
	lastID       uint32
	pending      map[uint32]pendingRequest
	pendingBytes int
	// unanswered are the requests in out that get no response.
	unanswered, spareUnanswered []unansweredRequest
	writing                     []unansweredRequest // those of the write in progress
	lending
}

func newConn(p *pool, key connKey) *conn {
	c := &conn{
		pool: p, address: key.address, carriesRecords: p.carriesRecords && !key.forCalls,
		writable: newSignal(), changed: newSignal(), pending: map[uint32]pendingRequest{},
	}
	c.ctx, c.cancel = context.WithCancelCause(p.ctx)
	c.requestReports()
	return c
}

func (c *conn) failed() bool { return c.ctx.Err() != nil }

// fail closes the connection. Its pending requests get a retriable error.
func (c *conn) fail(cause error) {
	c.cancel(&connError{fmt.Errorf("%w: %s: %w", ErrUnavailable, c.address, cause)})
}

// enqueue adds a request to the output buffer. Unless it fails, respond is called exactly once.
func (c *conn) enqueue(kind wire.Kind, request wire.Message, respond responder) (id uint32, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.enqueueLocked(kind, request, 0, respond)
}

// enqueueLocked is enqueue for a request whose last lentBytes are not part of request, and follow as a loan.
func (c *conn) enqueueLocked(kind wire.Kind, request wire.Message, lentBytes int, respond responder) (id uint32, err error) {
	if c.failed() {
		return 0, context.Cause(c.ctx)
	}
	c.lastID++
	header := wire.Header{Kind: kind, ID: c.lastID}
	out := c.codec.AppendFrame(c.out, header, request)
	if err := c.codec.Err(); err != nil {
		return 0, err
	}
	bytes := len(out) - len(c.out) + lentBytes
	header.Length = bytes
	header.Put(out[len(c.out):])
	if kind != wire.KindProduce && bytes > wire.ControlBytesMax {
		return 0, fmt.Errorf("%w: %d bytes, limit %d", ErrTooLarge, bytes, wire.ControlBytesMax)
	}
	c.out, c.pending[c.lastID] = out, pendingRequest{respond, bytes}
	c.pendingBytes += bytes
	if kind == wire.KindProduce {
		c.pool.counters.produceRequests.Add(1)
	}
	return c.lastID, nil
}

// grant sends credit to a subscription.
func (c *conn) grant(id uint32, bytes int) {
	c.mu.Lock()
	c.out = c.codec.AppendFrame(c.out, wire.Header{Kind: wire.KindCredit, ID: id}, &wire.Credit{Bytes: int32(bytes)})
	c.mu.Unlock()
	c.flush()
}

// flush sends the output buffer without blocking: directly if little is outstanding, else by the writer.
func (c *conn) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pendingBytes <= inlineBytesMax && len(c.unanswered) == 0 {
		c.writeLocked()
	} else {
		c.writable.notify()
	}
}

// writeLocked releases the lock during the write.
func (c *conn) writeLocked() {
	if !c.idle || len(c.out) == 0 {
		return
	}
	out, unanswered := c.out, c.unanswered
	c.out, c.unanswered, c.idle = c.spare[:0], c.spareUnanswered[:0], false
	c.writing = unanswered
	c.loans, c.writingLoans = c.writingLoans[:0], c.loans
	c.pingQueued.Store(false)
	c.mu.Unlock()
	written, err := c.writeWithLoans(out)
	if err != nil {
		c.fail(err)
	}
	if len(unanswered) > 0 {
		c.mu.Lock()
		c.writing = nil
		c.mu.Unlock()
		c.complete(unanswered, written)
	}
	c.mu.Lock()
	if c.spare, c.spareUnanswered, c.idle = out, unanswered, true; len(c.out) > 0 {
		c.writable.notify()
	}
}

// run serves the connection after a delay, and then fails its requests.
func (c *conn) run(delay time.Duration) {
	if c.awaitTurn(delay) {
		began := time.Now()
		c.pool.running.Go(c.monitor)
		c.fail(c.serve())
		c.noteFailure(began)
	}
	c.mu.Lock()
	pending, unanswered := c.pending, c.unanswered
	c.pending, c.unanswered, c.out, c.loans = nil, nil, nil, nil
	c.mu.Unlock()
	c.complete(unanswered, 0)
	for _, request := range pending {
		request.respond(nil, context.Cause(c.ctx))
	}
	c.pool.onPush(nil)
}

// awaitTurn reports whether the connection may be dialed after a delay. Meanwhile, another may have found the address
// unreachable.
func (c *conn) awaitTurn(delay time.Duration) bool {
	if delay > 0 && pacing.Sleep(c.ctx, delay+rand.N(retryBackoff)) == nil {
		if _, err := c.pool.gates.admit(c.address, time.Now()); err != nil {
			c.cancel(err)
		}
	}
	return !c.failed()
}

// noteFailure counts the end of a connection, and delays the next one if this one did not last.
func (c *conn) noteFailure(began time.Time) {
	if c.pool.ctx.Err() != nil {
		return
	}
	c.pool.counters.connectionFailures.Add(1)
	switch now, cause := time.Now(), context.Cause(c.ctx); {
	case errors.Is(cause, errAbandoned):
	case !c.established.Load():
		c.pool.gates.failed(c.address, began, now, cause)
	case now.Sub(began) < stableAfter:
		c.pool.gates.failed(c.address, began, now, nil)
	}
}

// dial does not wait for a DialContext or a SASL mechanism that ignores its context.
func (c *conn) dial() (net.Conn, error) {
	var socket net.Conn
	done := make(chan error, 1)
	go func() {
		var err error
		if socket, err = c.pool.config.DialContext(context.WithValue(c.ctx, dialingConn{}, c), "tcp", c.address); err == nil {
			context.AfterFunc(c.ctx, func() { _ = socket.Close() })
		}
		done <- err
	}()
	select {
	case err := <-done:
		return socket, err
	case <-c.ctx.Done():
		return nil, context.Cause(c.ctx)
	}
}

func (c *conn) serve() (err error) {
	if c.socket, err = c.dial(); err != nil {
		return c.explainMismatch(err, false)
	}
	session, err := c.handshake(wire.KindSession, &wire.Empty{})
	if err != nil && !errors.Is(err, errSessionUnknown) {
		return fmt.Errorf("native protocol handshake: %w", err)
	}
	c.established.Store(true)
	c.pool.gates.connected(c.address)
	c.pool.running.Go(c.writeLoop)
	go c.renewSessions(session) // Close does not wait for a mechanism that ignores its context
	reader := bufio.NewReaderSize(c.socket, readBufferBytes)
	for {
		f := frames.Get().(*frame)
		if err := f.read(reader); err != nil {
			return err
		}
		if err := c.dispatch(f); err != nil {
			return err
		}
	}
}

func (c *conn) dispatch(f *frame) error {
	if f.Kind == wire.KindRecords || wire.HasDeliveries(f.Header, f.body) {
		c.pool.counters.bytesConsumed.Add(int64(len(f.body)))
	}
	if f.Kind == wire.KindRecords || f.Kind == wire.KindChanged {
		f.conn = c
		c.pool.onPush(f)
		return nil
	}
	defer f.release()
	if f.Kind == wire.KindProgress && f.ID == 0 {
		c.uploaded.Store(new(time.Now()))
		return nil
	}
	if f.Kind == wire.KindThrottled {
		return c.noteThrottled(f)
	}
	c.mu.Lock()
	request, ok := c.pending[f.ID]
	delete(c.pending, f.ID)
	c.pendingBytes -= request.bytes
	c.mu.Unlock()
	if !ok && f.Kind == wire.KindProduce && f.Code != 0 && c.pool.onRejected != nil {
		c.pool.onRejected(f.err())
		return nil
	}
	if !ok {
		return fmt.Errorf("%w: response to unknown request %d", wire.ErrMalformed, f.ID)
	}
	request.respond(f.body, f.err())
	return nil
}

func (c *conn) noteThrottled(f *frame) error {
	var throttled wire.Throttled
	err := new(wire.Codec).Decode(f.body, &throttled)
	c.mutedUntil.Store(new(time.Now().Add(time.Duration(throttled.Millis) * time.Millisecond)))
	return err
}

func (c *conn) writeLoop() {
	c.mu.Lock()
	c.idle = true
	for {
		c.writeLocked()
		c.mu.Unlock()
		select {
		case <-c.writable:
			c.mu.Lock()
		case <-c.ctx.Done():
			return
		}
	}
}
