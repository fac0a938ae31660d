package stream

import (
	"syscall"
	"time"
)

// A direct write sends a response from the goroutine that completes it, usually a shard's, instead of waking the
// connection's writer. The system call costs about as much as the wake-up, and the client is spared a thread handoff.
const (
	directBytesMax = 4 << 10
	// directGap is how long a processor must have had no candidate. A burst is left to the writers: they need only one
	// wake-up for it, and a busy shard should not do their work.
	directGap = 25 * time.Microsecond
)

var clockStart = time.Now()

// sharedDescriptor is a Descriptor whose socket any goroutine may write to until Light.Gone or Light.Start returns.
type sharedDescriptor interface{ Fd() uintptr }

// completeDirectly completes t and writes what the socket takes of its reply, or does nothing and returns false.
func (c *connection) completeDirectly(t *turn) bool {
	if t.state.Load() != turnAwaited || c.pending.Load() != 1 {
		return false
	}
	size := 0
	for _, part := range t.reply.Parts {
		size += len(part)
	}
	if size > directBytesMax || !c.listener.noteDirect() || !c.writer.writeDirectly(t, size) {
		return false
	}
	// A loop that found the writer locked relies on this check.
	if c.pending.Load() > 0 || c.pushes.waiting.Load() {
		c.wakeWriter()
	}
	return true
}

// noteDirect restarts directGap and reports whether it had passed.
func (l *Listener) noteDirect() bool {
	now := time.Since(clockStart)
	return now-time.Duration(l.directAt.Local().Swap(int64(now))) >= directGap
}

func (w *writer) writeDirectly(t *turn, size int) bool {
	if !w.mu.TryLock() {
		return false
	}
	defer w.mu.Unlock()
	c := w.connection
	if c.closed.Load() || c.turns.first() != t || c.pushes.waiting.Load() {
		return false
	}
	heavy := c.heavy.Load()
	if heavy && c.tls != nil { // its writes block
		return false
	}
	t.state.Store(turnDone)
	w.delivery.writingAt, w.delivery.full = time.Duration(w.delivery.readyAt.Load()), false
	if size > 0 {
		if heavy {
			_ = c.raw.Control(w.direct) // fails only when the connection is closed
		} else if c.tls != nil {
			w.sentBytes, _ = c.tls.writeOnLoop(t.reply.Parts) // the next write repeats any error
			c.listener.options.Metrics.countSent(w.sentBytes, 0)
		} else if shared, ok := c.light.descriptor.(sharedDescriptor); ok {
			w.sendFirst(shared.Fd())
		}
		c.listener.noteDirect() // the write's own duration is not a gap
	}
	if w.sentBytes == size {
		c.writerIdle.Store(heavy)
		w.finish(1, nil)
	}
	return true
}

// sendFirst makes one attempt to write the first reply. The writer handles a short write or an error.
func (w *writer) sendFirst(descriptor uintptr) {
	c := w.connection
	data := make([]byte, 0, directBytesMax)
	for _, part := range c.turns.first().reply.Parts {
		data = append(data, part...)
	}
	n, _ := syscall.Write(int(descriptor), data)
	w.sentBytes = max(n, 0)
	c.listener.options.Metrics.countSent(w.sentBytes, 0)
}
