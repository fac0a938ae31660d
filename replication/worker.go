package replication

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/internal/base/logqueue"
)

// A shard steps the Node (Node.Relay) only if it has taken at most 8 messages in that iteration, the mutex is free, and
// at most 32 events are waiting, all from the engine. Otherwise it wakes the worker. Timeouts never run on a shard. A
// callback in Options may, so it must not wait for the engine. The stepping thread writes a frame of up to 36 KiB to a
// plaintext socket itself, without blocking, if no other is queued.
//
// Workers share only the throttles, the doubted logs, the queue of compacted offsets and the news of a stalled
// follower. A batch for a healthy, unthrottled replica touches none of them. Under a throttle, workers take turns, and
// each link may be one frame ahead of the rate.

// pauseMax is the most time that one step counts. A process that was suspended must not blame its peers.
const pauseMax = time.Second

// cacheLinePad separates what different threads write. Processors fetch lines of 64 bytes in pairs.
type cacheLinePad [128]byte

// worker runs one Node on a real clock. Whoever has an input for the Node steps it.
type worker struct {
	ctx      context.Context // its own, because each wait locks the Done channel
	cancel   context.CancelFunc
	wake     chan struct{}
	relayDue atomic.Bool // a shard has posted an event without waking run

	mu        sync.Mutex
	node      *Node
	closed    bool
	now       time.Duration
	steppedAt time.Time
	timer     *time.Timer
	dueAt     time.Duration // when timer fires
	_         cacheLinePad
}

func newWorker(ctx context.Context) *worker {
	ctx, cancel := context.WithCancel(ctx)
	return &worker{ctx: ctx, cancel: cancel, wake: make(chan struct{}, 1), steppedAt: time.Now(), timer: time.NewTimer(0)}
}

// do calls f with the Node and steps it. After Close it returns false and does not call f.
func (w *worker) do(f func(*Node)) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dueAt-w.now > TickInterval { // the Node is idle, so its time may be too old for the deadlines that f sets
		w.node.now = w.advance()
	}
	if !w.closed {
		f(w.node)
	}
	w.node.Step(w.advance())
	w.schedule(w.now >= w.dueAt)
	return !w.closed
}

// schedule sets the timer for the next step. It postpones that step only if the one that was due is done.
func (w *worker) schedule(done bool) {
	if pause := w.node.Pause(); done || w.now+pause < w.dueAt {
		w.dueAt = w.now + pause
		w.timer.Reset(pause)
	}
}

func (w *worker) signalFromShard() {
	if w.relayDue.Store(true); w.ctx.Err() != nil { // the shard may be ending too
		w.signal()
	}
}

// relay steps the Node on a shard's thread if that is cheap, and otherwise wakes run.
func (w *worker) relay(idle bool) (ran bool) {
	if !w.relayDue.Load() || !w.relayDue.Swap(false) {
		return false
	}
	if idle && w.mu.TryLock() {
		if ran = w.node.Relay(w.advance()); ran {
			w.schedule(false)
		}
		w.mu.Unlock()
	}
	if !ran {
		w.signal()
	}
	return ran
}

// advance moves the worker's time to the present.
func (w *worker) advance() time.Duration {
	now := time.Now()
	w.now, w.steppedAt = w.now+min(now.Sub(w.steppedAt), pauseMax), now
	return w.now
}

func (w *worker) step() { w.do(func(*Node) {}) }

func (w *worker) signal() {
	if w.ctx.Err() != nil {
		go w.step() // releases the frames that the engine returns after Close
		return
	}
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *worker) run() {
	defer logqueue.FlushOnPanic()
	defer w.cancel()
	for w.ctx.Err() == nil {
		select {
		case <-w.wake:
		case <-w.timer.C:
		case <-w.ctx.Done():
		}
		w.step()
	}
}
