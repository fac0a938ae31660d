package stream_test

import (
	"io"
	"os"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/net/stream"
)

func TestHalfCloseOutlastsAMemoryWait(t *testing.T) {
	pool := buffer.NewPool(t.Name(), 1<<20)
	l := listen(t, &frontendtest.Lines{}, stream.Options{Pool: pool, HalfClose: true, FrameTimeout: 20 * time.Millisecond})
	all := pool.TryGet(1 << 20)
	c := frontendtest.DialLines(t, l.Addr())
	frontendtest.SendLines(t, c, frontendtest.Line(10))
	_ = c.CloseWrite()
	_ = c.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
	if _, err := c.Read(make([]byte, 1)); !os.IsTimeout(err) {
		t.Errorf("while the request waits: %v", err)
	}
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	all.Release()
	frontendtest.ExpectLineReplies(t, c, 1)
}

func TestHalfCloseOutlastsASlowReader(t *testing.T) {
	reply := make([]byte, 64<<20)
	l := listen(t, &frontendtest.Lines{OnLine: func(conn frontend.Conn, frame *buffer.Buffer, _ []byte) error {
		frame.Release()
		conn.Turn(nil).Complete(frontend.Reply{Parts: [][]byte{reply}})
		return nil
	}}, stream.Options{HalfClose: true, TimeoutsNeedPressure: true, WriteTimeout: 20 * time.Millisecond})
	c := frontendtest.DialLines(t, l.Addr())
	frontendtest.SendLines(t, c, frontendtest.Line(10))
	total, err := io.CopyN(io.Discard, c, 8<<20) // more than a direct write sends, so the writer is running
	_ = c.CloseWrite()
	for pace := time.Tick(5 * time.Millisecond); err == nil; <-pace {
		var n int64
		n, err = io.CopyN(io.Discard, c, 1<<20)
		total += n
	}
	if int(total) != len(reply) {
		t.Errorf("got %d bytes: %v", total, err)
	}
}
