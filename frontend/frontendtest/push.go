package frontendtest

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/frontend"
)

// pushProtocol serves one connection. It answers each one-byte request with a zero, except that a request
// of 1 stays unanswered and hands the connection to the test.
type pushProtocol struct {
	conn    frontend.Conn
	pushers chan frontend.Pusher
	held    frontend.Turn
}

func (p *pushProtocol) Name() string                   { return "push" }
func (p *pushProtocol) PrefixBytes() int               { return 1 }
func (p *pushProtocol) FrameBytes([]byte) (int, error) { return 1, nil }
func (p *pushProtocol) Closed(error)                   {}

func (p *pushProtocol) NewSession(conn frontend.Conn) frontend.Session {
	p.conn = conn
	return p
}

func (p *pushProtocol) Receive(frame *buffer.Buffer, data []byte) error {
	defer frame.Release()
	if turn := p.conn.Turn(nil); data[0] == 0 {
		turn.Complete(frontend.Reply{Parts: [][]byte{{0}}})
	} else {
		p.held = turn
		pusher, _ := p.conn.(frontend.Pusher)
		p.pushers <- pusher
	}
	return nil
}

func pushes(t *testing.T, start Start) {
	const count = 200
	protocol := &pushProtocol{pushers: make(chan frontend.Pusher, 1)}
	s := newScene(t, start, 64<<20, func(c *Config) { c.Protocol = protocol })
	socket, err := net.Dial("tcp", s.server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	_ = socket.SetDeadline(time.Now().Add(2 * time.Minute))
	_, _ = socket.Write([]byte{1})
	pusher := <-protocol.pushers
	if pusher == nil {
		return // the interface is optional
	}
	message := func(n int) []byte { return bytes.Repeat([]byte{byte(n)}, 4*n*n) }
	var unreleased atomic.Int64
	var pushing sync.WaitGroup
	pushing.Go(func() {
		for n := 1; n <= count+50; n++ { // the last ones are never read
			if pusher.Push(frontend.Reply{Parts: [][]byte{message(n)}, Release: func() { unreleased.Add(-1) }}) {
				unreleased.Add(1)
			}
		}
	})
	reader := bufio.NewReader(socket)
	for n := 1; n <= count; n++ {
		if !bytes.Equal(readPush(reader, len(message(n))), message(n)) {
			t.Fatalf("push %d is missing, split or out of order", n)
		}
		if _, _ = socket.Write([]byte{0}); n == 10 {
			protocol.held.Complete(frontend.Reply{})
		}
	}
	_ = s.server.Close()
	pushing.Wait()
	if pusher.Push(frontend.Reply{}) || unreleased.Load() != 0 {
		t.Errorf("after close: a push was accepted, or %d were not released", unreleased.Load())
	}
}

// readPush skips responses and returns the next size bytes.
func readPush(reader *bufio.Reader, size int) []byte {
	data := make([]byte, size)
	for err := error(nil); data[0] == 0 && err == nil; {
		data[0], err = reader.ReadByte()
	}
	_, _ = io.ReadFull(reader, data[1:])
	return data
}
