package tlsconn

import (
	"errors"
	"syscall"
)

// ErrKeyUpdates names a limit of crypto/tls that cannot be configured. A Java client at its key limit requests an
// update for each record that it reads until the first reply arrives, so a large response can exceed it.
var ErrKeyUpdates = errors.New("tls: peer sent more than 16 TLS 1.3 key updates in a row, which Go's TLS library rejects; " +
	"on a Java client, raise the security property jdk.tls.keyLimits or use TLS 1.2")

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil && err != syscall.EAGAIN && err.Error() == "tls: too many non-advancing records" { // it has no type
		c.keyUpdatesExceeded.Store(true)
		err = ErrKeyUpdates
	}
	return n, err
}

// KeyUpdatesExceeded reports whether Read has returned ErrKeyUpdates. A concurrent write may fail first, with another error.
func (c *Conn) KeyUpdatesExceeded() bool { return c.keyUpdatesExceeded.Load() }
