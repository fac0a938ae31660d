package frontendtest

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/frontend"
)

// Lines is the plainest frontend.Protocol, for tests of a carrier's own features and for its
// measurements: it costs next to nothing and allocates nothing. Frames are a u32 length
// and as many bytes. Each is answered at once with LineReply, unless OnLine is set.
type Lines struct {
	// OnLine takes the place of the answer: Session.Receive with the connection.
	OnLine func(conn frontend.Conn, frame *buffer.Buffer, data []byte) error
}

// LineReply is how Lines answers.
const LineReply = "ok\n"

// lineReply is the same as a reply; never changed.
var lineReply = frontend.Reply{Parts: [][]byte{[]byte(LineReply)}}

// AnswerLine completes turn as Lines does.
func AnswerLine(turn frontend.Turn) { turn.Complete(lineReply) }

// Name implements frontend.Protocol.
func (p *Lines) Name() string { return "lines" }

// PrefixBytes implements frontend.Protocol.
func (p *Lines) PrefixBytes() int { return prefixBytes }

// NewSession implements frontend.Protocol.
func (p *Lines) NewSession(conn frontend.Conn) frontend.Session {
	return &lineSession{protocol: p, conn: conn}
}

type lineSession struct {
	protocol *Lines
	conn     frontend.Conn
}

// FrameBytes implements frontend.Session.
func (s *lineSession) FrameBytes(prefix []byte) (int, error) {
	return prefixBytes + int(binary.BigEndian.Uint32(prefix)), nil
}

// Receive implements frontend.Session.
func (s *lineSession) Receive(frame *buffer.Buffer, data []byte) error {
	if s.protocol.OnLine != nil {
		return s.protocol.OnLine(s.conn, frame, data)
	}
	frame.Release()
	AnswerLine(s.conn.Turn(nil))
	return nil
}

// Closed implements frontend.Session.
func (s *lineSession) Closed(error) {}

// Line returns a frame of Lines with a payload of size zero bytes.
func Line(size int) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(size)), make([]byte, size)...)
}

// DialLines connects to a server of Lines. The connection ends with the test.
func DialLines(t testing.TB, address net.Addr) *net.TCPConn {
	t.Helper()
	return dialSilently(t, address).Socket
}

// SendLines writes bytes, which may be any piece of frames.
func SendLines(t testing.TB, c net.Conn, b []byte) {
	t.Helper()
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
}

// ExpectLineReplies reads count times LineReply.
func ExpectLineReplies(t testing.TB, c net.Conn, count int) {
	t.Helper()
	if _, err := io.ReadFull(c, make([]byte, len(LineReply)*count)); err != nil {
		t.Fatal(err)
	}
}

// ExpectEnd checks that the server hangs up without another byte.
func ExpectEnd(t testing.TB, c net.Conn) {
	t.Helper()
	var network net.Error
	if n, err := c.Read(make([]byte, 1)); n > 0 || errors.As(err, &network) && network.Timeout() {
		t.Fatalf("the connection is not closed: %d bytes, %v", n, err)
	}
}

// RefuseNonsense is an OnLine that takes frames of a size that RunNonsense sends for broken ones, and answers all others.
func RefuseNonsense(conn frontend.Conn, frame *buffer.Buffer, data []byte) error {
	frame.Release()
	if len(data) == prefixBytes+nonsenseBytes {
		return frontend.ErrMalformed
	}
	AnswerLine(conn.Turn(nil))
	return nil
}

const nonsenseBytes = 13

// RunNonsense tells a server of Lines that refuses nonsense of an address that sends nothing else, and comes back each time it is
// sent away: it has to wait, which delayed counts. Nobody else has, and it is still served when it asks something.
func RunNonsense(t *testing.T, address net.Addr, delayed func() int64) {
	const attemptsMax = 10_000 // those that are free, and what a slow machine forgives meanwhile
	for attempts := 0; delayed() == 0; attempts++ {
		if attempts == attemptsMax {
			t.Fatalf("%d connections of one address brought nonsense, and the next is served at once", attempts)
		}
		pest := DialLinesFrom(t, address, 2)
		SendLines(t, pest, Line(nonsenseBytes))
		ExpectEnd(t, pest)
		_ = pest.Close()
	}
	before := delayed()
	for source := byte(3); source < 20; source++ {
		newcomer := DialLinesFrom(t, address, source)
		SendLines(t, newcomer, Line(10))
		ExpectLineReplies(t, newcomer, 1)
	}
	if others := delayed() - before; others != 0 {
		t.Errorf("%d connections of others had to wait too", others)
	}
	reformed := DialLinesFrom(t, address, 2)
	SendLines(t, reformed, Line(10))
	ExpectLineReplies(t, reformed, 1)
}

// DialLinesFrom is DialLines from a loopback address of its own: 127.0.0.source.
func DialLinesFrom(t testing.TB, address net.Addr, source byte) net.Conn {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, source)}}
	socket, err := dialer.Dial("tcp", address.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	if err := socket.SetDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	return socket
}

// RoundTripper returns a function that sends depth small frames at once and reads the replies,
// without allocations of its own.
func RoundTripper(t testing.TB, c net.Conn, depth int) func() {
	var requests []byte
	for range depth {
		requests = append(requests, Line(100)...)
	}
	replies := make([]byte, len(LineReply)*depth)
	return func() {
		if _, err := c.Write(requests); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, replies); err != nil {
			t.Fatal(err)
		}
	}
}

// Await waits until condition holds and fails the test when it never does.
func Await(t testing.TB, what string, condition func() bool) {
	t.Helper()
	await(t, what, condition)
}
