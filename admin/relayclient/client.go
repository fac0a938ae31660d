// Package relayclient makes a Kafka client that opens no socket: a function carries each request to a broker by its id.
// The console runs the code of the command-line tools on it.
//
// This package is implementation, and can change in any release.
package relayclient

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/frontend/security"
)

// Timeout bounds a request with its retries, in addition to the time that the request itself allows.
const Timeout = 45 * time.Second

// Relay returns a broker's response frame. In its metadata, the host of each broker must be the broker's id.
type Relay func(ctx context.Context, node int32, frame []byte) ([]byte, error)

// New returns a client that bootstraps from the broker seed and works until ctx ends. The caller closes it.
func New(ctx context.Context, seed int32, relay Relay) (*kgo.Client, error) {
	dial := func(_ context.Context, _, address string) (net.Conn, error) {
		host, _, _ := net.SplitHostPort(address)
		node, err := strconv.ParseInt(host, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("address %q names no broker id", address)
		}
		near, far := net.Pipe()
		c := &conn{Conn: near}
		c.ctx, c.cancel = context.WithCancelCause(ctx)
		go func() {
			c.cancel(&net.OpError{Op: "relay", Net: "to broker " + host, Err: retryable{forward(c.ctx, far, int32(node), relay)}})
			far.Close()
		}()
		return c, nil
	}
	return kgo.NewClient(kgo.WithContext(ctx), kgo.SeedBrokers(fmt.Sprint(seed)), kgo.Dialer(dial), kgo.ClientID(security.ConsoleClientID),
		kgo.RequestTimeoutOverhead(Timeout), kgo.RetryTimeout(Timeout), kgo.MetadataMinAge(250*time.Millisecond), kgo.DisableClientMetrics())
}

// forward relays requests, one at a time, until the first error.
func forward(ctx context.Context, pipe net.Conn, node int32, relay Relay) error {
	for {
		var prefix [4]byte
		if _, err := io.ReadFull(pipe, prefix[:]); err != nil {
			return err
		}
		frame := append(prefix[:], make([]byte, binary.BigEndian.Uint32(prefix[:]))...)
		if _, err := io.ReadFull(pipe, frame[len(prefix):]); err != nil {
			return err
		}
		response, err := relay(ctx, node, frame)
		if err == nil {
			_, err = pipe.Write(response)
		}
		if err != nil {
			return err
		}
	}
}

// retryable makes the client treat a failed relay like a broken socket, after which it may try another broker.
type retryable struct{ error }

func (r retryable) Unwrap() error { return &os.SyscallError{Syscall: "relay", Err: r.error} }

// conn is the client's end of a pipe. It reports why the other end was closed.
type conn struct {
	net.Conn
	ctx    context.Context
	cancel context.CancelCauseFunc
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return n, c.explain(err)
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	return n, c.explain(err)
}

func (c *conn) explain(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe) {
		return context.Cause(c.ctx)
	}
	return err
}

func (c *conn) Close() error {
	c.cancel(net.ErrClosed)
	return c.Conn.Close()
}
