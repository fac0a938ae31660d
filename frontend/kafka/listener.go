package kafka

import (
	"strconv"

	"ringlog/frontend"
	"ringlog/frontend/security"
	"ringlog/meta"
)

// Listener describes one of the broker's named listeners.
type Listener struct {
	// Name identifies the same network on every broker.
	Name string
	// Host and Port are this broker's advertised address on that network.
	Host string
	Port int32
	// Security is nil for a listener without authentication, ACLs and quotas.
	Security *security.Listener
}

// ForListener returns the protocol for one listener. Its clients are given broker addresses of
// that listener. Limits, fetch sessions and metrics are shared with p.
func (p *Protocol) ForListener(l Listener) frontend.Protocol { return &listenerProtocol{p, l} }

type listenerProtocol struct {
	*Protocol
	listener Listener
}

// NewSession implements frontend.Protocol.
func (p *listenerProtocol) NewSession(conn frontend.Conn) frontend.Session {
	s := p.Protocol.NewSession(conn).(*session)
	s.listener = &p.listener
	s.security = p.listener.Security.NewSession(conn)
	return s
}

// address returns the address at which this session's client reaches b.
func (s *session) address(b *meta.Broker) (host string, port int32) {
	if s.relayed { // such requests travel between brokers by id
		return strconv.Itoa(int(b.ID)), b.Port
	}
	if s.listener == nil {
		return b.Host, b.Port
	}
	if b.ID == s.protocol.broker.NodeID() {
		return s.listener.Host, s.listener.Port
	}
	host, port, _ = b.Endpoint(s.listener.Name)
	return host, port
}
