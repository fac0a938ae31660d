// Package security authenticates connections and decides on ACLs and quotas for every frontend.
// An Authority belongs to a broker, a Listener to a port and a Session to a connection.
//
// This package is implementation, and can change in any release.
package security

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/frontend"
	"ringlog/internal/auth/kerberos"
	"ringlog/internal/auth/tlsconn"
	"ringlog/meta"
)

const (
	// FrameBytesMax bounds a request before authentication.
	FrameBytesMax = 64 << 10

	authenticationTimeout = 10 * time.Second
	pipelinedMax          = 8 // requests before authentication
	userPrefix            = "User:"
)

// Errors of authentication.
var (
	ErrAuthentication  = errors.New("security: authentication failed: invalid credentials")
	ErrUnauthenticated = errors.New("security: SASL authentication is required")
	ErrMechanism       = errors.New("security: the SASL mechanism is not enabled")
	ErrState           = errors.New("security: unexpected SASL request")
)

// Authority holds what the listeners of a broker share.
type Authority struct {
	// Image returns the current metadata. It must be set before the first session starts.
	Image func() *meta.Image
	// Audit is nil if nothing is audited.
	Audit   *Audit
	Metrics Metrics
	// Kerberos locates krb5.conf. It must be set before the listeners are configured.
	Kerberos kerberos.Environment
	// Replays is nil unless a listener has GSSAPI.
	Replays *kerberos.ReplayCache
	// KeyStores has the TLS files of all ports.
	KeyStores KeyStores

	enforcing, allowByDefault bool
	mapsSubjects              bool // a port has a RULE in ssl.principal.mapping.rules
	superUsers                []string
	withdrawn                 atomic.Pointer[withdrawn]
	buckets                   buckets
	issuer                    tokenIssuer
	hashes                    hashCache
	revocations               revocations
}

// Metrics count rejections and throttling on all listeners.
type Metrics struct{ AuthenticationFailures, Denials, Throttles, ThrottledMicros atomic.Int64 }

// Enforcing reports whether ACLs are on.
func (a *Authority) Enforcing() bool { return a.enforcing }

// AllowsByDefault reports whether a resource without an ACL is open to everyone.
func (a *Authority) AllowsByDefault() bool { return a.allowByDefault }

// Listener is the security configuration of one port.
type Listener struct {
	// TLS is nil without encryption.
	TLS *tls.Config
	// FailureDelay is how long every failed authentication takes.
	FailureDelay time.Duration
	// Gate, if set, can reject each request that Admit would accept after authentication.
	Gate func(principal string) error

	authority  *Authority
	name       string
	mechanisms []string // none without SASL
	clientAuth tls.ClientAuthType
	rules      []mappingRule
	passwords  map[string]string // from sasl.jaas.config
	tokens     *tokenVerifier
	kerberos   *kerberos.Acceptor
	lifetime   time.Duration
}

type identity struct {
	principal string
	expires   time.Time // zero: never
	stored    storedCredential
	verifier  meta.Secret // the StoredKey of stored at the login, for token requests
	token     string      // id of the delegation token of the login

	// A certificate's subject has several spellings; see identityOf.
	alias    string   // counts like principal, unless it is empty
	deniedAs []string // count for Deny ACLs only
	nameOnly bool     // another user requested the token, so those spellings are unknown

	ticketExpires time.Time // of a Kerberos login, for token requests

	untilRevoked context.Context // see revocations; nil after any other login
}

func (id *identity) is(principal string) bool {
	return principal != "" && (principal == id.principal || principal == id.alias)
}

var (
	anonymous = &identity{principal: userPrefix + "ANONYMOUS"}
	nobody    = new(identity)
)

// Session is safe for concurrent use. A nil Session allows everything.
type Session struct {
	*sessionState
	request *Request // see For
}

// sessionState is shared by all requests of a client.
type sessionState struct {
	listener   *Listener
	conn       frontend.SecureConn // nil for HTTP
	address    netip.Addr
	rejected   error // by the connection rate
	readOnly   bool  // see Caller.ReadOnly
	deadline   *time.Timer
	identity   atomic.Pointer[identity]
	mutedUntil atomic.Pointer[time.Time]
	grants     atomic.Pointer[grants]
	tokenWatch sync.Once
	revocation RevocationWatch
	closed     atomic.Bool

	// unservedSince is when the fetch quota began to hold back records, or nil.
	unservedSince atomic.Pointer[time.Time]

	mu       sync.Mutex // guards the SASL exchange
	exchange exchange
	failed   atomic.Bool

	awaitsLastToken bool // see TryLastToken; guarded by mu
}

