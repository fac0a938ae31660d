package stream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"ringlog/frontend"
	"ringlog/internal/auth/tlsconn"
	"ringlog/internal/base/ratelog"
	"ringlog/internal/base/stripe"
)

// Pauses of the accept loop when the process or the system lacks something to
// accept with (descriptors, memory): doubling from the first to the last.
const (
	acceptPauseMin = 5 * time.Millisecond
	acceptPauseMax = time.Second
)

const carryingMax = 8

// Listener accepts connections of one protocol at one address.
type Listener struct {
	options     Options
	prefixBytes int
	socket      *net.TCPListener // nil after Share
	addr        net.Addr
	log         *ratelog.Logger

	// stopping is closed when no connection is accepted any more, and stopped when sweep is to end.
	stopping, stopped chan struct{}
	// carrying bounds the connections on their way to a loop, which have up to three descriptors.
	carrying chan struct{}
	// serving counts the connections, running the accept and sweep goroutines.
	serving, running sync.WaitGroup

	// pipelined counts the requests in flight of all connections, without the first pipelinedFree of each.
	pipelined *stripe.Gauge
	// directAt is the time since clockStart of each processor's last candidate for a direct write.
	directAt stripe.Of[atomic.Int64]

	// grace is the least time that a stalled connection gets. Owner: the sweep goroutine.
	grace time.Duration
	// contendedSweeps counts the sweeps in a row that found a wait for each kind of block. Owner: the sweep goroutine.
	contendedSweeps [blockKinds]int
	// crowded says that connections or descriptors are scarce. Owner: the sweep goroutine.
	crowded bool
	// acceptFailed says that the system lacked something for a new connection since the last sweep.
	acceptFailed atomic.Bool

	mu struct {
		sync.Mutex
		stopping    bool // no further connection is served
		connections map[*connection]struct{}
		byAddress   map[netip.Addr]int
		silent      silentConnections
		penalties   penalties
		// connectionsMax and perAddressMax are those of Options until SetLimits.
		connectionsMax, perAddressMax int
	}
}

// Listen starts to serve addr ("host:port"). ctx bounds only the listening
// itself (name resolution). Stop the listener with Shutdown or Close.
func Listen(ctx context.Context, addr string, options Options) (*Listener, error) {
	options.EnsureDefaults()
	if err := options.Validate(); err != nil {
		return nil, fmt.Errorf("stream: options of listener %s: %w", addr, err)
	}
	config := net.ListenConfig{KeepAliveConfig: net.KeepAliveConfig{
		Enable: true, Idle: 60 * time.Second, Interval: 15 * time.Second, Count: 4,
	}}
	// Go makes MPTCP sockets by default, which refuse zero-copy sends and cost
	// more per call; brokers gain nothing from a second path.
	config.SetMultipathTCP(false)
	socket, err := config.Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("stream: listen: %w", err)
	}
	l := newListener(socket.Addr(), options)
	l.socket = socket.(*net.TCPListener)
	l.running.Go(l.accept)
	return l, nil
}

func newListener(addr net.Addr, options Options) *Listener {
	l := &Listener{
		options:     options,
		prefixBytes: options.Protocol.PrefixBytes(),
		addr:        addr,
		log:         ratelog.New(options.Logger.With("listener", addr.String(), "protocol", options.Protocol.Name()), ratelog.Interval),
		stopping:    make(chan struct{}),
		stopped:     make(chan struct{}),
		carrying:    make(chan struct{}, carryingMax),
		pipelined:   stripe.NewGauge(pipelinedMax - 1), // leaves room for the request that asks
	}
	l.mu.connections = make(map[*connection]struct{})
	l.mu.byAddress = make(map[netip.Addr]int)
	l.mu.penalties = newPenalties()
	l.mu.connectionsMax, l.mu.perAddressMax = options.ConnectionsMax, options.ConnectionsPerAddressMax
	l.running.Go(l.sweep)
	return l
}

// Addr returns the address that the listener listens at.
func (l *Listener) Addr() net.Addr { return l.addr }

