package security

import (
	"bytes"
	"crypto/x509"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/frontend"
	"ringlog/meta"
)

const secret = "correct-horse"

// testPort is a listener with its own metadata and audit log.
type testPort struct {
	*Listener
	t     *testing.T
	image atomic.Pointer[meta.Image] // the timers of sessions read it
	log   bytes.Buffer
}

func openPort(t *testing.T, protocol string, settings Settings) *testPort {
	t.Helper()
	p := &testPort{t: t}
	image, _, _, _ := meta.Apply(meta.NewImage(), 1, meta.FormatCluster{ClusterID: "c"})
	p.image.Store(image)
	a, err := settings.NewAuthority()
	if err == nil {
		a.Image, a.Audit = p.image.Load, &Audit{Logger: slog.New(slog.NewTextHandler(&p.log, nil))}
		p.Listener, err = settings.NewListener(a, slog.New(slog.DiscardHandler), protocol, "TEST")
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *testPort) alter(command meta.AlterAccess) {
	p.t.Helper()
	image, _, _, err := meta.Apply(p.image.Load(), p.image.Load().Index+1, command)
	if err != nil {
		p.t.Fatal(err)
	}
	p.authority.ObserveMetadata(p.image.Load(), image, command)
	p.image.Store(image)
}

// addUser stores a SCRAM-SHA-256 credential for secret.
func (p *testPort) addUser(user, salt string, iterations int32) {
	p.t.Helper()
	c, err := withPassword(meta.Credential{User: user, Mechanism: scramSHA256, Iterations: iterations, Salt: meta.Secret(salt)}, secret)
	if err != nil {
		p.t.Fatal(err)
	}
	p.alter(meta.AlterAccess{Credentials: []meta.Credential{c}, DecoyKey: meta.Secret(salt)})
}

// audited returns the audit entries since the last call.
func (p *testPort) audited() string {
	defer p.log.Reset()
	return p.log.String()
}

func (p *testPort) connectFrom(address string) (*Session, *testConn) {
	conn := &testConn{remote: netip.MustParseAddrPort(address)}
	s := p.NewSession(conn)
	p.t.Cleanup(func() { s.Closed(nil) })
	return s, conn
}

func (p *testPort) connect() (*Session, *testConn) { return p.connectFrom("192.0.2.1:1") }

// connectAs returns an authenticated session.
func (p *testPort) connectAs(user string) (*Session, *testConn) {
	s, conn := p.connect()
	s.identity.Store(&identity{principal: userPrefix + user})
	return s, conn
}

// login runs a mechanism that needs one message.
func (p *testPort) login(s *Session, mechanism, message string) (lifetime time.Duration, err error) {
	if err = s.Begin(mechanism); err == nil {
		_, lifetime, err = s.Step(p.t.Context(), []byte(message))
	}
	return lifetime, err
}

// testConn records what a session does to its connection.
type testConn struct {
	frontend.SecureConn
	remote      netip.AddrPort
	certificate *x509.Certificate
	pending     int
	closed      atomic.Pointer[error] // timers close connections
	mutedUntil  time.Time
}

// literalAddress keeps the form in which an address was written.
type literalAddress struct{ netip.AddrPort }

func (literalAddress) Network() string { return "tcp" }

func (c *testConn) RemoteAddr() net.Addr               { return literalAddress{c.remote} }
func (c *testConn) PeerCertificate() *x509.Certificate { return c.certificate }
func (c *testConn) Pending() int                       { return c.pending }
func (c *testConn) Close(reason error)                 { c.closed.Store(&reason) }
func (c *testConn) Mute(until time.Time)               { c.mutedUntil = until }

// closeReason returns nil while the connection is open.
func (c *testConn) closeReason() error {
	if reason := c.closed.Load(); reason != nil {
		return *reason
	}
	return nil
}

// advance moves the clock of a synctest bubble and lets the timers run.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// allow returns an ACL for alice on any host. A name that ends in "..." is a prefix.
func allow(op meta.Operation, resource meta.ACLResource, pattern string) meta.ACL {
	name, prefixed := strings.CutSuffix(pattern, "...")
	return meta.ACL{ACLPattern: meta.ACLPattern{Resource: resource, Name: name, Prefixed: prefixed}, Principal: "User:alice", Host: "*", Operation: op}
}

func deny(op meta.Operation, resource meta.ACLResource, pattern string) meta.ACL {
	acl := allow(op, resource, pattern)
	acl.Deny = true
	return acl
}
