package security

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/meta"
)

func everyOwner(string) bool { return true }

func TestDelegationTokenNeedsCurrentPassword(t *testing.T) {
	for _, recreated := range []bool{false, true} {
		p := openIssuingPort(t)
		direct, _ := p.connect()
		if err := direct.Login(t.Context(), "alice", secret, ""); err != nil {
			t.Fatal(err)
		}
		if _, err := direct.DescribeTokens(t.Context(), everyOwner); err != nil {
			t.Fatal(err)
		}
		sessions := []*Session{direct, p.expectLogin(scram.Auth{User: "alice", Pass: secret}, "User:alice")}
		if recreated {
			p.deleteAlice()
		}
		p.addUser("alice", "other salt", iterationsMin)
		for _, s := range sessions {
			_, err := s.CreateToken(t.Context(), "User:alice", nil, -1)
			if tokens, _ := s.DescribeTokens(t.Context(), everyOwner); err == nil || len(tokens) > 0 || s.conn.(*testConn).closed == nil {
				t.Errorf("recreated %t: a connection with the old password reads %d tokens and creates one with %v", recreated, len(tokens), err)
			}
		}
	}
}

// rotatingStore changes alice's password just before each commit.
type rotatingStore struct{ *issuingPort }

func (r rotatingStore) AlterTokens(ctx context.Context, command meta.TokenCommand) error {
	r.addUser("alice", "other salt", iterationsMin)
	return r.issuingPort.AlterTokens(ctx, command)
}

func TestDelegationTokenCommittedAfterPasswordChange(t *testing.T) {
	p := openIssuingPort(t)
	p.authority.ServeTokens(rotatingStore{p})
	if token, err := p.alice.CreateToken(t.Context(), "User:alice", nil, -1); err == nil || token.HMAC != "" {
		t.Errorf("the client got the HMAC: %v", err)
	}
}

func TestDelegationTokenForSubjectWithSeveralSpellings(t *testing.T) {
	p := openIssuingPort(t)
	p.authority.superUsers = []string{"User:alice"}
	for owner, want := range map[string]error{
		"SERIALNUMBER=7,CN=pump": ErrTokenDenied, "2.5.4.5=#130137,CN=pump": ErrTokenDenied, `CN=a\=b`: ErrTokenDenied, "CN=a=b": ErrTokenDenied,
		"bob": nil, "Ym9iYg==": nil, "CN=pump,O=plant": nil, "UID=pump,DC=plant,DC=test": nil,
	} {
		if _, err := p.alice.CreateToken(t.Context(), userPrefix+owner, nil, -1); !errors.Is(err, want) {
			t.Errorf("for %s: %v, want %v", owner, err, want)
		}
		self, _ := p.connectAs(owner)
		if _, err := self.CreateToken(t.Context(), userPrefix+owner, nil, -1); err != nil {
			t.Errorf("by %s: %v", owner, err)
		}
	}
}

func TestDelegationTokenInheritsNoCachedGrant(t *testing.T) {
	p := openIssuingPort(t)
	p.alter(meta.AlterAccess{AddACLs: []meta.ACL{allow(meta.OpAll, meta.ACLTopic, "t"), forUser("ALICE", deny(meta.OpRead, meta.ACLTopic, "t"))}})
	s := p.expectLogin(scram.Auth{User: "alice", Pass: secret}, "User:alice")
	before := s.CheckTopic(meta.OpRead, meta.TopicID{}, "t")
	_, err := p.authenticate(s, p.auth())
	if after := s.CheckTopic(meta.OpRead, meta.TopicID{}, "t"); before != nil || err != nil || after == nil {
		t.Errorf("before: %v; re-authentication: %v; after: %v", before, err, after)
	}
}

// A fetch that has waited calls CheckTopic again, but not Admit.
func TestDelegationTokenEndsWaitingFetch(t *testing.T) {
	for name, end := range map[string]func(*issuingPort){
		"revoked": func(p *issuingPort) { p.expireAfter(-1) },
		"expired": func(p *issuingPort) { p.nowMillis += dayMillis },
	} {
		p := openIssuingPort(t)
		s := p.expectLogin(p.auth(), "User:alice")
		before := s.CheckTopic(meta.OpRead, meta.TopicID{}, "t")
		end(p)
		if after := s.CheckTopic(meta.OpRead, meta.TopicID{}, "t"); before != nil || after == nil {
			t.Errorf("%s: %v before and %v after", name, before, after)
		}
	}
}

func TestDelegationTokenDisclosureIsAudited(t *testing.T) {
	p := openIssuingPort(t)
	p.authority.superUsers = []string{"User:admin"}
	for user, want := range map[string]bool{"admin": true, "alice": false, "eve": false} {
		s, _ := p.connectAs(user)
		p.audited()
		if _, err := s.DescribeTokens(t.Context(), everyOwner); err != nil || strings.Contains(p.audited(), "User:alice") != want {
			t.Errorf("%s: want an audit entry %t: %v", user, want, err)
		}
	}
}

func TestDelegationTokenPeriodsAreUnusedWithoutKey(t *testing.T) {
	a, err := Settings{tokenMaxLifetime: "-1", tokenCheckPeriod: "0"}.NewAuthority()
	if err != nil || a.ServeTokens(nil) <= 0 {
		t.Errorf("settings that earlier releases accept give %v", err)
	}
}
