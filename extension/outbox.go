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
	"slices"
	"sync"

	"ringlog/frontend"
)

type outbox struct {
	conn    Conn
	budget  *batchBudget
	release func() // onWritten, bound once

	mu      sync.Mutex
	waiting *[]byte   // the next batch, or nil
	unsent  []byte    // the batch that was waiting when the outbox failed
	writing [1][]byte // what the connection has; nil if idle
	pooled  *[]byte   // the batch in writing, unless that is a caller's message
	// accepted, written and received count bytes since the connection began. Only awaitReceived advances the last.
	accepted, written, received int64
	failed                      bool          // the connection takes no more
	changed                     chan struct{} // closed after the next write; nil if nobody waits
}

func (o *outbox) init(conn Conn, budget *batchBudget) {
	o.conn, o.budget, o.release = conn, budget, o.onWritten
}

// put waits until there is room for message, which it does not keep. REQUIRES: no other put is running.
func (o *outbox) put(message []byte) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for !o.failed {
		if len(message) == 0 {
			return nil
		}
		if batch := o.budget.grow(o.waiting, len(message)); batch != nil {
			o.waiting = batch
			return o.putCopy(message)
		}
		if o.idle() {
			return o.putUncopied(message)
		}
		_ = o.wait(context.Background()) // a connection that ends releases its write
	}
	return net.ErrClosed
}

// putCopy adds message to the waiting batch, which has room for it.
func (o *outbox) putCopy(message []byte) error {
	*o.waiting = append(*o.waiting, message...)
	if o.idle() && !o.pushWaiting() {
		o.budget.free(o.waiting)
		o.waiting = nil
		return net.ErrClosed
	}
	o.accepted += int64(len(message))
	return nil
}

// putUncopied returns when a message that fits in no batch is written. REQUIRES: the outbox is idle.
func (o *outbox) putUncopied(message []byte) error {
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

func (o *outbox) idle() bool { return o.writing[0] == nil }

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
	o.budget.free(o.pooled)
	o.pooled = nil
	if o.waiting != nil && (o.failed || !o.pushWaiting()) {
		o.unsent = slices.Clone(*o.waiting) // the budget must not depend on a later response
		o.budget.free(o.waiting)
		o.waiting = nil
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
	if o.awaitLocked(context.Background()) != nil && o.unsent != nil {
		response, o.unsent = append(o.unsent, response...), nil
	}
	return response
}
