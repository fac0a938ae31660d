package client

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	wire "ringlog/internal/nativewire"
)

var errNoAddress = fmt.Errorf("%w: there is no leader, or it has no native listener", ErrUnavailable)

// pool keeps one connection per address and closes them all when its context ends.
type pool struct {
	ctx      context.Context
	config   *Config
	log      *logger
	counters *counters
	roster   *atomic.Pointer[roster]
	// onPush takes ownership of a pushed frame. It is called with nil when a connection fails.
	onPush func(*frame)
	// onRejected, if set, receives the errors of Produce requests with acks 0.
	onRejected func(error)
	running    sync.WaitGroup

	mu    sync.Mutex
	conns map[string]*conn
}

func newPool(ctx context.Context, c *Client, onPush func(*frame)) *pool {
	return &pool{ctx: ctx, config: &c.config, log: &c.log, counters: &c.counters, roster: &c.metadata.roster, onPush: onPush, conns: map[string]*conn{}}
}

// get returns the connection to address without waiting for it to be established.
func (p *pool) get(address string) (*conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return nil, ErrClosed
	}
	if address == "" {
		return nil, errNoAddress
	}
	c := p.conns[address]
	if c == nil || c.failed() {
		c = newConn(p, address)
		p.conns[address] = c
		p.running.Go(c.run)
	}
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
	c, err := p.get(address)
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
