package client

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	wire "ringlog/internal/nativewire"
)

var errNoAddress error = &connError{fmt.Errorf("%w: there is no leader, or it has no native listener", ErrUnavailable)}

// pool keeps its connections by address and closes them all when its context ends.
type pool struct {
	ctx      context.Context
	config   *Config
	log      *logger
	counters *counters
	roster   *atomic.Pointer[roster]
	gates    *dialGates
	link     *link
	// carriesRecords is false for the Client's own pool.
	carriesRecords bool
	// separatesCalls gives calls their own connections; see connKey.
	separatesCalls bool
	// onPush takes ownership of a pushed frame. It is called with nil when a connection fails.
	onPush func(*frame)
	// onRejected, if set, receives the errors of Produce requests with acks 0.
	onRejected func(error)
	running    sync.WaitGroup

	mu    sync.Mutex
	conns map[connKey]*conn
}

// connKey identifies a connection of a pool. A producer or a consumer makes its calls, such as heartbeats and
// commits, on separate connections, because on a narrow link they would wait for minutes behind the records.
type connKey struct {
	address  string
	forCalls bool
}

func newPool(ctx context.Context, c *Client, onPush func(*frame)) *pool {
	return &pool{
		ctx: ctx, config: &c.config, log: &c.log, counters: &c.counters, roster: &c.metadata.roster, gates: &c.metadata.gates,
		link: &c.link, carriesRecords: c.conns != nil, separatesCalls: c.conns != nil, onPush: onPush, conns: map[connKey]*conn{},
	}
}

// get returns the connection to address without waiting for it to be established. While the address is
// unreachable and no attempt is due, that is a connection that has already failed.
func (p *pool) get(address string) (*conn, error) { return p.connect(connKey{address: address}) }

// getForCalls is get for the connection that call uses.
func (p *pool) getForCalls(address string) (*conn, error) {
	return p.connect(connKey{address, p.separatesCalls})
}

func (p *pool) connect(key connKey) (*conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return nil, ErrClosed
	}
	if key.address == "" {
		return nil, errNoAddress
	}
	if c := p.conns[key]; c != nil && !c.failed() {
		return c, nil
	}
	c := newConn(p, key)
	delay, err := p.gates.admit(key.address, time.Now())
	if err != nil {
		c.cancel(err)
		return c, nil
	}
	p.conns[key] = c
	p.running.Go(func() { c.run(delay) })
	return c, nil
}

// wait returns when all connections have ended. REQUIRES: the context has ended.
func (p *pool) wait() {
	p.mu.Lock()
	clear(p.conns)
	p.mu.Unlock()
	p.running.Wait()
}

// call sends one request and waits for its response.
func (p *pool) call(ctx context.Context, address string, kind wire.Kind, request, response wire.Message) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	c, err := p.getForCalls(address)
	if err != nil {
		return err
	}
	return c.call(ctx, kind, request, response)
}

// call sends one request on this connection and waits for its response.
func (c *conn) call(ctx context.Context, kind wire.Kind, request, response wire.Message) error {
	var body []byte
	done := make(chan error, 1)
	if _, err := c.enqueue(kind, request, func(b []byte, err error) {
		body = append(body, b...)
		done <- err
	}); err != nil {
		return err
	}
	c.flush()
	select {
	case err := <-done:
		if err != nil {
			return err
		}
		return new(wire.Codec).Decode(body, response)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
