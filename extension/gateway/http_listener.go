package gateway

import (
	"cmp"
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker/admission"
	"ringlog/extension"
	"ringlog/frontend"
	"ringlog/frontend/security"
	"ringlog/internal/base/tlsclose"
	"ringlog/net/stream"
)

const (
	headerBytesMax = 32 << 10
	// silentMin is how long a connection has for its first request before a new one may take its place.
	silentMin = time.Second
)

// httpListener runs net/http with the connection limits, timeouts and metrics of stream.Options.
type httpListener struct {
	port
	net.Listener
	options stream.Options
	handle  func(http.ResponseWriter, *http.Request, extension.Session)
	server  http.Server
	served  chan struct{}
	// closing is canceled with the socket.
	closing context.Context
	cancel  context.CancelFunc

	mu                            sync.Mutex
	connectionsMax, perAddressMax int
	open                          int
	byAddress                     map[netip.Addr]int
	silent                        list.List // of *httpConn without a request or a required login, oldest first
}

type connKey struct{}

func (p port) listenHTTP(ctx context.Context, addr string, handle func(http.ResponseWriter, *http.Request, extension.Session), options stream.Options) (Listener, error) {
	options.EnsureDefaults()
	socket, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}
	l := &httpListener{port: p, Listener: socket, options: options, handle: handle, served: make(chan struct{}), byAddress: map[netip.Addr]int{}}
	l.closing, l.cancel = context.WithCancel(context.Background())
	l.SetLimits(options.ConnectionsMax, options.ConnectionsPerAddressMax)
	l.server = http.Server{
		Handler: l, ReadTimeout: options.FrameTimeout, IdleTimeout: options.IdleTimeout, MaxHeaderBytes: headerBytesMax,
		ErrorLog: slog.NewLogLogger(options.Logger.Handler(), slog.LevelDebug), // clients can provoke every line
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, plainConn(c))
		},
		ConnState: func(c net.Conn, state http.ConnState) {
			plainConn(c).idle.Store(state == http.StateIdle)
			l.auditHandshake(c, state)
		},
	}
	go func() {
		defer close(l.served)
		_ = l.server.Serve(l) // ends with Shutdown
	}()
	return l, nil
}

func plainConn(c net.Conn) *httpConn {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return c.(*httpConn)
}

func (l *httpListener) auditHandshake(c net.Conn, state http.ConnState) {
	if secure, ok := c.(*tls.Conn); ok && state == http.StateClosed && plainConn(c).received.Load() && !secure.ConnectionState().HandshakeComplete {
		l.guard.AuditHTTPHandshake(c.RemoteAddr().String(), frontend.ErrHandshake)
	}
}

func (l *httpListener) Metrics() *stream.Metrics { return l.options.Metrics }

func (l *httpListener) SetLimits(connectionsMax, perAddressMax int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.connectionsMax, l.perAddressMax = connectionsMax, perAddressMax
}

func (l *httpListener) Disconnect() { _ = l.server.Close() } // fails only if the socket is closed already

func (l *httpListener) Shutdown(ctx context.Context) error {
	err := l.server.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, l.server.Close())
	}
	<-l.served
	return err
}

func (l *httpListener) Close() error {
	l.cancel()
	return l.Listener.Close()
}

// Accept closes the connections that exceed a limit, and holds one for which the broker has no room.
func (l *httpListener) Accept() (net.Conn, error) {
	for {
		socket, err := l.Listener.Accept()
		if err != nil {
			if !errors.Is(err, net.ErrClosed) {
				l.options.Metrics.AcceptErrors.Add(1)
			}
			return nil, err
		}
		c := &httpConn{Conn: socket, listener: l, address: socket.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()}
		if victim := l.victim(c.address); victim != nil {
			_ = victim.evict()
		}
		if !l.exceedsLimit(c.address) && !l.options.AwaitRoom(l.closing.Done(), l.evictSilent) {
			_ = socket.Close()
			return nil, net.ErrClosed
		}
		if err := l.register(c); err != nil {
			l.g.log.Warn("connection refused", "remote", socket.RemoteAddr(), "reason", err)
			_ = socket.Close()
			continue
		}
		c.throttle = l.guard.ChargeHTTPConnection(socket.RemoteAddr().String())
		if l.options.TLS != nil {
			c.secured = tls.Server(c, l.options.TLS)
			return c.secured, nil
		}
		return c, nil
	}
}

// addressLimit requires l.mu.
func (l *httpListener) addressLimit(address netip.Addr) int {
	if limit, found := l.options.AddressLimit(address); found {
		return limit
	}
	return l.perAddressMax
}

