package gateway

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"ringlog/buffer"
	"ringlog/extension"
	"ringlog/frontend"
	"ringlog/frontend/security"
)

// guardedProtocol gives each connection of an added frontend its session, and recovers from panics in every call
// that the network layer makes to the frontend.
type guardedProtocol struct {
	port
	inner frontend.Protocol
}

func (p *guardedProtocol) Name() string     { return p.name }
func (p *guardedProtocol) PrefixBytes() int { return p.inner.PrefixBytes() }

func (p *guardedProtocol) NewSession(conn frontend.Conn) (session frontend.Session) {
	c := &guardedConn{Conn: conn, port: p.port}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.session.g, c.session.security, c.session.conn, c.session.clientID = p.g, p.guard.NewSession(conn), conn, p.name
	c.session.silent.Store(true)
	c.session.input, c.endInput = context.WithCancel(c.ctx)
	s := &guardedSession{conn: c}
	session = s
	defer c.contain(nil)
	s.prefixBytes = p.inner.PrefixBytes()
	s.inner = p.inner.NewSession(c)
	return session
}

// guardedSession implements frontend.Session and every optional interface of a session.
type guardedSession struct {
	conn        *guardedConn
	inner       frontend.Session // nil if NewSession panicked
	prefixBytes int
	// awaitingBytes is the length of a frame that waits for a login, so that inner is not asked for it twice.
	awaitingBytes int
}

func (s *guardedSession) FrameBytes(prefix []byte) (int, error) {
	n, err := s.inner.FrameBytes(prefix)
	if err == nil && n < len(prefix) {
		err = fmt.Errorf("%w: frame of %d bytes", frontend.ErrMalformed, n)
	}
	return n, err
}

func (s *guardedSession) Split(data []byte) (n int, err error) {
	defer s.conn.contain(&err)
	if s.awaitingBytes > 0 {
		n, s.awaitingBytes = s.awaitingBytes, 0
	} else if splitter, ok := s.inner.(frontend.Splitter); ok {
		n, err = splitter.Split(data)
	} else if len(data) >= s.prefixBytes {
		n, err = s.FrameBytes(data[:s.prefixBytes:s.prefixBytes])
	}
	if err == nil && (n > security.FrameBytesMax || n == 0 && len(data) > security.FrameBytesMax) && s.conn.session.security.NeedsSASL() {
		s.awaitingBytes = n // an earlier request may be a login
		err = fmt.Errorf("%w of %d bytes before authentication: %w", frontend.ErrFrameTooLarge, security.FrameBytesMax, frontend.ErrAwaitReply)
	}
	return n, err
}

func (s *guardedSession) Receive(frame *buffer.Buffer, data []byte) (err error) {
	client := s.conn.session.security
	// Requests may be pipelined behind a login. Without one, each operation fails and the connection times out.
	if err := client.Admit(true); err != nil && !errors.Is(err, security.ErrUnauthenticated) {
		frame.Release()
		return err
	}
	s.conn.session.silent.Store(false)
	defer s.conn.contain(&err)
	return s.inner.Receive(frame, data)
}

// RejectsHTTP implements stream.HTTPRejecter.
func (s *guardedSession) RejectsHTTP() bool { return s.conn.rejectsHTTP.Load() }

func (s *guardedSession) InputEnded() {
	s.conn.endInput()
	defer s.conn.contain(nil)
	if inner, ok := s.inner.(frontend.InputEnder); ok {
		inner.InputEnded()
	}
}

func (s *guardedSession) Closed(reason error) {
	s.conn.session.security.Closed(reason)
	s.conn.cancel()
	defer s.conn.contain(nil)
	if s.inner != nil {
		s.inner.Closed(reason)
	}
}

// guardedConn implements extension.Conn.
type guardedConn struct {
	frontend.Conn
	port
	session session
	ctx     context.Context
	cancel  context.CancelFunc
	// endInput ends session.input.
	endInput    context.CancelFunc
	rejectsHTTP atomic.Bool
}

// contain is deferred. After a panic it closes the connection and sets *err, unless err is nil.
func (c *guardedConn) contain(err *error) {
	if cause := recover(); cause != nil {
		c.g.panicked(c.name, cause)
		c.session.releaseAll()
		if c.Close(errPanicked); err != nil {
			*err = errPanicked
		}
	}
}

// contained returns nil for nil.
func (c *guardedConn) contained(f func()) func() {
	if f == nil {
		return nil
	}
	return func() {
		defer c.contain(nil)
		f()
	}
}

func (c *guardedConn) Session() extension.Session { return &c.session }

func (c *guardedConn) BeforeOperation(f func()) { c.session.before = f }

func (c *guardedConn) RejectHTTP() { c.rejectsHTTP.Store(true) }

func (c *guardedConn) AppendAll(ctx context.Context, writes []extension.Write) {
	c.session.appendAll(ctx, writes)
}

func (c *guardedConn) PeerCertificate() *x509.Certificate {
	return c.Conn.(frontend.SecureConn).PeerCertificate()
}

func (c *guardedConn) Mute(until time.Time) { c.Conn.(frontend.SecureConn).Mute(until) }

func (c *guardedConn) Ended() bool { return c.Conn.(interface{ Ended() bool }).Ended() }

func (c *guardedConn) AwaitReceived(ctx context.Context) error {
	return c.Conn.(interface{ AwaitReceived(context.Context) error }).AwaitReceived(ctx)
}

func (c *guardedConn) Go(f func(context.Context)) { go c.contained(func() { f(c.ctx) })() }

func (c *guardedConn) Turn(onTurn func()) frontend.Turn {
	return guardedTurn{c.Conn.Turn(c.contained(onTurn)), c}
}

func (c *guardedConn) Push(reply frontend.Reply) bool {
	return c.Conn.(frontend.Pusher).Push(c.guardReply(reply))
}

func (c *guardedConn) guardReply(reply frontend.Reply) frontend.Reply {
	if reply.Release = c.contained(reply.Release); reply.Loan != nil {
		reply.Loan = guardedLoan{reply.Loan, c}
	}
	return reply
}

type guardedTurn struct {
	inner frontend.Turn
	conn  *guardedConn
}

func (t guardedTurn) Complete(reply frontend.Reply) { t.inner.Complete(t.conn.guardReply(reply)) }

type guardedLoan struct {
	inner frontend.Loan
	conn  *guardedConn
}

func (l guardedLoan) Return(first int) {
	defer l.conn.contain(nil)
	l.inner.Return(first)
}

func (l guardedLoan) Lend(first, bytesMax int, ready func()) (count int, err error) {
	defer l.conn.contain(&err)
	return l.inner.Lend(first, bytesMax, ready)
}
