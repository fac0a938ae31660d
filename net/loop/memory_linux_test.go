package loop_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/frontend/frontendtest"
	"ringlog/net/stream"
)

// sendAsync sends what the server may not read yet. A failure shows in the next read.
func sendAsync(c net.Conn, data []byte) { go func() { _, _ = c.Write(data) }() }

func TestLargeFramesWaitWithoutHoldingMemory(t *testing.T) {
	onEachCarrier(t, func(t *testing.T, c *carrier) {
		frame := frontendtest.Line(1100 << 10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(frame[4:])
		c.listen(&frontendtest.Lines{OnLine: func(conn frontend.Conn, block *buffer.Buffer, data []byte) error {
			if len(data) == len(frame) && !bytes.Equal(data, frame) {
				t.Error("the frame has changed")
			}
			return frontendtest.RefuseNonsense(conn, block, data)
		}}, stream.Options{MemoryTimeout: time.Hour})
		// These leave room for the first steps, but not for a whole frame and the reserve.
		blocks := []*buffer.Buffer{c.pool.TryGet(1 << 20), c.pool.TryGet(512 << 10), c.pool.TryGet(4 << 10)}
		held := c.pool.InUseBytes()
		clients := make([]net.Conn, 8)
		for i := range clients {
			clients[i], _ = c.dial()
			sendAsync(clients[i], frame)
		}
		frontendtest.Await(t, "all wait and hold nothing", func() bool {
			return c.metrics.MemoryWaits.Load() >= int64(len(clients)) && c.pool.InUseBytes() == held
		})
		bystander, _ := c.dial()
		frontendtest.SendLines(t, bystander, frontendtest.Line(200<<10))
		frontendtest.ExpectLineReplies(t, bystander, 1)
		for _, block := range blocks {
			block.Release()
		}
		for _, client := range clients {
			frontendtest.ExpectLineReplies(t, client, 1)
		}
	})
}

func TestTricklingFrameYieldsItsMemory(t *testing.T) {
	onEachCarrier(t, func(t *testing.T, c *carrier) {
		c.listen(&frontendtest.Lines{}, stream.Options{MemoryTimeout: 50 * time.Millisecond, TimeoutsNeedPressure: true})
		slow, _ := c.dial()
		frontendtest.SendLines(t, slow, frontendtest.Line(1900 << 10)[:600<<10])
		frontendtest.Await(t, "the frame has its block", func() bool { return c.pool.InUseBytes() == 2<<20 })
		select {
		case reason := <-c.closed:
			t.Fatalf("closed while nobody waited: %v", reason)
		case <-time.After(100 * time.Millisecond):
		}
		go func() {
			for pace, err := time.Tick(5*time.Millisecond), error(nil); err == nil; <-pace {
				_, err = slow.Write([]byte{0})
			}
		}()
		block, err := c.pool.GetSparing(t.Context(), 4<<20, 0)
		if err != nil {
			t.Fatal(err)
		}
		block.Release()
		if reason := <-c.closed; !errors.Is(reason, stream.ErrMemoryTimeout) {
			t.Errorf("closed with %v", reason)
		}
	})
}

// onePartLoan overwrites its part while that is returned.
type onePartLoan struct {
	content, part []byte
	returned      atomic.Bool
}

func (l *onePartLoan) Return(int) {
	clear(l.part)
	l.returned.Store(true)
}

func (l *onePartLoan) Lend(int, int, func()) (int, error) {
	l.returned.Store(false)
	copy(l.part, l.content)
	return 1, nil
}

func TestPausedReaderReturnsALargePart(t *testing.T) {
	content := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	onEachCarrier(t, func(t *testing.T, c *carrier) {
		loan := &onePartLoan{content: content, part: bytes.Clone(content)}
		c.listen(&frontendtest.Lines{OnLine: func(conn frontend.Conn, frame *buffer.Buffer, _ []byte) error {
			frame.Release()
			conn.Turn(nil).Complete(frontend.Reply{Parts: [][]byte{loan.part}, Loan: loan})
			return nil
		}}, stream.Options{})
		client, _ := c.dial()
		frontendtest.SendLines(t, client, frontendtest.Line(1))
		frontendtest.Await(t, "the loan is returned", loan.returned.Load)
		got := make([]byte, len(content))
		if _, err := io.ReadFull(client, got); err != nil || !bytes.Equal(got, content) {
			t.Errorf("the reply differs: %v", err)
		}
	})
}
