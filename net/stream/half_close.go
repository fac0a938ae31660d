package stream

// With Options.HalfClose, the end of the peer's input does not end a connection that owes replies. A light connection
// moves to goroutines, because its socket would stay readable. The reader finds the end again and waits for the replies.

import (
	"io"
	"time"

	"ringlog/frontend"
)

// halfClosed reports whether a read error leaves the write side in use. TLS returns ErrUnexpectedEOF within a record.
func (c *connection) halfClosed(err error) bool {
	return c.listener.options.HalfClose && (err == io.EOF || err == io.ErrUnexpectedEOF)
}

// hangUpTimeout is how long a stalled connection outlives the end of its input. A peer that has gone looks like one that
// waits for its replies, so the longer time applies only while connections are plentiful. REQUIRES: called by the sweep goroutine.
func (c *connection) hangUpTimeout() time.Duration {
	options := &c.listener.options
	willResume := c.progress.queued.Load() || c.progress.writes.Load()%2 == 1
	if options.HalfClose && willResume && !c.listener.crowded {
		return max(options.FrameTimeout, options.IdleTimeout)
	}
	return options.FrameTimeout
}

// endInput tells the session. REQUIRES: called by the reader goroutine.
func (c *connection) endInput() {
	if session, ok := c.session.(frontend.InputEnder); ok && c.pending.Load() > 0 {
		session.InputEnded()
	}
}

// ReadFailed is called when a read of the socket has returned err, which may be io.EOF. The verdict is End or Move.
func (l *Light) ReadFailed(err error) Verdict {
	c := l.connection
	if c.halfClosed(err) && !c.closed.Load() && c.pending.Load() > 0 {
		return Move
	}
	c.end(err)
	return End
}
