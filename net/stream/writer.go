package stream

import (
	"net"
	"sync"
)

// Bounds of one batch of replies. A single reply may exceed the bytes and has
// as many parts as it likes: net.Buffers splits what is too much for one writev.
const (
	batchTurnsMax = 128
	batchBytesMax = 1 << 20
)

// partsKept is how large the list of parts may stay between batches.
const partsKept = 1024

// writer is the write side of a connection: the head of the turn queue and writes to the socket.
type writer struct {
	connection *connection
	done       chan struct{} // closed when the goroutine ended; nil until it starts

	// mu guards the write side. The writer goroutine or the loop holds it while awake, a direct write in between.
	mu     sync.Mutex
	direct func(descriptor uintptr) // sendFirst, bound when the connection becomes heavy

	// sentBytes of the replies at the head were sent by a loop or a direct write.
	sentBytes int
	// wrote says that a reply was written by a loop.
	wrote bool
	// answered says that a reply was written that the peer has to read: not only greetings.
	answered bool
	// pushedLast says that the last reply written was a push.
	pushedLast bool

	// parts is the memory for the list of byte slices of a batch; buffers is
	// the view of it that net.Buffers consumes. Fields, so that neither escapes anew.
	parts   [][]byte
	buffers net.Buffers
	// lent writes a reply that can do without its memory while the peer does not read.
	lent lentWrite
	// large is created by sender.
	large Sender

	delivery delivery
	// try is the attempt of tryWrite as a func value, made once, and tried its result.
	try   func(descriptor uintptr) bool
	tried int
}

// run writes replies in order until the connection closes.
func (w *writer) run() {
	defer close(w.done)
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.connection
	for !c.closed.Load() {
		if count := w.gather(); count > 0 {
			w.write(count)
			continue
		}
		head := c.turns.first()
		if head == nil {
			w.sleepIdle()
			continue
		}
		if head.state.Load() == turnDone {
			if head.reply.Loan != nil { // gather left it alone
				w.delivery.beginWrite()
				err := w.lent.write(w, head)
				if err != nil {
					c.Close(err)
				}
				w.finish(1, err)
			}
			continue
		}
		if onTurn := head.onTurn; onTurn != nil {
			// Everything before was written: gather found head not done.
			head.onTurn = nil
			onTurn()
			continue
		}
		if head.state.CompareAndSwap(turnOpen, turnAwaited) || head.state.Load() == turnAwaited {
			w.sleep()
		}
	}
}

// sleepIdle waits for a turn in an empty queue.
func (w *writer) sleepIdle() {
	c := w.connection
	c.writerIdle.Store(true)
	// The reader pushes before it looks at writerIdle, so one of us sees the other.
	if c.turns.first() != nil {
		c.writerIdle.Store(false) // the reader may have cleared it, but for a later turn than the first
		return
	}
	if c.closed.Load() {
		return
	}
	w.sleep()
}

func (w *writer) sleep() {
	w.delivery.writing = false
	w.mu.Unlock()
	<-w.connection.writerWake
	w.mu.Lock()
}

// gather lists the parts of the replies that are ready at the head, in order, up to one
// with a loan, and returns the number of turns that they belong to. The turns stay queued.
func (w *writer) gather() (count int) {
	w.parts, count = w.list(w.parts[:0], false)
	return count
}

// list is gather into a list of the caller's. A loop takes replies with loans as they
// are: what its socket does not take at once makes the connection heavy.
func (w *writer) list(parts [][]byte, lent bool) (list [][]byte, count int) {
	w.admitPushes()
	bytes, sent := 0, w.sentBytes
	for t := w.connection.turns.first(); t != nil; t = t.next.Load() {
		if count == batchTurnsMax || bytes >= batchBytesMax || t.state.Load() != turnDone || t.reply.Loan != nil && !lent {
			break
		}
		for _, part := range t.reply.Parts {
			skipped := min(sent, len(part))
			sent -= skipped
			if part = part[skipped:]; len(part) > 0 {
				parts = append(parts, part)
				bytes += len(part)
			}
		}
		count++
	}
	return parts, count
}

// write writes what gather listed and finishes the count turns. A failure closes the connection before they are released.
func (w *writer) write(count int) {
	c := w.connection
	metrics := c.listener.options.Metrics
	w.delivery.beginWrite()
	c.progress.writes.Add(1) // odd: a batch is under way
	var err error
	if len(w.parts) > 0 {
		var n int64
		n, err = w.writeParts()
		metrics.countSent(int(n), 0)
		clear(w.parts) // hold no reply's memory
		if cap(w.parts) > partsKept {
			w.parts = nil
		}
	}
	c.progress.writes.Add(1) // even: done
	if err != nil {
		c.Close(err)
	}
	w.finish(count, err)
}

// finish counts the first count replies, whether their write succeeded or not, and settles them.
func (w *writer) finish(count int, err error) {
	c := w.connection
	metrics := c.listener.options.Metrics.local()
	metrics.Writes.Add(1)
	if err == nil {
		metrics.Replies.Add(int64(count))
	}
	w.settle(count)
}

// settle gives the memory of the first count replies back and takes their turns from
// the queue.
func (w *writer) settle(count int) {
	c := w.connection
	w.wrote = true
	var requestBytes int64
	w.delivery.beginRelease(count)
	for range count {
		w.pushedLast = c.turns.first().pushed
		t := c.turns.take()
		w.answered = w.answered || !t.reply.Greeting
		if w.sentBytes > 0 {
			for _, part := range t.reply.Parts {
				w.sentBytes -= min(w.sentBytes, len(part))
			}
		}
		requestBytes += t.requestBytes
		t.onTurn = nil // completed before its turn came
		w.delivery.own = t.woke
		t.releaseReply()
	}
	w.delivery.writtenAt = 0
	c.pendingBytes.Add(-requestBytes)
	c.countPending(int64(-count))
	if c.readerWaits.Load() && c.readerWaits.Swap(false) {
		c.wakeReader()
	}
}
