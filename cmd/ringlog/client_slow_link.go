package main

import (
	"net"
	"sync"
	"time"
)

// slowLinkConn restarts the read timeout whenever bytes arrive. The Kafka client sets one deadline for a whole response.
// On a slow link, it would discard a large fetch at that deadline and request the same records again without end.
type slowLinkConn struct {
	net.Conn

	mu sync.Mutex
	// timeout is not positive without a deadline, or after one in the past, with which the client cancels a read.
	timeout time.Duration
}

// SetDeadline implements net.Conn.
func (c *slowLinkConn) SetDeadline(deadline time.Time) error {
	if err := c.SetReadDeadline(deadline); err != nil {
		return err
	}
	return c.SetWriteDeadline(deadline)
}

// SetReadDeadline implements net.Conn.
func (c *slowLinkConn) SetReadDeadline(deadline time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timeout = time.Until(deadline)
	return c.Conn.SetReadDeadline(deadline)
}

// Read implements net.Conn.
func (c *slowLinkConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	c.mu.Lock()
	defer c.mu.Unlock()
	if n > 0 && c.timeout > 0 {
		_ = c.Conn.SetReadDeadline(time.Now().Add(c.timeout)) // the next read reports a closed connection
	}
	return n, err
}
