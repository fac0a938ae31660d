package replication

import (
	"bufio"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/logqueue"
	"ringlog/internal/base/ratelog"
	"ringlog/replica"
)

// pauseMax is the most time that one step counts. A process that was suspended must not blame its peers.
const pauseMax = time.Second

// Dialer connects to the Serve method of another broker.
type Dialer func(ctx context.Context, broker int32) (net.Conn, error)

// Service runs a Node over real connections and a real clock. It is safe for concurrent use.
type Service struct {
	dial     Dialer
	logger   *ratelog.Logger
	wake     chan struct{}
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
	relayDue atomic.Bool // a shard has posted an event without waking run

	mu        sync.Mutex
	node      *Node
	closed    bool
	now       time.Duration
	steppedAt time.Time
	timer     *time.Timer
	dueAt     time.Duration // when timer fires
}

// Start starts a Service, which supplies options.Dial, options.Wake and options.WakeFromShard.
func Start(options Options, dial Dialer) *Service {
	s := &Service{dial: dial, logger: ratelog.New(options.Logger, ratelog.Interval), wake: make(chan struct{}, 1), steppedAt: time.Now()}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	options.Dial, options.Wake, options.WakeFromShard = s.connect, s.signal, s.signalFromShard
	s.node, s.timer = NewNode(options), time.NewTimer(0)
	options.Engine.SetRelay(s.relay)
	s.running.Go(s.run)
	return s
}

// Do calls f with the Node and steps it. After Close it returns false and does not call f.
func (s *Service) Do(f func(*Node)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dueAt-s.now > TickInterval { // the Node is idle, so its time may be too old for the deadlines that f sets
		s.node.now = s.advance()
	}
	if !s.closed {
		f(s.node)
	}
	s.node.Step(s.advance())
	s.schedule(s.now >= s.dueAt)
	return !s.closed
}

// schedule sets the timer for the next step. It postpones that step only if the one that was due is done.
func (s *Service) schedule(done bool) {
	if pause := s.node.Pause(); done || s.now+pause < s.dueAt {
		s.dueAt = s.now + pause
		s.timer.Reset(pause)
	}
}

func (s *Service) signalFromShard() {
	if s.relayDue.Store(true); s.ctx.Err() != nil { // the shard may be ending too
		s.signal()
	}
}

// relay implements engine.Relay.
func (s *Service) relay(idle bool) (ran bool) {
	if !s.relayDue.Load() || !s.relayDue.Swap(false) {
		return false
	}
	if idle && s.mu.TryLock() {
		if ran = s.node.Relay(s.advance()); ran {
			s.schedule(false)
		}
		s.mu.Unlock()
	}
	if !ran {
		s.signal()
	}
	return ran
}

// advance moves the Service's time to the present.
func (s *Service) advance() time.Duration {
	now := time.Now()
	s.now, s.steppedAt = s.now+min(now.Sub(s.steppedAt), pauseMax), now
	return s.now
}

// Await blocks until w is decided or ctx ends.
func (s *Service) Await(ctx context.Context, w Wait) error {
	result := make(chan error, 1)
	w.Done = func(err error) { result <- err }
	if !s.Do(func(n *Node) { n.Await(w) }) {
		return replica.ErrNotLeader
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Close ends all links and waits for their goroutines.
func (s *Service) Close() {
	s.Do(func(n *Node) {
		n.Close()
		s.closed = true
	})
	s.cancel()
	s.running.Wait()
	s.step()
}

func (s *Service) step() { s.Do(func(*Node) {}) }

func (s *Service) signal() {
	if s.ctx.Err() != nil {
		go s.step() // releases the frames that the engine returns after Close
		return
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *Service) run() {
	defer logqueue.FlushOnPanic()
	for s.ctx.Err() == nil {
		select {
		case <-s.wake:
		case <-s.timer.C:
		case <-s.ctx.Done():
		}
		s.step()
	}
}

func (s *Service) connect(link *Link) Conn {
	c := newConnection(s.ctx)
	s.running.Go(func() {
		socket, err := s.dial(c.ctx, link.Broker)
		if err == nil {
			s.pump(link, c, socket)
			return
		}
		if c.ctx.Err() == nil {
			s.logger.Warn("cannot connect to a partition leader", "broker", link.Broker, "error", err)
		}
		s.Do(func(*Node) { link.Close() })
	})
	return c
}

// Serve replicates to a follower until the connection ends, and closes it.
func (s *Service) Serve(broker int32, socket net.Conn) {
	c := newConnection(s.ctx)
	var link *Link
	if !s.Do(func(n *Node) { link = n.Accept(broker, c); s.running.Add(1) }) {
		_ = socket.Close() // nothing was written
		return
	}
	defer s.running.Done()
	s.pump(link, c, socket)
}

// pump moves frames in both directions until the connection fails or is closed.
func (s *Service) pump(link *Link, c *connection, socket net.Conn) {
	context.AfterFunc(c.ctx, func() { _ = socket.Close() })
	s.running.Go(func() { c.write(socket) })
	reader := bufio.NewReaderSize(socket, directBytesMax)
	for {
		f, err := ReadFrame(reader)
		if errors.Is(err, errMalformed) {
			s.logger.Warn("closing a replication link", "broker", link.Broker, "error", err)
		}
		if err != nil || !s.Do(func(*Node) { link.Receive(f) }) {
			s.Do(func(*Node) { link.Close() })
			return
		}
	}
}
