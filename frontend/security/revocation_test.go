package security

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/meta"
)

func (p *issuingPort) replaceLeakedPassword() {
	credentials, err := PasswordCredentials(p.image.Load().Access(), "alice", "SCRAM-SHA-256", "new")
	if err != nil {
		p.t.Fatal(err)
	}
	p.alter(meta.AlterAccess{Credentials: credentials}.EndingLogins())
}

func TestDeletionRevokesLogins(t *testing.T) {
	remove := func(p *issuingPort, user string, mechanism int8) {
		p.alter(meta.AlterAccess{Credentials: []meta.Credential{{User: user, Mechanism: mechanism}}})
	}
	for name, c := range map[string]struct {
		change func(*issuingPort)
		ends   bool
	}{
		"deleted":                 {(*issuingPort).deleteAlice, true},
		"deleted and created":     {func(p *issuingPort) { p.deleteAlice(); p.addUser("alice", "salt", iterationsMin) }, true},
		"new password":            {func(p *issuingPort) { p.addUser("alice", "pepper", iterationsMin) }, false},
		"other mechanism deleted": {func(p *issuingPort) { remove(p, "alice", scramSHA512) }, false},
		"other user deleted":      {func(p *issuingPort) { p.addUser("bob", "salt", iterationsMin); remove(p, "bob", scramSHA256) }, false},
		"own mechanism deleted": {func(p *issuingPort) {
			p.alter(meta.AlterAccess{Credentials: []meta.Credential{{User: "alice", Mechanism: scramSHA256}, verifierFor(t, scramSHA512, secret)}})
		}, true},
		"leaked password replaced": {(*issuingPort).replaceLeakedPassword, true},
		"same credential stored again": {func(p *issuingPort) {
			p.alter(meta.AlterAccess{Credentials: p.image.Load().Access().Credentials}.EndingLogins())
		}, false},
		"changed in a snapshot": {func(p *issuingPort) {
			before := p.image.Load()
			p.addUser("alice", "pepper", iterationsMin)
			p.authority.ObserveMetadata(before, p.image.Load().WithIndex(before.Index+2), nil)
		}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := openIssuingPort(t)
			p.mechanisms = append(p.mechanisms, mechanismPlain)
			plain, _ := p.connect()
			if _, err := p.login(plain, mechanismPlain, "\x00alice\x00"+secret); err != nil {
				t.Fatal(err)
			}
			c.change(p)
			synctest.Wait()
			if plain.conn.(*testConn).closeReason() != nil {
				t.Errorf("%s: a user who deletes itself gets no time for the response", name)
			}
			for mechanism, s := range map[string]*Session{"SCRAM": p.alice, "PLAIN": plain} {
				if err := s.Admit(false); (err != nil) != c.ends {
					t.Errorf("%s, %s: the next request gets %v", name, mechanism, err)
				}
				advance(2 * time.Second)
				if reason := s.conn.(*testConn).closeReason(); (reason != nil) != c.ends {
					t.Errorf("%s, %s: the idle connection has the close reason %v", name, mechanism, reason)
				}
			}
		})
	}
}

func TestLoginThatOverlapsADeletionFails(t *testing.T) {
	p := openIssuingPort(t)
	s, _ := p.connect()
	client, message, _ := scram.Auth{User: "alice", Pass: secret}.AsSha256Mechanism().Authenticate(t.Context(), "")
	begun := s.Begin("SCRAM-SHA-256")
	message, _, stepped := s.Step(t.Context(), message)
	_, message, proved := client.Challenge(message)
	if err := errors.Join(begun, stepped, proved); err != nil {
		t.Fatal(err)
	}
	outdated := p.image.Load()
	p.deleteAlice()
	if _, _, err := s.Step(t.Context(), message); err == nil {
		t.Error("an exchange that began before the deletion has succeeded")
	}
	p.image.Store(outdated) // the broker gets an image after it was observed
	p.expectLogin(scram.Auth{User: "alice", Pass: secret}, "")
}

// The broker gets an image after it was observed. A login in between must not get the context of the new password.
func TestReplacedPasswordFailsBeforeTheBrokerHasTheImage(t *testing.T) {
	p := openIssuingPort(t)
	p.mechanisms = append(p.mechanisms, mechanismPlain)
	outdated := p.image.Load()
	p.replaceLeakedPassword()
	p.image.Store(outdated)
	p.expectLogin(scram.Auth{User: "alice", Pass: secret}, "")
	plain, _ := p.connect()
	if _, err := p.login(plain, mechanismPlain, "\x00alice\x00"+secret); err == nil {
		t.Error("PLAIN accepts the old password")
	}
}

func TestIdleTokenConnectionEnds(t *testing.T) {
	for name, end := range map[string]func(*issuingPort){
		"owner deleted": (*issuingPort).deleteAlice,
		"revoked":       func(p *issuingPort) { p.expireAfter(-1) },
		"expired":       func(p *issuingPort) { p.nowMillis.Add(2 * dayMillis) },
	} {
		synctest.Test(t, func(t *testing.T) {
			p := openIssuingPort(t)
			conn := p.expectLogin(p.auth(), "User:alice").conn.(*testConn)
			advance(2 * time.Second)
			before := conn.closeReason()
			end(p)
			advance(2 * time.Second)
			if before != nil || conn.closeReason() == nil {
				t.Errorf("%s: close reason %v before, %v after", name, before, conn.closeReason())
			}
		})
	}
}

// A proxy sends the requests of several users over one connection.
func TestRevocationWatchFollowsTheLatestLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openIssuingPort(t)
		p.addUser("bob", "salt", iterationsMin)
		var watch RevocationWatch
		defer watch.Stop()
		conn := new(testConn)
		watch.Follow(p.alice, conn.Close)
		p.deleteAlice()
		watch.Follow(p.expectLogin(scram.Auth{User: "bob", Pass: secret}, "User:bob"), conn.Close)
		advance(2 * time.Second)
		if reason := conn.closeReason(); reason != nil {
			t.Error(reason)
		}
	})
}
