package stream

import (
	"fmt"
	"net"

	"ringlog/internal/auth/tlsconn"
)

// Share returns a Listener for a port that another protocol owns. It serves the connections that are passed to Adopt, without Options.Loops.
func Share(addr net.Addr, options Options) (*Listener, error) {
	options.Loops = nil
	options.EnsureDefaults()
	if err := options.Validate(); err != nil {
		return nil, fmt.Errorf("stream: options of listener %s: %w", addr, err)
	}
	return newListener(addr, options), nil
}

// Adopt takes over a TCP connection and the bytes that were already read from it. It closes one that is of another kind,
// or that is not encrypted exactly if Options.TLS is set.
func (l *Listener) Adopt(conn net.Conn, read []byte) {
	var secured *tlsConn
	if c, ok := conn.(*tlsconn.Conn); ok {
		secured, conn = &tlsConn{Conn: c}, c.NetConn()
	}
	socket, ok := conn.(*net.TCPConn)
	if !ok || (secured == nil) != (l.options.TLS == nil) {
		_ = conn.Close()
		return
	}
	l.admit(socket, secured, read)
}
