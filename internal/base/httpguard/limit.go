package httpguard

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"ringlog/internal/base/tlsclose"
)

const (
	// grace is how long a client may make the server wait before its connection can be evicted. It keeps a burst of
	// new connections from evicting each other.
	grace = 500 * time.Millisecond
	// penalty is how long an address gets no grace after one of its connections has used it up.
	penalty = 2 * time.Second
	// retryInterval is how often a new connection looks for a slot while none can be freed.
	retryInterval = 2 * time.Millisecond
)

// Limit returns a listener for server that keeps at most limit connections open. At the limit, a new connection evicts
// one that is idle or waiting for its client, from the address that has the most. A connection whose request is being
// handled is never evicted: while all are, the new one waits.
//
// Limit sets server.ConnState and server.ConnContext and wraps server.Handler. The result may be wrapped by tls.NewListener.
func Limit(server *http.Server, inner *net.TCPListener, limit int) net.Listener {
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if secured, ok := c.(*tls.Conn); ok {
			unwrap(c).secured = secured
		}
		return context.WithValue(ctx, connKey{}, unwrap(c))
	}
	server.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateIdle {
			unwrap(c).enter(idle)
		}
	}
	next := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c := r.Context().Value(connKey{}).(*conn); r.ContentLength == 0 {
			c.enter(working)
		} else {
			c.enter(waiting)
			r = r.WithContext(r.Context()) // net/http inspects the original's body
			r.Body = &body{r.Body, c}
		}
		next.ServeHTTP(w, r)
	})
	return &listener{TCPListener: inner, limit: limit, closed: make(chan struct{}), conns: map[*conn]struct{}{}, clients: map[netip.Addr]*client{}}
}

type connKey struct{}

func unwrap(c net.Conn) *conn {
	if encrypted, ok := c.(*tls.Conn); ok {
		c = encrypted.NetConn()
	}
	return c.(*conn)
}

type listener struct {
	*net.TCPListener
	limit  int
	closed chan struct{}
	close  sync.Once

	mu      sync.Mutex // also guards the state of conns and clients
	conns   map[*conn]struct{}
	clients map[netip.Addr]*client
}

// client is an address with open connections.
type client struct {
	address      netip.Addr
	conns        int
	noGraceUntil time.Time
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	socket, err := l.AcceptTCP()
	if err != nil {
		return nil, err
	}
	c := &conn{TCPConn: socket, listener: l}
	for !l.admit(c) {
		select {
		case <-time.After(retryInterval):
		case <-l.closed:
			_ = socket.Close()
			return nil, net.ErrClosed
		}
	}
	return c, nil
}

// admit gives c a slot, evicting another connection if necessary.
func (l *listener) admit(c *conn) bool {
	var victim *conn
	defer func() { // without the lock, which writes take
		if victim != nil {
			victim.notifier.Notify(victim.secured)
			_ = victim.TCPConn.Close()
		}
	}()
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if len(l.conns) >= l.limit {
		if victim = l.victim(now); victim == nil {
			return false
		}
		if victim.state == waiting && now.Sub(victim.since) >= grace {
			victim.client.noGraceUntil = now.Add(penalty)
		}
		l.remove(victim)
	}
	remote, _ := c.RemoteAddr().(*net.TCPAddr)
	address := remote.AddrPort().Addr().Unmap()
	if l.clients[address] == nil {
		l.clients[address] = &client{address: address}
	}
	c.client, c.state, c.since = l.clients[address], waiting, now
	c.client.conns++
	l.conns[c] = struct{}{}
	return true
}

func (l *listener) victim(now time.Time) (victim *conn) {
	for c := range l.conns {
		if c.state == working || c.state == waiting && now.Sub(c.since) < grace && now.After(c.client.noGraceUntil) {
			continue
		}
		if victim == nil || c.client.conns > victim.client.conns || c.client.conns == victim.client.conns && c.since.Before(victim.since) {
			victim = c
		}
	}
	return victim
}

func (l *listener) remove(c *conn) {
	if _, open := l.conns[c]; !open {
		return
	}
	delete(l.conns, c)
	if c.client.conns--; c.client.conns == 0 {
		delete(l.clients, c.client.address)
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.close.Do(func() { close(l.closed) })
	return l.TCPListener.Close()
}

type connState int

const (
	waiting connState = iota // for the client to send a request or to read a response
	working
	idle // between requests
)

// conn embeds the concrete type because net/http needs CloseWrite: without it, a reset can overtake the response to a
// request that was not read to its end.
type conn struct {
	*net.TCPConn
	listener *listener
	client   *client
	state    connState
	since    time.Time
	secured  *tls.Conn // nil without TLS; owned by the goroutine that accepts
	notifier tlsclose.Notifier
}

func (c *conn) enter(state connState) (previous connState) {
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	if previous = c.state; previous != state {
		c.state, c.since = state, time.Now()
	}
	return previous
}

// Write implements net.Conn.
func (c *conn) Write(data []byte) (int, error) {
	previous := c.enter(waiting)
	defer c.enter(previous)
	select {
	case <-c.listener.closed:
		if previous == idle { // Shutdown is closing it
			c.notifier.StopWaiting()
		}
	default:
	}
	return c.notifier.Write(c.TCPConn, data)
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.listener.mu.Lock()
	c.listener.remove(c)
	c.listener.mu.Unlock()
	return c.TCPConn.Close()
}

// body marks its connection as working once it has been read.
type body struct {
	io.ReadCloser
	conn *conn
}

func (b *body) Read(into []byte) (int, error) {
	n, err := b.ReadCloser.Read(into)
	if err == io.EOF {
		b.conn.enter(working)
	}
	return n, err
}
