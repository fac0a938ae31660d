package native

import (
	"crypto/x509"
	"errors"
	"log/slog"
	"testing"
	"time"

	"ringlog/frontend"
	"ringlog/frontend/security"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
)

type secureConn struct{ *fakeConn }

func (secureConn) PeerCertificate() *x509.Certificate { return nil }
func (secureConn) Mute(time.Time)                     {}

// guardedSession returns an anonymous session with ACLs on and a produce quota of one byte per second.
func guardedSession(t *testing.T) (*session, *fakeConn) {
	image, _, _, _ := meta.Apply(meta.NewImage(), 1, meta.FormatCluster{ClusterID: "c"})
	image, _, _, _ = meta.Apply(image, 2, meta.AlterAccess{Quotas: []meta.Quota{{QuotaEntity: meta.QuotaEntity{User: meta.QuotaDefault}, Key: security.ProduceRate, Value: 1}}})
	settings := security.Settings{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "allow.everyone.if.no.acl.found": "true"}
	authority, _ := settings.NewAuthority()
	authority.Image = func() *meta.Image { return image }
	listener, err := settings.NewListener(authority, slog.Default(), "PLAINTEXT", "TEST")
	if err != nil {
		t.Fatal(err)
	}
	conn := &fakeConn{t: t, replies: make(chan frontend.Reply, 1000)}
	s := &session{conn: conn, pusher: conn, security: listener.NewSession(secureConn{conn})}
	if err := s.security.Admit(false); err != nil {
		t.Fatal(err)
	}
	return s, conn
}

func TestRequestWithoutARuleIsDenied(t *testing.T) {
	s, _ := guardedSession(t)
	if err := (&call{session: s}).authorize(new(wire.Credit)); !errors.Is(err, security.ErrClusterDenied) {
		t.Errorf("got %v", err)
	}
}

func TestUnreadThrottleNoticesAreBounded(t *testing.T) {
	s, conn := guardedSession(t)
	for range 100 {
		s.security.Charge(security.ProduceRate, "", 1000)
		s.announceThrottle()
	}
	if len(conn.replies) != unreadNoticesMax {
		t.Fatalf("%d notices are queued", len(conn.replies))
	}
	(<-conn.replies).Release()
	if s.announceThrottle(); len(conn.replies) != unreadNoticesMax {
		t.Error("no notice follows one that was read")
	}
}
