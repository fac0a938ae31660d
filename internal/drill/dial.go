package drill

import (
	"context"
	"net"
	"time"
)

// dial bounds connecting and the first response. A frozen broker still accepts
// connections, and franz-go would wait 10 s for its ApiVersions response.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return handshakeConn{conn, time.AfterFunc(time.Second, func() { conn.Close() })}, nil
}

type handshakeConn struct {
	net.Conn
	timeout *time.Timer
}

func (c handshakeConn) Read(p []byte) (int, error) {
	defer c.timeout.Stop()
	return c.Conn.Read(p)
}
