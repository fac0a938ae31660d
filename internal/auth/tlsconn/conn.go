// Package tlsconn wraps crypto/tls so that one system call moves many records instead of one.
package tlsconn

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
)

const recordBytes = 16 << 10

// Conn is a TLS connection. It borrows buffers only while data is in transit.
type Conn struct {
	*tls.Conn
	socket  socket
	writing sync.Mutex
	// encrypted is how many bytes at the start of the next write TryWrite has already encrypted.
	encrypted int

	keyUpdatesExceeded atomic.Bool
	notified           sync.Once
}

func wrap(side func(net.Conn, *tls.Config) *tls.Conn, conn net.Conn, config *tls.Config) *Conn {
	c := &Conn{socket: socket{Conn: conn}}
	c.Conn = side(&c.socket, config)
	return c
}

// Client secures a connection to address, whose host is the default server name.
func Client(conn net.Conn, config *tls.Config, address string) *Conn {
	return wrap(tls.Client, conn, ForAddress(config, address))
}

// Server secures an accepted connection.
func Server(conn net.Conn, config *tls.Config) *Conn { return wrap(tls.Server, conn, config) }

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.socket.Conn }

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	n, err := c.WriteParts([][]byte{p}, 0)
	return int(n), err
}

// recordWriters join small parts into one record.
var recordWriters = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, recordBytes) }}

// WriteParts writes the parts, without the first skip bytes of the first. After an error the count is an upper bound.
func (c *Conn) WriteParts(parts [][]byte, skip int) (total int64, err error) {
	if err := c.Handshake(); err != nil { // its messages must not be held back
		return 0, err
	}
	n, err := c.writeRange(parts, skip, math.MaxInt)
	return int64(n), err
}

// writeRange writes at most limit bytes of the parts, after the first skip.
func (c *Conn) writeRange(parts [][]byte, skip, limit int) (total int, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.socket.cork()
	total, err = c.encrypt(parts, skip, limit)
	return total, cmp.Or(err, c.socket.uncork())
}

// encrypt passes the range of writeRange to the corked socket. REQUIRES: c.writing.
func (c *Conn) encrypt(parts [][]byte, skip, limit int) (total int, err error) {
	w := recordWriters.Get().(*bufio.Writer)
	defer recordWriters.Put(w)
	defer w.Reset(nil)
	w.Reset(c.Conn)
	for _, part := range parts {
		if total == limit {
			break
		}
		skipped := min(skip, len(part))
		part, skip = part[skipped:], skip-skipped
		part = part[:min(len(part), limit-total)]
		retried := min(c.encrypted, len(part))
		n, _ := w.Write(part[retried:]) // Flush returns the error
		total, c.encrypted = total+retried+n, c.encrypted-retried
	}
	return total, w.Flush()
}

// NotifyClose sends close_notify, unless a write is in progress or the socket is full.
func (c *Conn) NotifyClose() {
	c.notified.Do(func() {
		if c.writing.TryLock() {
			defer c.writing.Unlock()
			c.socket.notifier.Notify(c.Conn)
		}
	})
}

// Close interrupts a blocked write, or else sends close_notify.
func (c *Conn) Close() error {
	c.NotifyClose()
	return c.socket.Close()
}

// buffersWriter is a connection with its own way to write a list of buffers, which it consumes.
type buffersWriter interface {
	WriteBuffers(parts *net.Buffers) (int64, error)
}

// WriteBuffers is parts.WriteTo(w), which for a Conn would write each part as a record of its own.
func WriteBuffers(w io.Writer, parts *net.Buffers) (int64, error) {
	if own, ok := w.(buffersWriter); ok {
		return own.WriteBuffers(parts)
	}
	c, ok := w.(*Conn)
	if !ok {
		return parts.WriteTo(w)
	}
	n, err := c.WriteParts(*parts, 0)
	clear(*parts)
	*parts = nil
	return n, err
}
