package perf

import (
	"context"
	"net"
	"time"
)

// Dialer opens every broker connection of a run. The connection it returns is ready
// for requests, with any TLS handshake and authentication done. A nil Dialer uses plain TCP.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// DialContext opens one connection.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if d != nil {
		return d(ctx, network, address)
	}
	dialer := net.Dialer{Timeout: 30 * time.Second, KeepAlive: -1} // keep-alive probes would disturb idle connections
	dialer.SetMultipathTCP(false)
	return dialer.DialContext(ctx, network, address)
}

// transportOf returns the connection underneath TLS.
func transportOf(socket net.Conn) net.Conn {
	if wrapper, ok := socket.(interface{ NetConn() net.Conn }); ok {
		return wrapper.NetConn()
	}
	return socket
}
