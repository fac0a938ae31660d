package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
)

const (
	// idleMax bounds the idle connections kept for each node.
	idleMax = 16
	// callTimeout bounds a call on both sides.
	callTimeout = 30 * time.Second
)

// A request is a frame with the method, a zero byte and the body. A response has the error text, if any, in
// place of the method.
func writeLabeled(conn net.Conn, label string, body []byte) error {
	return WriteFrame(conn, append([]byte(strings.ReplaceAll(label, "\x00", "")), 0), body)
}

func readLabeled(conn net.Conn) (string, []byte, error) {
	frame, err := ReadFrame(conn, FrameBytesMax)
	label, body, found := bytes.Cut(frame, []byte{0})
	if err == nil && !found {
		err = fmt.Errorf("%w: not a call", ErrMalformed)
	}
	return string(label), body, err
}

// CallHandler responds to one call. Its error reaches the caller as a Rejection.
type CallHandler func(ctx context.Context, from int32, method string, request []byte) ([]byte, error)

// Serve is the Handler of a channel that a Caller dials.
func (handle CallHandler) Serve(ctx context.Context, from Identity, conn net.Conn) error {
	for {
		method, request, err := readLabeled(conn)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		response, err := handle(ctx, from.NodeID, method, request)
		cancel()
		rejection := ""
		if err != nil {
			rejection = err.Error()
		}
		if err := writeLabeled(conn, rejection, response); err != nil {
			return err
		}
	}
}

// Caller makes calls over pooled connections. A connection carries one call at a time, so a slow call delays no other.
type Caller struct {
	dial func(ctx context.Context, node int32) (net.Conn, error)

	mu   sync.Mutex
	idle map[int32][]net.Conn // nil after Close
}

// NewCaller returns a Caller that connects with dial.
func NewCaller(dial func(ctx context.Context, node int32) (net.Conn, error)) *Caller {
	return &Caller{dial: dial, idle: make(map[int32][]net.Conn)}
}

// Call sends a request once and waits for its response. After any error but a Rejection the outcome is unknown.
func (c *Caller) Call(ctx context.Context, node int32, method string, request []byte) (response []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn := c.take(node)
	if conn == nil {
		if conn, err = c.dial(ctx, node); err != nil {
			return nil, err
		}
	}
	keep := CloseWith(ctx, conn)
	var rejection string
	if err = writeLabeled(conn, method, request); err == nil {
		rejection, response, err = readLabeled(conn)
	}
	if !keep() {
		err = ctx.Err()
	}
	if err != nil {
		_ = conn.Close()
		if !errors.Is(err, context.Canceled) { // a caller that gives up says nothing about the node
			c.Forget(node)
		}
		return nil, fmt.Errorf("calling node %d: %w", node, err)
	}
	if c.put(node, conn); rejection != "" {
		return nil, Rejection(rejection)
	}
	return response, nil
}

func (c *Caller) take(node int32) (conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if idle := c.idle[node]; len(idle) > 0 {
		conn, c.idle[node] = idle[len(idle)-1], idle[:len(idle)-1]
	}
	return conn
}

func (c *Caller) put(node int32, conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idle == nil || len(c.idle[node]) == idleMax {
		_ = conn.Close()
		return
	}
	c.idle[node] = append(c.idle[node], conn)
}

// Forget closes the idle connections to a node that may have restarted.
func (c *Caller) Forget(node int32) {
	for conn := c.take(node); conn != nil; conn = c.take(node) {
		_ = conn.Close()
	}
}

// Close closes all idle connections, and the others as their calls end.
func (c *Caller) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, idle := range c.idle {
		for _, conn := range idle {
			_ = conn.Close()
		}
	}
	c.idle = nil
}
