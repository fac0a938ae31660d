package kafka

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/broker/clientmetrics"
	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/security"
	"ringlog/internal/base/stages"
)

// Bounds on what a body may cost; see the package comment.
const (
	// controlBodyBytesMax bounds the bodies that kmsg decodes unchecked. An element of a
	// collection takes two bytes at least, so no collection holds more than
	// the 1,000,000 elements to which Kafka 4.4 caps them.
	controlBodyBytesMax = 2_000_000
	// decodedFactor is how many bytes of kmsg's structs come of one byte of a body at most: a
	// field that nobody knows takes three bytes and makes a map.
	decodedFactor = 128
	// fetchFactor is the same for a Fetch, whose smallest topic takes four bytes and partition 16.
	fetchFactor = 24
	// partitionCountMax bounds the partitions of one Produce or Fetch.
	partitionCountMax = 200_000
)

// ErrUnsupported is returned by Receive for an API key or version that is not
// served: there is no layout in which the client could read an answer.
var ErrUnsupported = errors.New("kafka: unsupported API key or version")

// request is a frame whose header was read. It lives during Receive.
type request struct {
	requestHeader
	api   *api
	body  []byte
	frame *buffer.Buffer // one reference, to be released by who takes the request
	// receivedAt is when the whole frame was there, as instant tells it.
	receivedAt time.Duration
}

// flexible reports whether the request's version is flexible.
func (r *request) flexible() bool { return r.version >= r.api.flexibleMin }

// session is the Kafka protocol on one connection: frontend.Session.
type session struct {
	protocol *Protocol
	listener *Listener // nil unless created through ForListener
	conn     frontend.Conn
	timed    stages.Conn     // conn, or nil
	ctx      context.Context // ends with the connection
	cancel   context.CancelCauseFunc

	security   *security.Session // nil allows everything
	bareTokens atomic.Bool       // frames are SASL tokens without a header
	relayed    bool              // conn is a security.DelegatedConn

	// request is the frame that Receive is working on: a field because it is
	// handed to functions that the compiler cannot see through, and would be
	// allocated for each frame. Owner: Receive.
	request request
	// clientID is the last one seen; kept because it hardly ever changes and
	// every request carries it. Owner: Receive.
	clientID string
	// software is what ApiVersions v3+ said of the client; nil before.
	software atomic.Pointer[software]
	// verdicts is nil until the client sends some.
	verdicts atomic.Pointer[shareVerdicts]
	// firstClientID points to publishedID once other goroutines may read that.
	firstClientID atomic.Pointer[string]
	publishedID   string
	client        clientmetrics.Conn
	cutOff        cutOffTimer

	// produces keeps produces in order, also when some of them take longer to check.
	produces broker.Sequence
	// waiting are the requests that are not decoded yet.
	waiting waitingRequests

	fetching servedFetch
	// joining is the request that is being served and waits for those of other clients, for hurry to end: at most one, too.
	joining struct {
		sync.Mutex
		cancel context.CancelCauseFunc
		key    kmsg.Key
	}
	inputEnded atomic.Bool
}

// software names a client's library (KIP-511).
type software struct{ name, version string }

// FrameBytes implements frontend.Session.
func (s *session) FrameBytes(prefix []byte) (int, error) {
	size := int32(binary.BigEndian.Uint32(prefix))
	if size > security.FrameBytesMax && s.security.NeedsSASL() && int(size) > s.security.LoginBytesMax() {
		return 0, fmt.Errorf("%w: %d bytes before authentication%s", frontend.ErrFrameTooLarge, size, otherProtocol(prefix))
	}
	if size < 0 || size < requestHeaderBytesMin && !s.bareTokens.Load() {
		s.protocol.metrics.Malformed.Add(1)
		return 0, fmt.Errorf("%w: frame of %d bytes", frontend.ErrMalformed, size)
	}
	if int64(size) > int64(s.protocol.frameBytesMax) {
		s.protocol.metrics.Malformed.Add(1)
		hint := otherProtocol(prefix)
		if size <= frameBytesMaxDefault {
			hint = "; raise it, or make the client send smaller requests"
		}
		return 0, fmt.Errorf("%w: %d bytes, the limit (socket.request.max.bytes) is %d%s",
			frontend.ErrFrameTooLarge, size, s.protocol.frameBytesMax, hint)
	}
	return int(size) + lengthBytes, nil
}

// otherProtocol says what a length rather is, if it is how a client of another protocol begins: one that was given the wrong
// port, or told to use TLS. It returns "" for all else.
func otherProtocol(prefix []byte) string {
	switch start := string(prefix[:lengthBytes]); {
	case start == "GET " || start == "HEAD" || start == "POST" || start == "PUT ":
		return "; it is an HTTP request, which belongs to admin-addr or http-addr"
	case start[:2] == "\x16\x03": // a handshake record, RFC 8446 section 5.1
		return "; it is how TLS begins, which is not served here: the client needs security.protocol=PLAINTEXT"
	}
	return ""
}

