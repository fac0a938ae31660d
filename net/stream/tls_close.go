package stream

// A TLS connection ends with close_notify, without which OpenSSL reports a truncated stream. The exception is a client
// that waits for its first reply: it gets only a reset, for the reason that reset gives.

import (
	"errors"
	"os"
	"time"
)

// firstRequestWait tells an idle client from one that is still connecting.
const firstRequestWait = 100 * time.Millisecond

// notifyClose sends close_notify if that takes no wait.
func (c *connection) notifyClose() {
	if c.tls != nil {
		c.tls.NotifyClose()
	}
}

// notifyAfterReplies waits for room in the socket only for a peer that has half-closed, and so reads to the end.
func (c *connection) notifyAfterReplies(reason error) {
	if c.tls != nil && c.halfClosed(reason) {
		_ = c.tls.CloseWrite() // the peer may be gone
	}
	c.notifyClose()
}

// notifyIfIdle precedes a reset. REQUIRES: called by the reader goroutine.
func (c *connection) notifyIfIdle(reason error) {
	if c.tls == nil || c.tls.unserved || !errors.Is(reason, ErrShutdown) {
		return
	}
	_ = c.socket.SetReadDeadline(time.Now().Add(firstRequestWait)) // the read reports a closed socket
	if _, err := c.tls.Read(c.tls.first[:]); errors.Is(err, os.ErrDeadlineExceeded) {
		c.notifyClose()
	}
}

// noteUnserved records how many bytes of requests the connection's owner drops at its end.
func (c *connection) noteUnserved(bytes int) {
	if c.tls != nil && bytes > 0 {
		c.tls.unserved = true
	}
}
