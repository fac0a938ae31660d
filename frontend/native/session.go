package native

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/broker"
	"ringlog/broker/clientmetrics"
	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/security"
	"ringlog/internal/base/stages"
	wire "ringlog/internal/nativewire"
)

var errPanicked = errors.New("native: internal error")

// session implements frontend.Session.
type session struct {
	protocol *Protocol
	broker   *broker.Broker
	conn     frontend.Conn
	timed    stages.Conn       // conn, or nil
	security *security.Session // nil allows everything
	pusher   frontend.Pusher
	ctx      context.Context // ends with the connection
	cancel   context.CancelFunc

	// Written by Receive only.
	codec    wire.Codec
	greeted  bool
	clientID string

	client clientmetrics.Conn
	// listed is set by the first admitted request after the handshake. clientID is then fixed.
	listed atomic.Bool

	slots    slots
	produces broker.Sequence
	controls atomic.Int32 // control requests whose response is not written yet
	stream   stream
	watch    watch
	queue    queueLocks
	progress progress

	keyOnce sync.Once
	key     [16]byte // for RenewSession

	unreadNotices atomic.Int32 // Throttled frames
}

// slots makes responses independent of request order. Each request reserves a turn, which applies the
// connection's in-flight limits, and each response uses the oldest turn that is still open.
type slots struct {
	mu    sync.Mutex
	turns []frontend.Turn
	used  int
}

func (s *slots) reserve(conn frontend.Conn) {
	turn := conn.Turn(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used > len(s.turns)/2 {
		s.turns, s.used = s.turns[:copy(s.turns, s.turns[s.used:])], 0
	}
	s.turns = append(s.turns, turn)
}

func (s *slots) complete(reply frontend.Reply) {
	s.mu.Lock()
	turn := s.turns[s.used]
	s.used++
	s.mu.Unlock()
	turn.Complete(reply)
}

// FrameBytes implements frontend.Session.
func (s *session) FrameBytes(prefix []byte) (int, error) {
	h, err := wire.ParseHeader(prefix)
	limit := wire.ControlBytesMax
	switch {
	case err == nil && (h.Kind == wire.KindAuthenticate || s.greeted && s.security.NeedsSASL()):
		limit = s.security.LoginBytesMax()
	case !s.greeted && h.Kind != wire.KindHello:
		return 0, s.reject(errors.New("connection does not start with the native handshake"))
	case err != nil:
		return 0, s.reject(err)
	case !s.greeted:
		limit = wire.HelloBytesMax
	case h.Kind == wire.KindProduce:
		limit = s.protocol.options.FrameBytesMax
	}
	if h.Length > limit {
		return 0, fmt.Errorf("%w: %d bytes, limit %d", frontend.ErrFrameTooLarge, h.Length, limit)
	}
	return h.Length, nil
}

// Receive implements frontend.Session.
func (s *session) Receive(frame *buffer.Buffer, data []byte) (err error) {
	defer s.contain()
	defer frame.Release()
	h, _ := wire.ParseHeader(data) // checked by FrameBytes
	body := data[wire.HeaderBytes:]
	if err := s.security.Admit(!s.greeted || h.Kind == wire.KindAuthenticate); err != nil {
		if s.security.NeedsSASL() { // after an expiry the client only has to reconnect
			s.respond(h, nil, err)
		}
		return err
	}
	if !s.listed.Load() && s.greeted && h.Kind != wire.KindAuthenticate {
		s.listed.Store(true)
	}
	if s.greeted && s.security.HasQuotas() {
		defer s.chargeSince(time.Now())
	}
	produces := h.Kind == wire.KindProduce || h.Kind == wire.KindProduceMany
	if !produces {
		s.noteRequest()
	}
	switch {
	case !s.greeted && h.Kind != wire.KindAuthenticate:
		err = s.hello(h, body)
	case produces:
		err = s.produce(h, frame, body)
	case h.Kind == wire.KindPing: // without a goroutine, because every idle connection sends these
		s.respond(h, &wire.Empty{}, s.codec.Decode(body, &wire.Empty{}))
	case h.Kind == wire.KindProgress:
		err = s.enableProgress(h, body)
	case h.Kind == wire.KindCredit:
		err = s.credit(h, body)
	case h.Kind == wire.KindSubscribe || h.Kind == wire.KindSubscribeV2:
		err = s.subscribe(h, body)
	default:
		s.control(h, frame, body)
	}
	if err != nil {
		return s.reject(err)
	}
	return nil
}

func (s *session) hello(h wire.Header, body []byte) error {
	var hello wire.Hello
	err := s.codec.Decode(body, &hello)
	if err != nil || hello.Magic != wire.Magic {
		return errors.New("invalid handshake")
	}
	switch {
	case hello.VersionMax < wire.Version:
		err = fmt.Errorf("%w: the broker needs native protocol version %d; upgrade the client to Ringlog 0.3.0 or later", wire.CodeUnsupported, wire.Version)
	case hello.VersionMin > wire.Version:
		err = fmt.Errorf("%w: the broker supports only native protocol version %d; upgrade the broker", wire.CodeUnsupported, wire.Version)
	}
	s.respond(h, &wire.Welcome{Version: wire.Version, FrameBytesMax: int32(s.protocol.options.FrameBytesMax), Mechanisms: s.security.Mechanisms()}, err)
	s.greeted, s.clientID = err == nil, hello.ClientID
	return err
}

// respond answers a request from within Receive.
func (s *session) respond(h wire.Header, response wire.Message, err error) {
	s.slots.reserve(s.conn)
	s.slots.complete(frontend.Reply{Parts: [][]byte{appendResponse(&s.codec, nil, h, response, err)}})
}

// reject returns the reason for closing a connection that violated the protocol.
func (s *session) reject(err error) error { return fmt.Errorf("%w: %w", frontend.ErrMalformed, err) }

// contain is deferred so that a panic closes only this connection.
func (s *session) contain() {
	if cause := recover(); cause != nil {
		s.protocol.options.Stats.Panic()
		s.protocol.log.Error("native request handler panicked", "cause", cause, "stack", string(debug.Stack()))
		s.conn.Close(errPanicked)
	}
}

// InputEnded implements frontend.InputEnder.
func (s *session) InputEnded() {
	s.queue.stopWaiting()
	s.stream.replace(nil)
}

// Closed implements frontend.Session.
func (s *session) Closed(reason error) {
	s.security.Closed(reason)
	s.cancel()
	s.client.Close()
	s.protocol.watchers.remove(s)
	s.queue.close()
	s.stream.replace(nil)
}
