package nativetest

// The client's connections end in a relay that splits both directions into frames and shows each to a rule. A rule that
// blocks stalls that direction of its connection, as a congested or silent link does.

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"

	wire "ringlog/internal/nativewire"
)

// relayFramesMax stands for the buffers of a socket, which accept writes while the link is stalled.
const relayFramesMax = 4096

// frame is a request, a response or a push on its way.
type frame struct {
	wire.Header
	bytes   []byte
	request bool
	link    *link
}

// rule reports whether a frame travels on.
type rule func(*frame) bool

// dialRule returns the address to connect to instead.
type dialRule func(ctx context.Context, address string) (string, error)

type network struct {
	rule     atomic.Pointer[rule]
	dialRule atomic.Pointer[dialRule]
	requests [256]atomic.Int64 // by kind
	links    sync.Map          // the open ones, as keys
}

// link is one connection.
type link struct {
	address        string
	client, broker net.Conn
}

func (n *network) setRule(r rule)         { n.rule.Store(&r) }
func (n *network) setDialRule(r dialRule) { n.dialRule.Store(&r) }

// heal removes the rules.
func (n *network) heal() {
	n.rule.Store(nil)
	n.dialRule.Store(nil)
}

func (n *network) dial(ctx context.Context, protocol, address string) (_ net.Conn, err error) {
	if redirect := n.dialRule.Load(); redirect != nil {
		if address, err = (*redirect)(ctx, address); err != nil {
			return nil, err
		}
	}
	broker, err := new(net.Dialer).DialContext(ctx, protocol, address)
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	l := &link{address, far, broker}
	n.links.Store(l, nil)
	go n.relay(l, far, broker)
	go n.relay(l, broker, far)
	return near, nil
}

func (n *network) relay(l *link, from, to net.Conn) {
	defer n.links.Delete(l)
	defer l.cut()
	frames := make(chan *frame, relayFramesMax)
	go func() {
		defer close(frames)
		for f := readFrame(from); f != nil; f = readFrame(from) {
			frames <- f
		}
	}()
	for f := range frames {
		f.link, f.request = l, from == l.client
		if f.request {
			n.requests[f.Kind].Add(1)
		}
		if passes := n.rule.Load(); passes == nil || (*passes)(f) {
			_, _ = to.Write(f.bytes) // a failure also ends the reading
		}
	}
}

// readFrame returns nil when the connection ends.
func readFrame(from io.Reader) *frame {
	prefix := make([]byte, wire.HeaderBytes)
	if _, err := io.ReadFull(from, prefix); err != nil {
		return nil
	}
	header, err := wire.ParseHeader(prefix)
	if err != nil {
		return nil
	}
	f := &frame{Header: header, bytes: append(prefix, make([]byte, header.Length-wire.HeaderBytes)...)}
	if _, err := io.ReadFull(from, f.bytes[wire.HeaderBytes:]); err != nil {
		return nil
	}
	return f
}

func (l *link) cut() {
	_ = l.client.Close()
	_ = l.broker.Close()
}

func (n *network) cutAll() {
	for l := range n.links.Range {
		l.(*link).cut()
	}
}

// reject answers a request in the broker's place.
func (f *frame) reject(code wire.Code) {
	header := wire.Header{Kind: f.Kind, ID: f.ID, Code: code}
	_, _ = f.link.client.Write(new(wire.Codec).AppendFrame(nil, header, &wire.Failure{Message: code.Error()}))
}

// loseResponses breaks the connection in place of the next count responses of a kind, and returns how many are left.
func (n *network) loseResponses(kind wire.Kind, count int64) *atomic.Int64 {
	left := new(atomic.Int64)
	left.Store(count)
	n.setRule(func(f *frame) bool {
		if f.request || f.Kind != kind || left.Load() <= 0 {
			return true
		}
		left.Add(-1)
		f.link.cut()
		return false
	})
	return left
}

// rejectRequests answers all requests of a kind with an error, and returns how many it has answered.
func (n *network) rejectRequests(kind wire.Kind, code wire.Code) *atomic.Int64 {
	rejected := new(atomic.Int64)
	n.setRule(func(f *frame) bool {
		if !f.request || f.Kind != kind {
			return true
		}
		f.reject(code)
		rejected.Add(1)
		return false
	})
	return rejected
}

// holdResponses keeps the responses of a kind back until release, as a broker does that is slow at only that work.
func (n *network) holdResponses(kind wire.Kind) (held *atomic.Int64, release func()) {
	held = new(atomic.Int64)
	released := make(chan struct{})
	n.setRule(func(f *frame) bool {
		if f.request || f.Kind != kind {
			return true
		}
		held.Add(1)
		go func() {
			<-released
			_, _ = f.link.client.Write(f.bytes)
		}()
		return false
	})
	return held, sync.OnceFunc(func() {
		n.heal()
		close(released)
	})
}
