package stream

import (
	"bytes"
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/buffer"
)

// halfRead returns a connection without a socket whose frame has filled a block. Its waits for memory fail.
func halfRead(t *testing.T, blockBytes, frameBytes int) *connection {
	c := &connection{listener: &Listener{options: Options{Pool: buffer.NewPool(t.Name(), 4<<20), OversizedFrames: true}}}
	c.listener.options.EnsureDefaults()
	c.memoryContext, c.memoryCancel = context.WithCancel(t.Context())
	c.memoryCancel()
	r := &c.reader
	r.init(c)
	r.block, r.end, r.frameBytes = r.tryBlock(blockBytes, blockBytes), blockBytes, frameBytes
	t.Cleanup(r.releaseBlock)
	return c
}

// sweepAfter receives count bytes, and reports whether a sweep at that second closes c for holding memory.
func sweepAfter(t *testing.T, c *connection, count int, second int64) bool {
	t.Helper()
	c.reader.end += count
	c.progress.reads.Add(uint64(count))
	if err := c.reader.makeRoom(); err != nil {
		t.Fatal(err)
	}
	c.reader.notePartial()
	c.reader.notePaced()
	return errors.Is(c.overdue(time.Unix(second, 0)), ErrMemoryTimeout)
}

func TestLongLineGetsCreditForProgress(t *testing.T) {
	c := halfRead(t, 512<<10, 0)
	c.listener.contendedSweeps[blockArena] = 2
	for i := range int64(5) {
		if sweepAfter(t, c, int(min(i, 1))*128<<10, 4*i) {
			t.Fatalf("closed after %d s of progress", 4*i)
		}
	}
	if !sweepAfter(t, c, 1, 22) {
		t.Error("a trickle keeps the block")
	}
}

func TestMediumLineDoesNotWaitForTheLargestBlock(t *testing.T) {
	for _, size := range []int{32 << 10, 64 << 10} {
		c := halfRead(t, size, 0)
		defer c.listener.options.Pool.TryGet(2 << 20).Release()
		sweepAfter(t, c, 0, 0)
	}
}

func TestSlowHolderYieldsOnlyMemoryThatIsAwaited(t *testing.T) {
	for _, size := range []int{1 << 20, 3 << 20} {
		for _, oversized := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				c := halfRead(t, size, size)
				c.reader.end /= 2
				pool := c.listener.options.Pool
				pool.TryGet(1)
				pool.TryGetOversized(1 << 20)
				get := pool.Get
				if oversized {
					get = pool.GetOversized
				}
				go func() { _, _ = get(t.Context(), 4<<20) }()
				synctest.Wait()
				c.listener.updateGrace()
				c.listener.updateGrace()
				sweepAfter(t, c, 0, 0)
				if closed := sweepAfter(t, c, 1, 6); closed != (oversized == (size == 3<<20)) {
					t.Errorf("%d bytes held, oversized waiter %v: closed is %v", size, oversized, closed)
				}
			})
		}
	}
}

func TestUnearnedBlockIsOnProbation(t *testing.T) {
	for sent, want := range map[int]bool{0: true, 32 << 10: true, 64 << 10: false} {
		c := halfRead(t, 4<<10, 1<<20)
		defer c.listener.options.Pool.TryGet(2 << 20).Release() // leaves no room for a step
		c.listener.contendedSweeps[blockArena] = 2
		if sweepAfter(t, c, 0, 0) || sweepAfter(t, c, sent, 1) || sweepAfter(t, c, 0, 3) != want {
			t.Errorf("a pause after %d bytes: want closed to be %v", sent, want)
		}
	}
}

// quietSocket is a Descriptor whose peer has sent the bytes in Buffer.
type quietSocket struct {
	Descriptor
	bytes.Buffer
}

func (s *quietSocket) Buffered() int { return 0 }

func (s *quietSocket) Read(p []byte) (int, error) {
	if s.Len() == 0 {
		return 0, syscall.EAGAIN
	}
	return s.Buffer.Read(p)
}

// sweepAfterEvent is sweepAfter for a connection on an event loop.
func sweepAfterEvent(t *testing.T, c *connection, count int, second int64) bool {
	t.Helper()
	if count > 0 {
		socket := new(quietSocket)
		socket.Write(make([]byte, count))
		c.light = Light{connection: c, descriptor: socket}
		c.listener.options.LoopFrameBytesMax = 4 << 20
		if failure, heavy := c.light.receive(); failure != nil || heavy || socket.Len() > 0 {
			t.Fatalf("%d bytes are unread, heavy is %v, and the error is %v", socket.Len(), heavy, failure)
		}
	}
	return errors.Is(c.overdue(time.Unix(second, 0)), ErrMemoryTimeout)
}

func TestLoopEndsProbationWithTheFirstShare(t *testing.T) {
	for sent, want := range map[int]bool{32 << 10: true, 64 << 10: false} {
		c := halfRead(t, 4<<10, 1<<20)
		defer c.listener.options.Pool.TryGet(2 << 20).Release() // leaves no room for a step
		c.listener.contendedSweeps[blockArena] = 2
		if sweepAfterEvent(t, c, sent, 1) || sweepAfterEvent(t, c, 0, 3) != want {
			t.Errorf("a pause after %d bytes: want closed to be %v", sent, want)
		}
	}
}

func TestLoopCreditsAShareWhenItArrives(t *testing.T) {
	c := halfRead(t, 1<<20, 1<<20)
	c.reader.end = 4 << 10
	c.listener.contendedSweeps[blockArena] = 2
	for _, step := range []struct {
		count  int
		second int64
		closed bool
	}{{1, 0, false}, {64 << 10, 4, false}, {0, 8, false}, {1, 10, true}} {
		if closed := sweepAfterEvent(t, c, step.count, step.second); closed != step.closed {
			t.Fatalf("after %d s: closed is %v", step.second, closed)
		}
	}
}

func TestLoopLimitsReadAheadInALargeBlock(t *testing.T) {
	c := halfRead(t, 1<<20, 100)
	c.reader.end = 4
	c.light = Light{connection: c, descriptor: new(quietSocket)}
	if !c.light.makeRoom() || c.reader.limit != 4+readAheadBytesMax {
		t.Errorf("the next read may fill %d bytes", c.reader.limit)
	}
}
