package clientsim

// The network between programs and brokers is TCP in memory. A write goes into a send buffer, from which a goroutine
// moves it at the rate of the host's link, which all connections of the host share in turns. So a write that has
// returned says nothing about delivery, and what was sent before a close or during a silence can arrive much later.

import (
	"context"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"ringlog/internal/base/pacing"
)

const (
	receiveWindowBytes = 256 << 10
	segmentsPerSecond  = 20 // on a narrow link
)

// direction is up, towards the broker, or down.
type direction int

const (
	up direction = iota
	down
)

// route is the state of the network between one host and one broker.
type route struct {
	latency time.Duration // in each direction
	silent  [2]int        // by direction, the number of faults that hold back its bytes
	refused int           // faults that refuse connections
	dropped int           // faults that accept connections and close them, as a proxy without a backend does
}

// link is one direction of a host's access to the network.
type link struct {
	bytesPerSecond int // 0 is unlimited
	// deepQueue makes the bytes of all connections wait in one line instead of taking turns.
	deepQueue bool
	busyUntil time.Time
}

// host is a machine that runs a program. Its lock also guards its connections.
type host struct {
	sync.Mutex
	sendBufferBytes int
	links           [2]link
	routes          [nodesMax]route
	connections     map[*connection]struct{}
	changed         *sync.Cond
}

func newHost(sendBufferBytes int) *host {
	h := &host{sendBufferBytes: sendBufferBytes, connections: map[*connection]struct{}{}}
	h.changed = sync.NewCond(h)
	return h
}

func (h *host) isNarrow() bool {
	return h.links[up].bytesPerSecond > 0 || h.links[down].bytesPerSecond > 0
}

// change alters links or routes, and wakes all who wait for them.
func (h *host) change(apply func()) {
	h.Lock()
	defer h.Unlock()
	apply()
	h.changed.Broadcast()
	for c := range h.connections {
		c.changed.Broadcast()
	}
}

// reset breaks the connections to a broker.
func (h *host) reset(node int) {
	h.change(func() {
		for c := range h.connections {
			c.broken = c.broken || c.node == node
		}
	})
}

func (h *host) resetAll() {
	for node := range nodesMax {
		h.reset(node)
	}
}

// connect takes one round trip, or for as long as the route is silent. It returns the two ends.
func (h *host) connect(ctx context.Context, node int) (near, far *socket, err error) {
	defer context.AfterFunc(ctx, func() { h.change(func() {}) })()
	h.Lock()
	r := &h.routes[node]
	for r.silent != [2]int{} && ctx.Err() == nil {
		h.changed.Wait()
	}
	state := *r
	h.Unlock()
	if pacing.Sleep(ctx, 2*state.latency+100*time.Microsecond) != nil {
		return nil, nil, ctx.Err()
	}
	if state.refused > 0 {
		return nil, nil, syscall.ECONNREFUSED
	}
	h.Lock()
	defer h.Unlock()
	c := &connection{host: h, node: node, changed: sync.NewCond(h), broken: state.dropped > 0, carriers: 2}
	h.connections[c] = struct{}{}
	go c.carry(up)
	go c.carry(down)
	return &socket{connection: c, sends: up}, &socket{connection: c, sends: down}, nil
}

type segment struct {
	data    []byte // nil for the end of the stream
	arrival time.Time
}

// flow is one direction of a connection.
type flow struct {
	unsent      []byte
	unread      []segment
	unreadBytes int
	closed      bool // by its sender, who then reads nothing either
}

type connection struct {
	host     *host
	node     int
	changed  *sync.Cond
	flows    [2]flow
	broken   bool
	carriers int
}

