package gateway

import (
	"context"
	"crypto/x509"
	"net"
	"net/netip"
	"slices"
	"time"

	"ringlog/frontend"
	"ringlog/frontend/security"
)

// relayConn is a connection that carries one request and its response.
type relayConn struct {
	user     *security.Session
	from     netip.Addr
	cancel   context.CancelCauseFunc
	onTurn   func()
	response chan []byte
}

var _ security.DelegatedConn = (*relayConn)(nil)

// await starts the request that the session has received, and waits for its response.
func (c *relayConn) await(ctx context.Context) ([]byte, error) {
	if c.onTurn != nil {
		c.onTurn()
	}
	select {
	case response := <-c.response:
		return response, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Turn implements frontend.Conn.
func (c *relayConn) Turn(onTurn func()) frontend.Turn {
	c.onTurn = onTurn
	return c
}

// Complete implements frontend.Turn. A shard may call it, so another goroutine makes the copy.
func (c *relayConn) Complete(reply frontend.Reply) {
	go func() {
		response := slices.Concat(reply.Parts...)
		if reply.Release != nil {
			reply.Release()
		}
		c.response <- response
	}()
}

func (c *relayConn) User() *security.Session            { return c.user }
func (c *relayConn) Pending() int                       { return 0 }
func (c *relayConn) RemoteAddr() net.Addr               { return &net.TCPAddr{IP: c.from.AsSlice()} }
func (c *relayConn) LocalAddr() net.Addr                { return new(net.TCPAddr) }
func (c *relayConn) Close(reason error)                 { c.cancel(reason) }
func (c *relayConn) PeerCertificate() *x509.Certificate { return nil }
func (c *relayConn) Mute(time.Time)                     {}
