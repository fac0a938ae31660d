package frontend

import (
	"crypto/x509"
	"errors"
	"time"
)

// ErrHandshake is the reason for closing a connection whose TLS handshake failed.
var ErrHandshake = errors.New("frontend: TLS handshake failed")

// SecureConn is a Conn that supports authentication and quotas.
type SecureConn interface {
	Conn
	// PeerCertificate returns the verified client certificate, or nil. REQUIRES: a frame has arrived.
	PeerCertificate() *x509.Certificate
	// Mute delivers no frame before the given time. Responses are still written.
	Mute(until time.Time)
}