// carry moves one direction's bytes until its end.
func (c *connection) carry(d direction) {
	h, f := c.host, &c.flows[d]
	route, link := &h.routes[c.node], &h.links[d]
	h.Lock()
	defer h.Unlock()
	for ended := false; !ended && !c.broken; {
		if route.silent[d] > 0 || len(f.unsent) == 0 && !f.closed || f.unreadBytes >= receiveWindowBytes && !c.flows[1-d].closed {
			c.changed.Wait()
			continue
		}
		size := min(len(f.unsent), receiveWindowBytes)
		sent := time.Now()
		if rate := link.bytesPerSecond; rate > 0 {
			size = min(size, rate/segmentsPerSecond)
			sent = latest(link.busyUntil, sent).Add(time.Duration(size) * time.Second / time.Duration(rate))
			link.busyUntil = sent
			if !link.deepQueue {
				h.Unlock()
				<-time.After(time.Until(sent))
				h.Lock()
			}
		}
		next := segment{arrival: sent.Add(route.latency)}
		if size > 0 {
			next.data, f.unsent = f.unsent[:size:size], f.unsent[size:]
		}
		ended = size == 0
		f.unread = append(f.unread, next)
		f.unreadBytes += size
		c.broken = c.broken || size > 0 && c.flows[1-d].closed // data for a closed socket is answered with a reset
		c.changed.Broadcast()
	}
	c.carriers--
	if c.carriers == 0 && c.broken {
		delete(h.connections, c)
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// socket is one end of a connection.
type socket struct {
	*connection
	sends                       direction
	readDeadline, writeDeadline time.Time
	onClose                     func() // optional
}

// waitUntil waits for a change of the connection, or for a time unless that is zero. REQUIRES: the host's lock.
func (s *socket) waitUntil(at time.Time) {
	if !at.IsZero() {
		defer time.AfterFunc(time.Until(at), func() { s.update(func() {}) }).Stop()
	}
	s.changed.Wait()
}

func (s *socket) update(apply func()) {
	s.host.Lock()
	defer s.host.Unlock()
	apply()
	s.changed.Broadcast()
}

func (s *socket) isBroken() bool {
	s.host.Lock()
	defer s.host.Unlock()
	return s.broken
}

// failure REQUIRES the host's lock.
func (s *socket) failure(deadline time.Time) error {
	switch {
	case s.flows[s.sends].closed:
		return net.ErrClosed
	case s.broken:
		return syscall.ECONNRESET
	case !deadline.IsZero() && !deadline.After(time.Now()):
		return os.ErrDeadlineExceeded
	}
	return nil
}

func (s *socket) Read(p []byte) (int, error) {
	s.host.Lock()
	defer s.host.Unlock()
	for f := &s.flows[1-s.sends]; ; {
		if err := s.failure(s.readDeadline); err != nil {
			return 0, err
		}
		if len(f.unread) == 0 {
			s.waitUntil(s.readDeadline)
			continue
		}
		first := &f.unread[0]
		if first.arrival.After(time.Now()) {
			s.waitUntil(first.arrival)
			continue
		}
		if first.data == nil {
			return 0, io.EOF
		}
		n := copy(p, first.data)
		first.data = first.data[n:]
		if len(first.data) == 0 {
			f.unread = f.unread[1:]
		}
		if f.unreadBytes >= receiveWindowBytes {
			s.changed.Broadcast()
		}
		f.unreadBytes -= n
		return n, nil
	}
}

func (s *socket) Write(p []byte) (written int, err error) {
	s.host.Lock()
	defer s.host.Unlock()
	for f := &s.flows[s.sends]; ; s.waitUntil(s.writeDeadline) {
		if err := s.failure(s.writeDeadline); err != nil {
			return written, err
		}
		if n := min(len(p)-written, s.host.sendBufferBytes-len(f.unsent)); n > 0 {
			f.unsent = append(f.unsent, p[written:written+n]...)
			written += n
			s.changed.Broadcast()
		}
		if written == len(p) {
			return written, nil
		}
	}
}

func (s *socket) Close() error {
	var first bool
	s.update(func() {
		first = !s.flows[s.sends].closed
		s.flows[s.sends].closed = true
	})
	if first && s.onClose != nil {
		s.onClose()
	}
	return nil
}

func (s *socket) SetDeadline(at time.Time) error {
	s.update(func() { s.readDeadline, s.writeDeadline = at, at })
	return nil
}

func (s *socket) SetReadDeadline(at time.Time) error {
	s.update(func() { s.readDeadline = at })
	return nil
}

func (s *socket) SetWriteDeadline(at time.Time) error {
	s.update(func() { s.writeDeadline = at })
	return nil
}

func (s *socket) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
func (s *socket) RemoteAddr() net.Addr { return s.LocalAddr() }
