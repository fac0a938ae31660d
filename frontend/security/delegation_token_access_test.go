package security

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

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
			if tokens, _ := s.DescribeTokens(t.Context(), everyOwner); err == nil || len(tokens) > 0 || s.conn.(*testConn).closeReason() == nil {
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
		"expired": func(p *issuingPort) { p.nowMillis.Add(dayMillis) },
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

func TestDelegationTokenForOtherOwnerObeysPossibleDenials(t *testing.T) {
	for _, row := range []struct {
		requester, owner, denied string
		mapped, want             bool
	}{
		{"admin", "CN=7", "CN=#120137", false, false}, {"admin", "CN=a", `CN=\00a`, false, false}, {"admin", "pump", "7", true, false},
		{"admin", "CN=7", "CN=8", false, true}, {"admin", "pump", "CN=#120137", false, true}, {"admin", "alice", "7", true, true}, {"pump", "pump", "7", true, true},
	} {
		p := openIssuingPort(t)
		p.authority.superUsers, p.authority.mapsSubjects = []string{"User:admin"}, row.mapped
		requester, _ := p.connectAs(row.requester)
		p.token, _ = requester.CreateToken(t.Context(), userPrefix+row.owner, nil, -1)
		s := p.expectLogin(p.auth(), userPrefix+row.owner)
		p.alter(meta.AlterAccess{AddACLs: []meta.ACL{forUser("*", allow(meta.OpAll, meta.ACLTopic, "t")), forUser(row.denied, deny(meta.OpRead, meta.ACLTopic, "t"))}})
		if reads, writes := s.Allows(meta.OpRead, meta.ACLTopic, "t"), s.Allows(meta.OpWrite, meta.ACLTopic, "t"); reads != row.want || !writes {
			t.Errorf("%+v: reads %t, writes %t", row, reads, writes)
		}
	}
}

func TestDelegationTokenRequestRate(t *testing.T) {
	p := openIssuingPort(t)
	p.authority.superUsers = []string{"User:admin"}
	synctest.Test(t, func(t *testing.T) {
		request := func(user string) error {
			s := p.sessionFrom("192.0.2.1:1")
			s.identity.Store(&identity{principal: userPrefix + user})
			_, err := s.DescribeTokens(t.Context(), everyOwner)
			return err
		}
		var eve, admin error
		for range 61 * tokenRequestsPerSecond {
			eve, admin = request("eve"), request("admin")
		}
		bob := request("bob")
		advance(time.Second)
		if later := request("eve"); eve != ErrQuota || errors.Join(admin, bob, later) != nil {
			t.Errorf("eve: %v, later %v; admin: %v; bob: %v", eve, later, admin, bob)
		}
	})
}

func TestDelegationTokenSlotsAreReserved(t *testing.T) {
	for total, admitted := range map[int][]string{tokensCrowded - 1: {"eve", "bob", "admin"}, tokensCrowded: {"bob", "admin"}, tokensUnreserved: {"admin"}} {
		p := openIssuingPort(t)
		p.authority.superUsers = []string{"User:admin"}
		ofEve := p.token.Token
		ofEve.Owner = "User:eve"
		p.image.Load().Access().Tokens = append(slices.Repeat([]*meta.Token{&ofEve}, 10), slices.Repeat(p.image.Load().Access().Tokens, total-10)...)
		for _, user := range []string{"eve", "bob", "admin"} {
			s, _ := p.connectAs(user)
			if _, err := s.CreateToken(t.Context(), userPrefix+user, nil, -1); (err == nil) != slices.Contains(admitted, user) {
				t.Errorf("%s at %d tokens: %v", user, total, err)
			}
		}
	}
}

func TestDelegationTokenKeyStrength(t *testing.T) {
	for key, want := range map[string]bool{"": false, secret: true, strings.Repeat("ab", 20): true, "9f86d081884c7d659a2feaa0c55ad015": false} {
		if got := (Settings{tokenSecretKey: key}).HasWeakTokenKey(); got != want {
			t.Errorf("%q: weak is %t", key, got)
		}
	}
}
