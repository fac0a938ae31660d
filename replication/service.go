package replication

import (
	"bufio"
	"context"
	"errors"
	"math/bits"
	"net"
	"sync"
	"sync/atomic"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/internal/base/ratelog"
	"ringlog/meta"
)

// Dialer connects to the Serve method of another broker.
type Dialer func(ctx context.Context, broker int32) (net.Conn, error)

// Service runs the Nodes of a broker over real connections and a real clock. It is safe for concurrent use.
type Service struct {
	dial    Dialer
	logger  *ratelog.Logger
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	workers []*worker
	sockets atomic.Int64
	relays  [engine.ShardsMax]struct {
		_   cacheLinePad
		due atomic.Uint32 // a bit for each worker that this shard may have posted to
	}
}

// Start starts a Service with that many workers. It supplies options.Dial, options.Wake and options.WakeFromShard.
func Start(options Options, workers int, dial Dialer) *Service {
	s := &Service{dial: dial, logger: ratelog.New(options.Logger, ratelog.Interval)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	nodes := make([]*Node, workers)
	for i := range nodes {
		w := newWorker(s.ctx)
		options.Dial, options.Wake = func(link *Link) Conn { return s.connect(w, link) }, w.signal
		options.WakeFromShard = func(shards uint64) { s.requestRelay(i, shards) }
		w.node = NewNode(options)
		nodes[i], s.workers = w.node, append(s.workers, w)
	}
	Divide(nodes)
	options.Engine.SetRelay(s.relay)
	for _, w := range s.workers {
		s.running.Go(w.run)
	}
	return s
}

// Each calls f with one Node after the other, and steps them. After Close it returns false and does not call f.
func (s *Service) Each(f func(*Node)) bool {
	open := true
	for _, w := range s.workers {
		open = w.do(f) && open
	}
	return open
}

// With is Each for the Node that owns a partition.
func (s *Service) With(topic meta.TopicID, partition int32, f func(*Node)) bool {
	return s.workers[WorkerOf(topic, partition, len(s.workers))].do(f)
}

// Links returns how many links are connected.
func (s *Service) Links() int { return int(s.sockets.Load()) }

// Doubts is Node.Doubts.
func (s *Service) Doubts(log meta.LogID) bool { return s.workers[0].node.Doubts(log) }

func (s *Service) requestRelay(worker int, shards uint64) {
	for s.workers[worker].signalFromShard(); shards != 0; shards &= shards - 1 {
		s.relays[bits.TrailingZeros64(shards)].due.Or(1 << worker)
	}
}

// relay implements engine.Relay.
func (s *Service) relay(shard int, idle bool) (ran bool) {
	if s.relays[shard].due.Load() == 0 {
		return false
	}
	for due := s.relays[shard].due.Swap(0); due != 0; due &= due - 1 {
		ran = s.workers[bits.TrailingZeros32(due)].relay(idle && !ran) || ran // the others run in parallel
	}
	return ran
}

// Await blocks until w is decided or ctx ends.
func (s *Service) Await(ctx context.Context, w Wait) error {
	result := make(chan error, 1)
	w.Done = func(err error) { result <- err }
	if !s.With(w.Topic, w.Partition, func(n *Node) { n.Await(w) }) {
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
	for _, w := range s.workers {
		w.do(func(n *Node) {
			n.Close()
			w.closed = true
		})
	}
	s.cancel()
	s.running.Wait()
	for _, w := range s.workers {
		w.step()
	}
}

func (s *Service) connect(w *worker, link *Link) Conn {
	c := newConnection(s.ctx)
	s.running.Go(func() {
		socket, err := s.dial(c.ctx, link.Broker)
		if err == nil {
			s.pump(w, link, c, socket)
			return
		}
		if c.ctx.Err() == nil {
			s.logger.Warn("cannot connect to a partition leader", "broker", link.Broker, "error", err)
		}
		w.do(func(*Node) { link.Close() })
	})
	return c
}

// Serve replicates to a follower until the connection ends, and closes it.
func (s *Service) Serve(broker int32, socket net.Conn) {
	first, err := s.readFirstFrame(socket)
	if err != nil {
		s.logMalformed(broker, err)
		_ = socket.Close() // nothing was written
		return
	}
	c, w := newConnection(s.ctx), s.workers[first.Route().Worker(len(s.workers))]
	var link *Link
	if !w.do(func(n *Node) {
		link = n.Accept(broker, first.Route(), c)
		link.Receive(first)
		s.running.Add(1)
	}) {
		first.Release()
		_ = socket.Close()
		return
	}
	defer s.running.Done()
	s.pump(w, link, c, socket)
}

func (s *Service) readFirstFrame(socket net.Conn) (*Frame, error) {
	ctx, cancel := context.WithTimeout(s.ctx, linkTimeout)
	defer cancel()
	keep := context.AfterFunc(ctx, func() { _ = socket.Close() })
	defer keep()
	return ReadFrame(socket)
}

func (s *Service) logMalformed(broker int32, err error) {
	if errors.Is(err, errMalformed) {
		s.logger.Warn("closing a replication link", "broker", broker, "error", err)
	}
}

// pump moves frames in both directions until the connection fails or is closed.
func (s *Service) pump(w *worker, link *Link, c *connection, socket net.Conn) {
	s.sockets.Add(1)
	defer s.sockets.Add(-1)
	context.AfterFunc(c.ctx, func() { _ = socket.Close() })
	s.running.Go(func() { c.write(socket) })
	reader := bufio.NewReaderSize(socket, directBytesMax)
	for {
		f, err := ReadFrame(reader)
		if err != nil || !w.do(func(*Node) { link.Receive(f) }) {
			s.logMalformed(link.Broker, err)
			w.do(func(*Node) { link.Close() })
			return
		}
	}
}
