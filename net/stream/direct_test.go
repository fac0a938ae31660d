package stream_test

import (
	"bytes"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/net/stream"
)

// manualLoop is an event loop for one connection, stepped by the test. Its requests come from Buffer.
type manualLoop struct {
	bytes.Buffer
	carried   chan struct{}
	light     *stream.Light
	socket    *net.TCPConn
	scratch   stream.Scratch
	turn      frontend.Turn
	signalled atomic.Bool
}

func (m *manualLoop) Carry(light *stream.Light, socket *net.TCPConn) *net.TCPConn {
	m.light, m.socket = light, socket
	light.Open(m)
	close(m.carried)
	return nil
}

func (m *manualLoop) Buffered() int { return m.Len() }
func (m *manualLoop) Signal()       { m.signalled.Store(true) }

func (m *manualLoop) Read(p []byte) (int, error) {
	if m.Len() == 0 {
		return 0, syscall.EAGAIN
	}
	return m.Buffer.Read(p)
}

func (m *manualLoop) Writev(parts [][]byte) (int, error) {
	n, err := syscall.Write(int(m.Fd()), bytes.Join(parts, nil))
	return max(n, 0), err
}

func (m *manualLoop) Fd() (descriptor uintptr) {
	raw, _ := m.socket.SyscallConn()
	_ = raw.Control(func(d uintptr) { descriptor = d })
	return descriptor
}

// request delivers one request and returns its turn, which may be completed directly.
func (m *manualLoop) request() frontend.Turn {
	m.Write(frontendtest.Line(10))
	m.light.Received(&m.scratch)
	m.light.ExpireDirectGap()
	return m.turn
}

func startManualLoop(t *testing.T) (*manualLoop, net.Conn) {
	m := &manualLoop{carried: make(chan struct{})}
	protocol := &frontendtest.Lines{OnLine: func(conn frontend.Conn, frame *buffer.Buffer, _ []byte) error {
		frame.Release()
		m.turn = conn.Turn(nil)
		return nil
	}}
	client := dial(t, listen(t, protocol, stream.Options{Loops: m}))
	<-m.carried
	return m, client
}

func TestDirectWritesNeedNoLoopUntilSocketIsFull(t *testing.T) {
	m, client := startManualLoop(t)
	var want []byte
	var sent, released atomic.Int64
	for !m.signalled.Load() {
		data := newLibrary(4001, 4001).content[sent.Add(1)%7:]
		want = append(want, data...)
		m.request().Complete(frontend.Reply{Parts: [][]byte{data[:9], data[9:]}, Release: func() { released.Add(1) }})
	}
	if n := released.Load(); n == 0 || n != sent.Load()-1 {
		t.Errorf("%d of %d responses were written directly, want all but the last", n, sent.Load())
	}
	m.light.Signalled(&m.scratch)
	m.light.Start(m.socket)
	got := make([]byte, len(want))
	if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("the client received different bytes (error: %v)", err)
	}
	frontendtest.Await(t, "every response is released once", func() bool { return released.Load() == sent.Load() })
}

func TestRequestDuringDirectWriteGetsResponse(t *testing.T) {
	m, client := startManualLoop(t)
	defer m.light.Start(m.socket)
	m.request().Complete(frontend.Reply{Release: func() { frontendtest.AnswerLine(m.request()) }})
	if !m.signalled.Load() {
		t.Fatal("the loop was not signalled")
	}
	m.light.Signalled(&m.scratch)
	frontendtest.ExpectLineReplies(t, client, 1)
}

func TestNoDirectWriteAfterClose(t *testing.T) {
	m, client := startManualLoop(t)
	turn := m.request()
	m.light.Gone(io.EOF)
	frontendtest.AnswerLine(turn)
	_ = m.socket.Close()
	frontendtest.ExpectEnd(t, client)
}