// NewSession returns nil for a nil Listener. REQUIRES: conn is a frontend.SecureConn.
func (l *Listener) NewSession(conn frontend.Conn) *Session {
	if l == nil {
		return nil
	}
	s := l.sessionFrom(conn.RemoteAddr().String())
	s.conn = conn.(frontend.SecureConn)
	s.rejected = s.Reserve(ConnectionRate, "", 1)
	if len(l.mechanisms) > 0 {
		s.deadline = time.AfterFunc(authenticationTimeout, func() { conn.Close(ErrUnauthenticated) })
	}
	return s
}

func (l *Listener) sessionFrom(remote string) *Session {
	at, _ := netip.ParseAddrPort(remote)
	return &Session{sessionState: &sessionState{listener: l, address: at.Addr().Unmap().WithZone("")}}
}

// Closed is called when the connection has ended.
func (s *Session) Closed(reason error) {
	if s == nil {
		return
	}
	s.closed.Store(true)
	s.revocation.Stop()
	if s.deadline != nil {
		s.deadline.Stop()
	}
	if errors.Is(reason, frontend.ErrHandshake) || errors.Is(reason, ErrUnauthenticated) && !s.failed.Load() { // Step reports its own failures
		s.auditFailure("", reason)
	}
}

// Mechanisms returns the SASL mechanisms of the listener.
func (s *Session) Mechanisms() []string {
	if s == nil {
		return nil
	}
	return s.listener.mechanisms
}

// NeedsSASL reports whether the client has yet to authenticate.
func (s *Session) NeedsSASL() bool { return len(s.Mechanisms()) > 0 && s.identity.Load() == nil }

// Admit is called for every request; handshake says that it is allowed before authentication.
// An error must close the connection.
func (s *Session) Admit(handshake bool) error {
	if s == nil {
		return nil
	}
	err := s.checkIdentity(handshake)
	if gate := s.listener.Gate; gate != nil && err == nil && !handshake {
		if err = gate(s.principal()); err != nil {
			s.audit(eventDenied, err.Error())
		}
	}
	return err
}

func (s *Session) checkIdentity(handshake bool) error {
	switch id := s.identity.Load(); {
	case s.rejected != nil:
		return s.rejected
	case s.failed.Load(), id != nil && s.listener.authority.isWithdrawn(id.stored):
		return ErrAuthentication
	case id != nil && id.revoked():
		return fmt.Errorf("%w: %w", ErrAuthentication, errRevoked)
	case id != nil && s.closeIfUnconfirmed(id):
		return errTokenUnconfirmed
	case id != nil && !handshake && s.listener.authority.lostToken(id):
		return fmt.Errorf("%w: %w", ErrUnauthenticated, errTokenLost)
	case id != nil && (handshake || id.expires.IsZero() || time.Now().Before(id.expires)):
		return nil
	case id != nil:
		return fmt.Errorf("%w: the session has expired", ErrUnauthenticated)
	case len(s.listener.mechanisms) == 0:
		return s.identify(s.conn.PeerCertificate())
	case handshake && s.conn.Pending() < pipelinedMax:
		return nil
	}
	return ErrUnauthenticated
}

func (s *Session) identify(certificate *x509.Certificate) error {
	if certificate == nil {
		s.identity.Store(anonymous)
		return nil
	}
	subject := subjectOf(certificate)
	if err := tlsconn.CheckSubject(certificate); err != nil {
		s.auditFailure(subject.java, err)
		return ErrAuthentication
	}
	id := identityOf(s.listener.rules, subject)
	if id == nil {
		s.auditFailure(subject.java, errors.New("no principal mapping rule matches"))
		return ErrAuthentication
	}
	s.identity.Store(id)
	return nil
}

// who returns nobody before authentication.
func (s *Session) who() *identity { return cmp.Or(s.identity.Load(), nobody) }

// principal is empty before authentication.
// Principal returns who is connected, or "" on a nil session.
func (s *Session) Principal() string {
	if s == nil {
		return ""
	}
	return s.principal()
}

func (s *Session) principal() string { return s.who().principal }

func (s *Session) access() *meta.Access { return s.listener.authority.Image().Access() }