// victim returns the silent connection that a new one from address replaces on a full listener, or nil.
func (l *httpListener) victim(address netip.Addr) *httpConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open < l.connectionsMax || l.byAddress[address] >= l.addressLimit(address) {
		return nil
	}
	return l.oldestSilent()
}

// oldestSilent returns a connection that may be evicted, or nil. It requires l.mu.
func (l *httpListener) oldestSilent() *httpConn {
	if first := l.silent.Front(); first != nil && time.Since(first.Value.(*httpConn).accepted) >= silentMin {
		return first.Value.(*httpConn)
	}
	return nil
}

func (l *httpListener) evictSilent() bool {
	l.mu.Lock()
	c := l.oldestSilent()
	l.mu.Unlock()
	return c != nil && c.evict() == nil
}

func (l *httpListener) exceedsLimit(address netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open >= l.connectionsMax || l.byAddress[address] >= l.addressLimit(address)
}

func (l *httpListener) setSilent(c *httpConn, silent bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.silent != nil {
		l.silent.Remove(c.silent)
	}
	if c.silent = nil; silent && !c.forgotten {
		c.silent = l.silent.PushBack(c)
	}
}

func (l *httpListener) register(c *httpConn) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	metrics := l.options.Metrics
	switch {
	case l.open >= l.connectionsMax:
		metrics.ConnectionsRefused.Add(1)
		return stream.ErrConnectionsMax
	case l.byAddress[c.address] >= l.addressLimit(c.address):
		metrics.ConnectionsRefusedByAddress.Add(1)
		return stream.ErrConnectionsPerAddressMax
	}
	l.open++
	c.accepted, c.silent = time.Now(), l.silent.PushBack(c)
	l.byAddress[c.address]++
	metrics.ConnectionsAccepted.Add(1)
	metrics.ConnectionsOpen.Add(1)
	return nil
}

func (l *httpListener) forget(c *httpConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open--
	if c.forgotten = true; c.silent != nil {
		l.silent.Remove(c.silent)
	}
	if l.byAddress[c.address]--; l.byAddress[c.address] == 0 {
		delete(l.byAddress, c.address)
	}
	l.options.Metrics.ConnectionsOpen.Add(-1)
}

// httpConn is an accepted socket. It serves one request at a time.
type httpConn struct {
	net.Conn
	listener *httpListener
	address  netip.Addr
	throttle time.Duration // positive if the connection exceeded the connection rate
	received atomic.Bool
	idle     atomic.Bool // between requests
	secured  *tls.Conn   // nil without TLS; owned by the goroutine that accepts
	notifier tlsclose.Notifier
	closed   sync.Once
	login    cachedLogin
	holding  atomic.Pointer[admission.Holding] // of the current request
	// revocation follows the user of the latest request.
	revocation security.RevocationWatch

	// Guarded by the listener's lock.
	accepted  time.Time
	silent    *list.Element
	forgotten bool
}

// progress keeps a client that is sending or reading from being evicted for its request memory.
func (c *httpConn) progress() {
	if h := c.holding.Load(); h != nil {
		c.listener.g.Memory.Progress(h)
	}
}

func (c *httpConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.received.Store(true)
		c.progress()
		c.listener.options.Metrics.BytesIn.Add(int64(n))
	}
	return n, err
}

// Write has a deadline of its own, so that a response may stream for as long as the client reads it.
func (c *httpConn) Write(p []byte) (int, error) {
	options := &c.listener.options
	deadlineErr := c.SetWriteDeadline(time.Now().Add(options.WriteTimeout))
	if c.idle.Load() && c.listener.closing.Err() != nil { // Shutdown is closing it
		c.notifier.StopWaiting()
	}
	n, err := c.notifier.Write(c.Conn, p)
	c.progress()
	options.Metrics.Writes.Add(1)
	options.Metrics.BytesOut.Add(int64(n))
	options.Metrics.BytesCopied.Add(int64(n))
	return n, cmp.Or(err, deadlineErr)
}

// CloseWrite lets net/http deliver the response to a request that it has not read to the end.
func (c *httpConn) CloseWrite() error { return c.Conn.(*net.TCPConn).CloseWrite() }

func (c *httpConn) evict() error {
	c.notifier.Notify(c.secured)
	return c.Close()
}

func (c *httpConn) Close() error {
	c.closed.Do(func() { c.listener.forget(c) })
	c.revocation.Stop()
	return c.Conn.Close()
}