// Receive implements frontend.Session.
func (s *session) Receive(frame *buffer.Buffer, data []byte) (err error) {
	if s.bareTokens.Load() {
		defer frame.Release()
		return s.receiveToken(bytes.Clone(data[lengthBytes:]))
	}
	r := &s.request
	*r = request{frame: frame, receivedAt: instant()}
	defer func() {
		if cause := recover(); cause != nil {
			err = s.protocol.panicked(r.key, r.version, cause)
		}
		if err != nil {
			s.protocol.refused(s, r, s.clientID, err)
		}
	}()
	r.requestHeader, r.body, err = parseHeader(data, flexible)
	if err == nil {
		err = s.security.Admit(allowedBeforeAuthentication(kmsg.Key(r.key)))
	}
	if err != nil {
		frame.Release()
		return err
	}
	if string(r.clientID) != s.clientID {
		s.clientID = string(r.clientID)
	}
	if r.api = lookup(r.key); r.api == nil || !s.protocol.offers(r.api.key) || s.protocol.statusOnly && !servesStatus(kmsg.Key(r.key)) {
		frame.Release()
		return fmt.Errorf("%w: API key %d", ErrUnsupported, r.key)
	}
	if b := s.protocol.broker; b != nil && s.cutOff.expired(b.CutOff(), r.api.key, s.software.Load(), r.receivedAt) {
		frame.Release()
		return errCutOff
	}
	s.protocol.metrics.countRequest(int16(r.key))
	s.publishClientID(r.api.key)
	if r.version < r.api.min || r.version > r.api.max {
		return s.receiveUnsupported(r)
	}
	if r.api.receive != nil {
		return s.receiveHot(r)
	}
	return s.receiveControl(r)
}

// receiveUnsupported answers a version that is not served, if the client can
// read an answer, which is for ApiVersions only (KIP-511). As in Kafka all others
// cost the connection.
func (s *session) receiveUnsupported(r *request) error {
	r.frame.Release()
	if r.key == int16(kmsg.ApiVersions) {
		s.start(r, kmsg.NewPtrApiVersionsRequest(), fmt.Errorf("%w: ApiVersions version %d", errUnsupportedVersion, r.version))
		return nil
	}
	return fmt.Errorf("%w: %s version %d, supported versions are %d to %d", ErrUnsupported,
		kmsg.NameForKey(r.key), r.version, r.api.min, r.api.max)
}

// receiveControl queues a request's handler. What is small and need not wait is decoded at once,
// so that a fault in it is found before anything follows.
func (s *session) receiveControl(r *request) error {
	if err := s.protocol.checkControlSize(r); err != nil {
		r.frame.Release()
		return err
	}
	if r.api.key == kmsg.OffsetCommit && s.commitDirectly(r) || r.api.key == kmsg.PushTelemetry && s.pushDirectly(r) {
		return nil
	}
	if len(r.body)*decodedFactor > smallRequestBytes || s.conn.Pending() > 0 {
		s.start(r, nil, nil)
		return nil
	}
	body, err := decodeBody(r)
	r.frame.Release()
	if err != nil {
		return err
	}
	s.start(r, body, nil)
	return nil
}

// decodeBody reads a body by kmsg. It decodes a copy, because kmsg's byte fields and unknown tags point into its
// input and the frame is reused before the handler runs.
func decodeBody(r *request) (kmsg.Request, error) {
	body := kmsg.RequestForKey(r.key)
	body.SetVersion(r.version)
	if err := body.ReadFrom(bytes.Clone(r.body)); err != nil {
		return nil, fmt.Errorf("%w: %s version %d: %w", frontend.ErrMalformed, kmsg.NameForKey(r.key), r.version, err)
	}
	return body, nil
}

// InputEnded implements frontend.InputEnder.
func (s *session) InputEnded() {
	s.inputEnded.Store(true)
	s.fetching.close()
	s.hurryAfterInput()
}

// hurryAfterInput ends a wait that would do harm if the client is gone: a ShareFetch would lock records, and a
// JoinGroup or SyncGroup would delay a LeaveGroup after it.
func (s *session) hurryAfterInput() {
	if !s.inputEnded.Load() {
		return
	}
	s.joining.Lock()
	defer s.joining.Unlock()
	if harmful := s.joining.key == kmsg.ShareFetch || s.conn.Pending() > 1; harmful && s.joining.cancel != nil {
		s.joining.cancel(errHurried)
	}
}

// Closed implements frontend.Session.
func (s *session) Closed(reason error) {
	s.cancel(fmt.Errorf("%w: %w", context.Canceled, reason)) // what it ends is no fault
	if farewells := s.waiting.close(); len(farewells) > 0 || s.protocol.shares.anyOwnedBy(s) {
		go func() {
			s.carryOut(farewells) // may acknowledge records, so their locks are released afterwards
			s.protocol.shares.closeOwnedBy(s)
		}()
	}
	s.fetching.close()
	s.client.Close()
	s.security.Closed(reason)
	s.protocol.metrics.Sessions.Add(-1)
}
