package extension

// An outbox batches what a connection sends outside of its turns: messages, and the flushed parts of a response.
//
//	idle ──put──▶ writing ──written, nothing waits──▶ idle
//	               │   ▲
//	               └───┘ written: all that was put meanwhile is the next write
//
// A lone message therefore leaves at once, and batches grow with the load. The connection may end before it has written
// what put has accepted, so whoever depends on that calls await. A written message can still be lost in the socket's
// send buffer, which awaitReceived rules out.

import (
	"context"
	"net"
	"sync"

	"ringlog/frontend"
)

// batchBytesMax bounds the batch that is being written, and the one that waits. A larger message is not copied.
const batchBytesMax = 64 << 10

// batches are pooled, so that an idle connection keeps none.
var batches = sync.Pool{New: func() any { return new([]byte) }}

type outbox struct {
	conn    Conn
	release func() // onWritten, bound once

	mu      sync.Mutex
	waiting *[]byte   // the next batch, or nil
	writing [1][]byte // what the connection has; nil if idle
	pooled  *[]byte   // the batch in writing, unless that is a caller's message
	// accepted, written and received count bytes since the connection began. Only awaitReceived advances the last.
	accepted, written, received int64
	failed                      bool          // the connection takes no more
	changed                     chan struct{} // closed after the next write; nil if nobody waits
}

func (o *outbox) init(conn Conn) { o.conn, o.release = conn, o.onWritten }

// put waits until there is room for message, which it does not keep. REQUIRES: no other put is running.
func (o *outbox) put(message []byte) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for !o.failed && !o.hasRoom(len(message)) {
		_ = o.wait(context.Background()) // a connection that ends releases its write
	}
	switch {
	case o.failed:
		return net.ErrClosed
	case len(message) == 0:
		return nil
	case len(message) > batchBytesMax:
		if !o.push(message) {
			return net.ErrClosed
		}
		o.accepted += int64(len(message))
		if err := o.awaitLocked(context.Background()); err != nil {
			o.accepted = o.written // the caller knows
			return err
		}
		return nil
	}
	if o.waiting == nil {
		o.waiting = batches.Get().(*[]byte)
	}
	*o.waiting = append(*o.waiting, message...)
	if o.idle() && !o.pushWaiting() {
		o.waiting = nil
		return net.ErrClosed
	}
	o.accepted += int64(len(message))
	return nil
}

func (o *outbox) idle() bool { return o.writing[0] == nil }

func (o *outbox) hasRoom(bytes int) bool {
	if o.waiting != nil {
		bytes += len(*o.waiting)
	}
	return o.idle() || bytes <= batchBytesMax
}

// push reports whether the connection has taken data. REQUIRES: mu is held, and the outbox is idle.
func (o *outbox) push(data []byte) bool {
	o.writing[0] = data
	if !o.conn.Push(frontend.Reply{Parts: o.writing[:], Release: o.release}) {
		o.writing[0], o.failed = nil, true
	}
	return !o.failed
}

func (o *outbox) pushWaiting() bool {
	if !o.push(*o.waiting) {
		return false
	}
	o.pooled, o.waiting = o.waiting, nil
	return true
}

// onWritten runs on the connection's writer, also after a write that failed.
func (o *outbox) onWritten() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.conn.Ended() {
		o.failed = true
	} else {
		o.written += int64(len(o.writing[0]))
	}
	o.writing[0] = nil
	if o.pooled != nil {
		*o.pooled = (*o.pooled)[:0]
		batches.Put(o.pooled)
		o.pooled = nil
	}
	if o.waiting != nil && !o.failed {
		o.pushWaiting()
	}
	if o.changed != nil {
		close(o.changed)
		o.changed = nil
	}
}

// wait releases mu until a write has ended.
func (o *outbox) wait(ctx context.Context) error {
	if o.changed == nil {
		o.changed = make(chan struct{})
	}
	changed := o.changed
	o.mu.Unlock()
	defer o.mu.Lock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// await returns when all that was accepted so far is written. It fails with net.ErrClosed if some of it never will be.
func (o *outbox) await(ctx context.Context) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.awaitLocked(ctx)
}

// awaitReceived is await, and then waits for the client's TCP stack. It makes no system call without a new message.
func (o *outbox) awaitReceived(ctx context.Context) error {
	o.mu.Lock()
	end, received := o.accepted, o.received
	err := o.awaitLocked(ctx)
	o.mu.Unlock()
	if err != nil || received >= end {
		return err
	}
	if err := o.conn.AwaitReceived(ctx); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.received = max(o.received, end)
	return nil
}

func (o *outbox) awaitLocked(ctx context.Context) error {
	for end := o.accepted; o.written < end; {
		if o.failed {
			return net.ErrClosed
		}
		if err := o.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// precede returns what to write for a response, once that cannot overtake earlier bytes. A listener that shuts down
// takes responses but no pushes, so the response then carries the last batch.
func (o *outbox) precede(response []byte) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.awaitLocked(context.Background()) != nil && o.waiting != nil {
		response, o.waiting = append(*o.waiting, response...), nil
	}
	return response
}