// SetLimits replaces Options.ConnectionsMax and ConnectionsPerAddressMax for connections that
// come from now on; those that are open stay. Both have to be above 0.
func (l *Listener) SetLimits(connectionsMax, perAddressMax int) {
	if connectionsMax <= 0 || perAddressMax <= 0 {
		panic("stream: a limit of connections is not above 0")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.connectionsMax, l.mu.perAddressMax = connectionsMax, perAddressMax
}

// Metrics returns the counters, also after Close.
func (l *Listener) Metrics() *Metrics { return l.options.Metrics }

// Shutdown stops accepting and reading, lets the replies that are owed be
// completed and written until ctx ends, and then closes what is left; a peer that takes nothing
// of a reply for some seconds is not waited for, and a connection that
// has got no more than greetings is reset. It returns when all goroutines have ended: nil, or the context's error when
// replies were cut off.
func (l *Listener) Shutdown(ctx context.Context) error {
	for _, c := range l.stop() {
		c.drain()
	}
	drained := make(chan struct{})
	go func() {
		l.serving.Wait()
		close(drained)
	}()
	var err error
	select {
	case <-drained:
	case <-ctx.Done():
		l.Disconnect()
		<-drained
		err = context.Cause(ctx)
	}
	l.stopSweeping()
	return err
}

// Close ends everything at once and returns when all goroutines have ended.
func (l *Listener) Close() error {
	l.Disconnect()
	l.serving.Wait()
	l.stopSweeping()
	return nil
}

// stop ends the accepting and returns the connections there are.
func (l *Listener) stop() []*connection {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.stopping {
		l.mu.stopping = true
		close(l.stopping)
	}
	if l.socket != nil {
		_ = l.socket.Close() // fails only when it is closed already
	}
	open := make([]*connection, 0, len(l.mu.connections))
	for c := range l.mu.connections {
		open = append(open, c)
	}
	return open
}

// Disconnect stops accepting and closes every connection, without waiting for its requests. Shutdown or Close must follow.
func (l *Listener) Disconnect() {
	for _, c := range l.stop() {
		c.Close(ErrShutdown)
	}
}

// stopSweeping comes after the last connection: slow readers are closed during
// a shutdown too.
func (l *Listener) stopSweeping() {
	l.mu.Lock()
	select {
	case <-l.stopped:
	default:
		close(l.stopped)
	}
	l.mu.Unlock()
	l.running.Wait()
}

// accept makes connections until the listening socket closes.
func (l *Listener) accept() {
	pause := acceptPauseMin
	for {
		socket, err := l.socket.AcceptTCP()
		switch {
		case err == nil:
			pause = acceptPauseMin
			l.admit(socket, nil, nil)
		case errors.Is(err, net.ErrClosed):
			return
		case errors.Is(err, syscall.ECONNABORTED):
			l.options.Metrics.AcceptErrors.Add(1) // the peer left before we came
		default:
			l.options.Metrics.AcceptErrors.Add(1)
			l.acceptFailed.Store(true)
			l.log.Warn("cannot accept connections", "error", err, "pause", pause)
			if !l.sleep(pause) {
				return
			}
			pause = min(2*pause, acceptPauseMax)
		}
	}
}

// sleep reports false when the listener stopped meanwhile.
func (l *Listener) sleep(pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-l.stopping:
		return false
	}
}

// admit serves an accepted socket or turns it away. secured and read are those of Adopt.
func (l *Listener) admit(socket *net.TCPConn, secured *tlsConn, read []byte) {
	remote := socket.RemoteAddr()
	address := socket.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	if !l.exceedsLimit(address) {
		l.options.AwaitRoom(l.stopping, l.evictSilent) // register rejects it after a shutdown
	}
	c := newConnection(l, socket, address)
	c.tls, c.reader.early = secured, read
	evicted, delay, err := l.register(c, time.Now())
	if evicted != nil {
		evicted.Close(errEvicted)
	}
	if err != nil {
		if errors.Is(err, ErrShutdown) {
			reset(socket)
		} else {
			c.notifyClose()
		}
		_ = socket.Close()
		if !errors.Is(err, ErrShutdown) {
			l.log.Warn("connection refused", "remote", remote, "reason", err)
			if l.options.Events.Refused != nil {
				l.options.Events.Refused(remote, err)
			}
		}
		return
	}
	if l.options.Events.Opened != nil {
		l.options.Events.Opened(remote)
	}
	c.session = l.options.Protocol.NewSession(c)
	c.splitter, _ = c.session.(frontend.Splitter)
	c.partial, _ = c.session.(frontend.PartialReceiver)
	if s, ok := c.session.(HTTPRejecter); ok && s.RejectsHTTP() {
		c.reader.requestLine.state = inMethod
	}
	if l.options.Loops == nil && delay == 0 && !c.needsHandshake() {
		c.start(socket)
		return
	}
	// Apart, since a loop takes its time to look, and others wait to be accepted.
	go l.begin(c, socket, delay)
}

