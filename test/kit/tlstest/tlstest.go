// Package tlstest has TLS clients that, like OpenSSL and unlike crypto/tls, notice a missing close_notify.
package tlstest

import (
	"crypto/tls"
	"io"
	"net"
	"time"
)

type strictConn struct{ net.Conn }

func (c strictConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err == io.EOF {
		err = io.ErrClosedPipe
	}
	return n, err
}

// Client trusts any server. Its reads return io.EOF only after close_notify, and fail after a minute.
func Client(socket net.Conn) *tls.Conn {
	_ = socket.SetDeadline(time.Now().Add(time.Minute)) // reads report a closed socket
	return tls.Client(strictConn{socket}, &tls.Config{InsecureSkipVerify: true})
}
