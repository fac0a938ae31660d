package replication

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"

	"ringlog/internal/base/limits"
)

const (
	// sendQueueMax bounds the frames queued for a peer that does not read. One more closes the connection.
	sendQueueMax = 4096
	// directBytesMax is the largest frame that Send writes itself. Copying more costs more than waking the writer.
	directBytesMax = 36 << 10
)

// CountingConn is a wrapper that lets small frames go directly to the connection below it.
type CountingConn interface {
	Unwrap() net.Conn
	// CountWritten reports bytes that bypassed the wrapper.
	CountWritten(bytes int)
}

// connection implements Conn. While no frame is queued, Send writes a small one to a plaintext socket without blocking.
// A goroutine writes all others, and whatever the socket did not take.
type connection struct {
	ctx    context.Context
	cancel context.CancelFunc
	queue  chan *Frame
	queued atomic.Int32 // frames in queue or being written
	direct atomic.Pointer[directWriter]
}

func newConnection(ctx context.Context) *connection {
	ctx, cancel := context.WithCancel(ctx)
	return &connection{ctx: ctx, cancel: cancel, queue: make(chan *Frame, sendQueueMax)}
}

// Send implements Conn.
func (c *connection) Send(f *Frame) {
	if len(c.queue) == cap(c.queue) {
		limits.ReplicationSendQueue.CountIf(c.ctx.Err() == nil)
		c.cancel()
	}
	// No frame may follow one that was dropped. The writer cancels before it lowers queued, hence the order of these reads.
	idle := c.queued.Load() == 0
	if c.ctx.Err() != nil || idle && c.direct.Load().write(f) {
		f.Release()
		return
	}
	c.queued.Add(1)
	c.queue <- f
}

// Close implements Conn.
func (c *connection) Close() {
	c.cancel()
	close(c.queue)
}

func (c *connection) write(socket net.Conn) {
	c.direct.Store(newDirectWriter(socket))
	for f := range c.queue {
		if c.ctx.Err() == nil {
			if _, err := f.WriteTo(socket); err != nil {
				c.cancel()
			}
		}
		f.Release()
		c.queued.Add(-1)
	}
}

// directWriter makes single non-blocking writes. A nil one writes nothing.
type directWriter struct {
	raw     syscall.RawConn
	counter CountingConn  // or nil
	attempt func(uintptr) // bound once, to save an allocation
	data    []byte
	sent    int
}

func newDirectWriter(socket net.Conn) *directWriter {
	w := new(directWriter)
	if wrapper, ok := socket.(CountingConn); ok {
		w.counter, socket = wrapper, wrapper.Unwrap()
	}
	plaintext, ok := socket.(*net.TCPConn)
	if !ok {
		return nil
	}
	var err error
	if w.raw, err = plaintext.SyscallConn(); err != nil {
		return nil
	}
	w.attempt = func(descriptor uintptr) {
		n, _ := syscall.Write(int(descriptor), w.data) // the writer's goroutine fails on a broken socket
		w.sent = max(n, 0)
	}
	return w
}

// write reports whether the socket has taken all of f. Otherwise f.WriteTo continues where it stopped.
func (w *directWriter) write(f *Frame) bool {
	if w == nil || f.payloadBytes > directBytesMax {
		return false
	}
	if f.encode(); int64(len(f.encoded))+f.payloadBytes > directBytesMax {
		return false
	}
	w.data, w.sent = w.data[:0], 0
	for _, part := range f.vector {
		w.data = append(w.data, part...)
	}
	_ = w.raw.Control(w.attempt) // fails only on a closed connection
	if f.sent = w.sent; w.counter != nil {
		w.counter.CountWritten(w.sent)
	}
	return w.sent == len(w.data)
}
