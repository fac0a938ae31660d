package loop_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/internal/auth/devcert"
	"ringlog/net/stream"
)

// carrier is a listener on one engine, or on goroutines alone, with or without TLS.
type carrier struct {
	t       *testing.T
	engine  engine // nil for goroutines
	tls     *tls.Config
	pool    *buffer.Pool
	metrics stream.Metrics
	address net.Addr
	closed  chan error
}

func onEachCarrier(t *testing.T, test func(*testing.T, *carrier)) {
	certificate, err := devcert.Issue(filepath.Join(t.TempDir(), "pem"), "test", time.Now().Add(time.Hour), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"gnet", "hosted", "goroutines"} {
		for _, config := range []*tls.Config{nil, {Certificates: []tls.Certificate{*certificate}, InsecureSkipVerify: true}} {
			t.Run(fmt.Sprintf("%s,tls=%t", name, config != nil), func(t *testing.T) {
				test(t, &carrier{t: t, engine: engines[name], tls: config, pool: buffer.NewPool(t.Name(), 4<<20), closed: make(chan error, 64)})
			})
		}
	}
}

func (c *carrier) listen(protocol frontend.Protocol, options stream.Options) {
	options.Protocol, options.TLS, options.Pool, options.Metrics = protocol, c.tls, c.pool, &c.metrics
	options.FrameTimeout, options.WriteTimeout = time.Hour, time.Hour
	options.Events.Closed = func(_ net.Addr, reason error) { c.closed <- reason }
	if options.Logger == nil {
		options.Logger = slog.New(slog.DiscardHandler)
	}
	if c.engine != nil {
		c.address = c.engine.listen(c.t, protocol, options).Addr()
		return
	}
	l, err := stream.Listen(context.Background(), "127.0.0.1:0", options)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = l.Close() })
	c.address = l.Addr()
}

type halfCloser interface {
	net.Conn
	CloseWrite() error
}

// dial returns a client and the socket under it.
func (c *carrier) dial() (halfCloser, *net.TCPConn) {
	socket := frontendtest.DialLines(c.t, c.address)
	if c.tls == nil {
		return socket, socket
	}
	return tls.Client(socket, c.tls), socket
}
