package stream

import (
	"slices"
	"sync"
	"sync/atomic"

	"ringlog/frontend"
)

// pushQueue holds pushed replies until the writer moves them into the turn queue.
type pushQueue struct {
	waiting atomic.Bool // replies is not empty; spares the writer the lock
	mu      sync.Mutex
	replies []frontend.Reply
}

// Push implements frontend.Pusher.
func (c *connection) Push(reply frontend.Reply) bool {
	q := &c.pushes
	q.mu.Lock()
	if c.closed.Load() || c.draining.Load() {
		q.mu.Unlock()
		return false
	}
	q.replies = append(q.replies, reply)
	q.waiting.Store(true)
	q.mu.Unlock()
	if c.heavy.Load() || !c.listener.options.EarlyPush { // otherwise start has yet to start the writer
		c.wakeWriter()
	}
	return true
}

// admitPushes puts pushed replies at the front of the turn queue, unless that would split a partly
// written reply or overtake an earlier push. REQUIRES: called by the writer.
func (w *writer) admitPushes() {
	c := w.connection
	if !c.pushes.waiting.Load() || w.sentBytes > 0 || c.tls != nil && c.tls.AwaitsRetry() {
		return
	}
	if first := c.turns.first(); first != nil && first.state.Load() == turnDone && (first.pushed || w.pushedLast) {
		return // also alternates with responses, so that a stream of pushes cannot starve them
	}
	c.movePushes()
}

func (c *connection) movePushes() {
	q := &c.pushes
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, reply := range slices.Backward(q.replies) {
		c.turns.prepend(reply)
	}
	c.countPending(int64(len(q.replies)))
	clear(q.replies)
	q.replies = q.replies[:0]
	q.waiting.Store(false)
}

// prepend turns the dummy head into a completed turn and puts a new dummy before it. The tail is not
// touched, so the reader can push concurrently. REQUIRES: called by the writer.
func (q *turnQueue) prepend(reply frontend.Reply) {
	t := q.head
	t.reply, t.requestBytes, t.pushed = reply, 0, true
	t.state.Store(turnDone)
	q.head = pushDummies.Get().(*turn)
	q.head.next.Store(t)
}

// pushDummies recycles the extra turn that each push needs. The freed list would grow without bound
// on a connection that receives more pushes than it sends requests.
var pushDummies = sync.Pool{New: func() any { return new(turn) }}
