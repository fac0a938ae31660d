package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/internal/base/pacing"
	wire "ringlog/internal/nativewire"
	"ringlog/record"
)

// fakeNetwork connects a client to fake brokers, of which "a" leads all four partitions of topic "t". All connections
// share one uplink, a queue without a limit.
type fakeNetwork struct {
	t *testing.T
	// Set before the first connection.
	bytesPerSecond int               // of the uplink; 0 is unlimited
	blocking       bool              // a write waits for the uplink
	shared         bool              // "b" leads all partitions but the first
	oldBrokers     bool              // they send no progress reports
	onWrite        func(data []byte) // is called before a write reads data
	// responses are those to the requests that fakeSession does not know.
	responses map[wire.Kind]wire.Message

	refuses, hangsUp, dropsOnProduce atomic.Bool  // broker "a" only
	produceCode                      atomic.Int32 // returned by Produce
	cutUp, cutDown                   atomic.Bool  // that direction of the connections to "a" loses all bytes
	fenced                           atomic.Bool  // the metadata lists only "b"
	index                            atomic.Uint64

	dials, sent, stored, aborts atomic.Int64 // dials counts those to "a"
	requests                    [256]atomic.Int64

	mu      sync.Mutex
	freeAt  time.Time // of the uplink
	sockets []net.Conn
	logged  strings.Builder
}

func (n *fakeNetwork) Write(line []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.logged.Write(line)
}

func (n *fakeNetwork) wantLogged(text string) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !strings.Contains(n.logged.String(), text) {
		n.t.Errorf("the log lacks %q:\n%s", text, &n.logged)
	}
}

func (n *fakeNetwork) connect(t *testing.T, config Config) *Client {
	n.t = t
	config.Brokers, config.DialContext, config.Logger = []string{"a"}, n.dial, slog.New(slog.NewTextHandler(n, nil))
	c, err := Dial(t.Context(), config)
	n.check(err)
	t.Cleanup(c.Close)
	return c
}

func (n *fakeNetwork) check(err error) {
	if err != nil {
		n.t.Helper()
		n.t.Fatal(err)
	}
}

// producer returns one that has loaded the topic.
func (n *fakeNetwork) producer(c *Client, config ProducerConfig) *Producer {
	p, err := c.NewProducer(n.t.Context(), config)
	n.check(err)
	n.check(c.ensureTopic(n.t.Context(), "t", false))
	return p
}

// send buffers records of 1,000 bytes.
func (n *fakeNetwork) send(p *Producer, count int, done func(Result, error)) {
	for range count {
		n.check(p.ProduceAsync(n.t.Context(), Record{Topic: "t", Value: make([]byte, 1000)}, done))
	}
}

// reset breaks all connections.
func (n *fakeNetwork) reset() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, socket := range n.sockets {
		_ = socket.Close()
	}
}

type packet struct {
	data    []byte
	arrival time.Time
}

type uplinkSocket struct {
	net.Conn
	ctx     context.Context
	network *fakeNetwork
	packets chan packet
}

func (s *uplinkSocket) Write(data []byte) (int, error) {
	n := s.network
	if n.onWrite != nil {
		n.onWrite(data)
	}
	for rest := data; len(rest) > 0; {
		p := packet{data: append([]byte(nil), rest[:min(len(rest), 1400)]...)}
		rest = rest[len(p.data):]
		n.sent.Add(int64(len(p.data)))
		if n.bytesPerSecond > 0 {
			n.mu.Lock()
			p.arrival = time.Now().Add(max(time.Until(n.freeAt), 0) + time.Duration(len(p.data))*time.Second/time.Duration(n.bytesPerSecond))
			n.freeAt = p.arrival
			n.mu.Unlock()
		}
		if n.blocking && pacing.Sleep(s.ctx, time.Until(p.arrival)) != nil {
			return 0, net.ErrClosed
		}
		s.packets <- p
	}
	return len(data), nil
}

