package security

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func (p *issuingPort) logInWithPassword(user string) *Session {
	p.t.Helper()
	return p.expectLogin(scram.Auth{User: user, Pass: secret}, userPrefix+user)
}

func TestRejectedRenewalChangesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		side    func(*issuingPort) *Session // the connection that offers its login to p.alice
		audited bool
	}{
		"another principal": {func(p *issuingPort) *Session {
			p.addUser("bob", "salt", iterationsMin)
			return p.logInWithPassword("bob")
		}, true},
		"another listener": {func(p *issuingPort) *Session {
			p.Listener = new(*p.Listener)
			return p.logInWithPassword("alice")
		}, true},
		"deleted and created again": {func(p *issuingPort) *Session {
			p.deleteAlice()
			p.addUser("alice", "salt", iterationsMin)
			return p.logInWithPassword("alice")
		}, false},
		"after a failed login": {func(p *issuingPort) *Session {
			_, _ = p.authenticate(p.alice, scram.Auth{User: "alice", Pass: "wrong"})
			return p.logInWithPassword("alice")
		}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := openIssuingPort(t)
			side, before := c.side(p), p.alice.who()
			p.audited()
			if p.alice.RenewFrom(side) || p.alice.who() != before {
				t.Errorf("%s: the session was renewed", name)
			}
			if log := p.audited(); strings.Contains(log, "event="+eventFailed+" principal="+side.Principal()) != c.audited {
				t.Errorf("%s: the audit log has %q", name, log)
			}
		})
	}
}

// A session must not outlast a changed password by way of connections that renew each other.
func TestRenewedSessionEndsWithTheOtherLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openIssuingPort(t)
		p.lifetime = time.Hour
		s := p.logInWithPassword("alice")
		advance(20 * time.Minute)
		side := p.logInWithPassword("alice")
		p.addUser("alice", "pepper", iterationsMin)
		advance(30 * time.Minute)
		if !s.RenewFrom(side) || !side.RenewFrom(s) || !s.RenewFrom(s) || s.Remaining() != 30*time.Minute {
			t.Errorf("the session lasts %v, want 30m", s.Remaining())
		}
		advance(30 * time.Minute)
		if s.Admit(false) == nil || side.Admit(false) == nil {
			t.Error("a session outlasts the last login")
		}
	})
}

func TestRenewedSessionIsRevokedWithTheOtherLogin(t *testing.T) {
	for name, c := range map[string]struct {
		side   func(*issuingPort) *Session
		revoke func(*issuingPort)
	}{
		"password": {func(p *issuingPort) *Session { return p.alice }, (*issuingPort).deleteAlice},
		"token":    {func(p *issuingPort) *Session { return p.expectLogin(p.auth(), "User:alice") }, func(p *issuingPort) { p.expireAfter(-1) }},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := openIssuingPort(t)
			s, conn := p.connectAs("alice") // no revocation applies to this login, as to that with an OAuth token
			side := c.side(p)
			renewed := s.RenewFrom(side)
			side.Closed(nil)
			advance(2 * time.Second)
			before := conn.closeReason()
			c.revoke(p)
			advance(2 * time.Second)
			if !renewed || before != nil || conn.closeReason() == nil {
				t.Errorf("%s: renewed: %t; close reason %v before, %v after", name, renewed, before, conn.closeReason())
			}
		})
	}
}