// begin gives an admitted connection to a loop, or goroutines where none can have it, after a delay, which
// a shutdown ends. Nothing is read of it before.
func (l *Listener) begin(c *connection, socket *net.TCPConn, delay time.Duration) {
	if delay > 0 {
		l.options.Metrics.ConnectionsDelayed.Add(1)
		l.sleep(delay)
	}
	if c.needsHandshake() {
		c.handshake(socket)
	}
	if l.options.Loops != nil && !c.closed.Load() {
		l.carrying <- struct{}{}
		socket = l.options.Loops.Carry(&c.light, socket)
		<-l.carrying
	}
	if socket != nil {
		c.start(socket)
	}
}

// reservedShare is the part of the connections that is left to addresses that have few of them, and
// fewConnections how many those are: one address that takes all it can get, by malice or for
// want of a pool, keeps nobody else out, operators least of all.
const (
	reservedShare  = 16
	fewConnections = 16
)

// Connections returns how many connections are open, and how many may be.
func (l *Listener) Connections() (open, limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.connections), l.mu.connectionsMax
}

// fullFor reports whether ConnectionsMax keeps out an address with so many connections. REQUIRES: l.mu is held.
func (l *Listener) fullFor(ofAddress int) bool {
	open, most := len(l.mu.connections), l.mu.connectionsMax
	return open >= most || open >= most-most/reservedShare && ofAddress >= fewConnections
}

// exceedsLimit reports whether a connection from address would be rejected or replace another, and so need not wait.
func (l *Listener) exceedsLimit(address netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	ofAddress := l.mu.byAddress[address]
	return l.fullFor(ofAddress) || ofAddress >= l.addressLimit(address)
}

// evictSilent closes the oldest connection that never sent a frame, and reports whether there was one.
func (l *Listener) evictSilent() bool {
	l.mu.Lock()
	c := l.mu.silent.evict(time.Now())
	l.mu.Unlock()
	if c != nil {
		c.Close(errEvicted)
	}
	return c != nil
}

var errEvicted = fmt.Errorf("%w: evicted for a new connection", ErrSilent)

// register counts c as served, unless a limit forbids it. evicted has to make place for it; delay is how long
// it has to wait for what its address has done.
func (l *Listener) register(c *connection, now time.Time) (evicted *connection, delay time.Duration, err error) {
	metrics := l.options.Metrics
	l.mu.Lock()
	defer l.mu.Unlock()
	open, ofAddress := len(l.mu.connections), l.mu.byAddress[c.address]
	most, perAddressMax := l.mu.connectionsMax, l.addressLimit(c.address)
	switch {
	case l.mu.stopping:
		return nil, 0, ErrShutdown
	case l.fullFor(ofAddress):
		if ofAddress < perAddressMax && open < most+evictedMax {
			evicted = l.mu.silent.evict(now)
		}
		if evicted == nil {
			metrics.ConnectionsRefused.Add(1)
			return nil, 0, ErrConnectionsMax
		}
	case ofAddress >= perAddressMax:
		metrics.ConnectionsRefusedByAddress.Add(1)
		return nil, 0, ErrConnectionsPerAddressMax
	}
	l.mu.connections[c] = struct{}{}
	l.mu.byAddress[c.address]++
	l.mu.silent.add(c, now)
	l.serving.Add(1)
	metrics.ConnectionsAccepted.Add(1)
	metrics.ConnectionsOpen.Add(1)
	return evicted, l.mu.penalties.delay(c.address, now), nil
}

// addressLimit is how many connections an address may have. REQUIRES: l.mu is held.
func (l *Listener) addressLimit(address netip.Addr) int {
	if l.options.AddressLimit != nil {
		if limit, found := l.options.AddressLimit(address); found {
			return limit
		}
	}
	return l.mu.perAddressMax
}

// forget ends the accounting of a connection that is gone.
func (l *Listener) forget(c *connection) {
	l.mu.Lock()
	delete(l.mu.connections, c)
	l.mu.silent.remove(c)
	if l.mu.byAddress[c.address]--; l.mu.byAddress[c.address] == 0 {
		delete(l.mu.byAddress, c.address)
	}
	if c.reader.refused || !c.progress.spoke.Load() {
		l.mu.penalties.impose(c.address, time.Now())
	}
	l.mu.Unlock()
	l.options.Metrics.ConnectionsOpen.Add(-1)
	reason := c.reason()
	if c.tls != nil && c.tls.KeyUpdatesExceeded() {
		reason = tlsconn.ErrKeyUpdates
	}
	if l.options.Metrics.countClosed(reason) || reason == tlsconn.ErrKeyUpdates {
		l.log.Warn("connection closed", "remote", c.RemoteAddr(), "reason", reason)
	} else {
		l.options.Logger.Debug("connection closed", "remote", c.RemoteAddr(), "reason", reason)
	}
	if l.options.Events.Closed != nil {
		l.options.Events.Closed(c.RemoteAddr(), reason)
	}
}