func (n *fakeNetwork) dial(ctx context.Context, _, address string) (net.Conn, error) {
	faulty := address == "a"
	if faulty {
		n.dials.Add(1)
	}
	if faulty && n.refuses.Load() {
		return nil, errors.New("connection refused")
	}
	near, far := net.Pipe()
	n.mu.Lock()
	n.sockets = append(n.sockets, far)
	n.mu.Unlock()
	socket := &uplinkSocket{near, ctx, n, make(chan packet, 1<<14)}
	go func() {
		defer far.Close()
		if !faulty || !n.hangsUp.Load() {
			(&fakeSession{uplinkSocket: socket, out: far, faulty: faulty}).serve()
		}
	}()
	return socket, nil
}

// fakeSession is the broker's end of a connection.
type fakeSession struct {
	*uplinkSocket
	out             net.Conn
	faulty, reports bool
	unread          []byte
	reported        time.Time
}

func (s *fakeSession) Read(into []byte) (int, error) {
	for len(s.unread) == 0 {
		select {
		case p := <-s.packets:
			if pacing.Sleep(s.ctx, time.Until(p.arrival)) == nil && !(s.faulty && s.network.cutUp.Load()) {
				s.unread = p.data
			}
		case <-s.ctx.Done():
			return 0, io.EOF
		}
	}
	if s.reports && time.Since(s.reported) >= 100*time.Millisecond {
		s.reported = time.Now()
		s.respond(wire.Header{Kind: wire.KindProgress}, &wire.Empty{})
	}
	n := copy(into, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

func (s *fakeSession) respond(h wire.Header, m wire.Message) {
	if h.Code != 0 {
		m = &wire.Failure{Message: fmt.Sprint(h.Code)}
	}
	if !s.faulty || !s.network.cutDown.Load() {
		_, _ = s.out.Write(new(wire.Codec).AppendFrame(nil, h, m))
	}
}

func (s *fakeSession) serve() {
	n := s.network
	for f := new(frame); f.read(s) == nil; {
		n.requests[f.Kind].Add(1)
		var response wire.Message = &wire.Empty{}
		switch f.Kind {
		case wire.KindHello:
			response = &wire.Welcome{Version: wire.Version}
		case wire.KindProgress:
			if s.reports = !n.oldBrokers; n.oldBrokers {
				f.Code = wire.CodeUnsupported
			}
		case wire.KindProduceMany:
			f.Code = wire.CodeUnsupported
		case wire.KindFindCoordinator:
			response = &wire.Broker{ID: 2, Address: "b"}
		case wire.KindEndTxn:
			n.aborts.Add(1)
			fallthrough
		case wire.KindInitProducer:
			response = &wire.Producer{}
		case wire.KindMetadata:
			brokers := []wire.Broker{{ID: 2, Address: "b"}, {ID: 1, Address: "a"}}
			if n.fenced.Load() {
				brokers = brokers[:1]
			}
			leaders := []int32{1, 1, 1, 1}
			if n.shared {
				leaders = []int32{1, 2, 2, 2}
			}
			response = &wire.Metadata{ClusterID: n.t.Name(), Index: n.index.Load(), Brokers: brokers, Topics: []wire.Topic{{Name: "t", BatchBytesMax: 1 << 20, Leaders: leaders}}}
		case wire.KindProduce:
			var request wire.Produce
			if new(wire.Codec).Decode(f.body, &request) != nil || n.dropsOnProduce.Load() {
				return
			}
			if f.Code = wire.Code(n.produceCode.Load()); f.Code == 0 {
				n.stored.Add(record.Batch(request.Batch).LastOffset() + 1)
			}
			if response = new(wire.Produced); request.Acks == 0 {
				continue
			}
		default:
			if given, found := n.responses[f.Kind]; found {
				response = given
			}
		}
		s.respond(f.Header, response)
	}
}
