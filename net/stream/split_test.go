package stream_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/net/stream"
)

// lineSizes answers each line with its size, from another goroutine.
type lineSizes struct {
	conn   frontend.Conn
	closed chan error
}

func (lineSizes) Name() string     { return "sizes" }
func (lineSizes) PrefixBytes() int { return 1 }

func (p lineSizes) NewSession(conn frontend.Conn) frontend.Session { return lineSizes{conn, p.closed} }

func (lineSizes) FrameBytes([]byte) (int, error) { return 0, errors.New("FrameBytes was called") }
func (lineSizes) Split(data []byte) (int, error) { return bytes.IndexByte(data, '\n') + 1, nil }
func (p lineSizes) Closed(reason error)          { p.closed <- reason }

func (p lineSizes) Receive(frame *buffer.Buffer, data []byte) error {
	defer frame.Release()
	go p.conn.Turn(nil).Complete(frontend.Reply{Parts: [][]byte{fmt.Appendln(nil, bytes.Count(data, []byte("x")))}})
	return nil
}

func TestDelimitedFramesOfEverySize(t *testing.T) {
	const limit = 300_000
	protocol := lineSizes{closed: make(chan error, 2)}
	l := listen(t, protocol, stream.Options{FrameBytesMax: limit, HalfClose: true})
	var input, want strings.Builder
	for _, size := range []int{0, 1, 63, 64, 65, 3000, 4095, 4096, 5000, 0, 32 << 10, 7, 128 << 10, limit - 1, 2, 200_000} {
		input.WriteString(strings.Repeat("x", size) + "\n")
		fmt.Fprintln(&want, size)
	}
	exchange := func(text string) (string, error) {
		c := dial(t, l).(*net.TCPConn)
		_ = c.SetDeadline(time.Now().Add(patience))
		_, _ = io.WriteString(c, text) // fails if the listener hangs up
		_ = c.CloseWrite()
		got, _ := io.ReadAll(c)
		return string(got), <-protocol.closed
	}
	if got, reason := exchange(input.String() + "unfinished"); got != want.String() || reason != io.EOF {
		t.Errorf("got %q, closed by %v; want %q", got, reason, want.String())
	}
	if got, reason := exchange(strings.Repeat("x", limit) + "\n"); got != "" || !errors.Is(reason, frontend.ErrFrameTooLarge) {
		t.Errorf("a line above the limit: got %q, closed by %v", got, reason)
	}
}
