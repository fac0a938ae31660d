package replication

import (
	"bytes"
	"io"
	"net"
	"sync"
	"testing"

	"ringlog/record"
)

type countingConn struct {
	net.Conn
	direct int
}

func (c *countingConn) Unwrap() net.Conn       { return c.Conn }
func (c *countingConn) CountWritten(bytes int) { c.direct += bytes }

// connectedPair returns a connection whose writer has not started, its socket, and the peer's socket.
func connectedPair(t *testing.T) (*connection, *countingConn, net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { near.Close(); far.Close() })
	c, socket := newConnection(t.Context()), &countingConn{Conn: near}
	c.direct.Store(newDirectWriter(socket))
	return c, socket, far
}

func frameWithBatches(t *testing.T, ticket uint64, valueBytes ...int) *Frame {
	f := newFrame()
	for _, size := range valueBytes {
		var builder record.Builder
		builder.Reset(record.BuilderOptions{})
		builder.Append(0, nil, make([]byte, size))
		batch, err := builder.Build()
		if err != nil {
			t.Fatal(err)
		}
		f.payload, f.payloadBytes = append(f.payload, batch), f.payloadBytes+int64(len(batch))
	}
	f.ticket, f.entries = ticket, append(f.entries, entry{kind: kindUpdate, bytes: f.payloadBytes})
	return f
}

func TestFramesStayWholeAndInOrder(t *testing.T) {
	for name, valueBytes := range map[string]int{"the socket fills up": 10_001, "a frame is too large": directBytesMax} {
		t.Run(name, func(t *testing.T) {
			c, socket, peer := connectedPair(t)
			sent := uint64(0)
			send := func(valueBytes ...int) { c.Send(frameWithBatches(t, sent, valueBytes...)); sent++ }
			if send(1); len(c.queue) > 0 || socket.direct == 0 {
				t.Fatal("a small frame was left to the writer")
			}
			for len(c.queue) == 0 {
				send(valueBytes, valueBytes)
			}
			send(1)
			var writer sync.WaitGroup
			writer.Go(func() { c.write(socket) })
			for ticket := range sent {
				if f, err := ReadFrame(peer); err != nil || f.ticket != ticket {
					t.Fatalf("frame %d of %d is missing: %v", ticket, sent, err)
				}
			}
			c.Close()
			if writer.Wait(); c.queued.Load() != 0 {
				t.Error("direct writes would not resume")
			}
		})
	}
}

func TestFrameContinuesAtEveryByte(t *testing.T) {
	f := frameWithBatches(t, 1, 5, 7)
	var whole, rest bytes.Buffer
	_, _ = f.WriteTo(&whole)
	for f.sent = range whole.Len() {
		rest.Reset()
		if _, _ = f.WriteTo(&rest); !bytes.Equal(rest.Bytes(), whole.Bytes()[f.sent:]) {
			t.Fatalf("wrong bytes after the first %d", f.sent)
		}
	}
	if f.Release(); f.sent != 0 {
		t.Error("the frame's next use would lack its first bytes")
	}
}

func TestNoDirectWriteFollowsAFailure(t *testing.T) {
	c, socket, peer := connectedPair(t)
	c.cancel()
	c.Send(newFrame())
	socket.Close()
	if received, _ := io.ReadAll(peer); len(received) > 0 {
		t.Errorf("the peer received %d bytes", len(received))
	}
}

func TestOnlyPlainSocketsAreWrittenDirectly(t *testing.T) {
	_, socket, _ := connectedPair(t)
	type encrypted struct{ *net.TCPConn }
	if newDirectWriter(&countingConn{Conn: encrypted{socket.Conn.(*net.TCPConn)}}) != nil {
		t.Error("frames would bypass the encryption")
	}
}
