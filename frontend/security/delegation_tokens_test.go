package security

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/meta"
)

const dayMillis = 86_400_000

// issuingPort is its own TokenStore, and has one token of alice.
type issuingPort struct {
	*testPort
	alice             *Session
	token             SignedToken
	nowMillis         atomic.Int64
	unagreed, lagging bool
	cutOff            atomic.Bool
	confirm           func() error
	alterErr          error
}

func (p *issuingPort) ExpiryTime() (int64, bool)     { return p.nowMillis.Load(), !p.unagreed }
func (p *issuingPort) MayLag() bool                  { return p.lagging }
func (p *issuingPort) Confirm(context.Context) error { return p.confirm() }

func (p *issuingPort) TrustedFor() time.Duration {
	if p.cutOff.Load() {
		return 0
	}
	return time.Second
}

func (p *issuingPort) AlterTokens(_ context.Context, command meta.TokenCommand) error {
	image, _, _, err := meta.Apply(p.image.Load(), p.image.Load().Index+1, command)
	if err == nil {
		p.image.Store(image)
		err = p.alterErr
	}
	return err
}

func openIssuingPort(t *testing.T) *issuingPort {
	settings := Settings{tokenSecretKey: "key", authorizer: standardAuthorizer, allowEveryone: "true"}
	p := &issuingPort{testPort: openPort(t, "SASL_PLAINTEXT", settings), confirm: func() error { return nil }}
	p.nowMillis.Store(100 * dayMillis)
	p.FailureDelay = 0
	p.authority.ServeTokens(p)
	p.addUser("alice", "salt", iterationsMin)
	p.alice = p.expectLogin(scram.Auth{User: "alice", Pass: secret}, "User:alice")
	p.alice.who().deniedAs = []string{"User:ALICE"}
	var err error
	if p.token, err = p.alice.CreateToken(t.Context(), "User:alice", nil, -1); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *issuingPort) auth() scram.Auth {
	return scram.Auth{User: p.token.ID, Pass: base64.StdEncoding.EncodeToString([]byte(p.token.HMAC)), IsToken: true}
}

// authenticate returns the lifetime of the session.
func (p *issuingPort) authenticate(s *Session, auth scram.Auth) (lifetime time.Duration, err error) {
	client, message, _ := auth.AsSha256Mechanism().Authenticate(p.t.Context(), "")
	err = s.Begin("SCRAM-SHA-256")
	for done := false; err == nil && !done; {
		if message, lifetime, err = s.Step(p.t.Context(), message); err == nil {
			done, message, err = client.Challenge(message)
		}
	}
	return lifetime, err
}

// expectLogin takes an empty principal for a failure.
func (p *issuingPort) expectLogin(auth scram.Auth, principal string) *Session {
	p.t.Helper()
	s, _ := p.connect()
	if _, err := p.authenticate(s, auth); s.Principal() != principal || (err == nil) != (principal != "") {
		p.t.Fatalf("logged in as %q, want %q: %v\n%s", s.Principal(), principal, err, p.audited())
	}
	return s
}

func (p *issuingPort) expireAfter(millis int64) {
	if _, err := p.alice.ExpireToken(p.t.Context(), []byte(p.token.HMAC), millis); err != nil {
		p.t.Fatal(err)
	}
}

func (p *issuingPort) deleteAlice() {
	p.alter(meta.AlterAccess{Credentials: []meta.Credential{{User: "alice", Mechanism: scramSHA256}}})
}

func TestDelegationTokenEndsLoginsAndSessions(t *testing.T) {
	lostByRestore := func(periodMillis int64) func(*issuingPort) {
		return func(p *issuingPort) {
			backup := p.image.Load()
			p.expireAfter(periodMillis)
			p.authority.Withdraw([]meta.Withdrawal{meta.NewWithdrawal(backup.Access(), p.image.Load().Access())})
			p.image.Store(backup)
		}
	}
	for name, end := range map[string]func(*issuingPort){
		"revoked":         func(p *issuingPort) { p.expireAfter(-1) },
		"expired":         func(p *issuingPort) { p.nowMillis.Add(dayMillis) },
		"clock corrected": func(p *issuingPort) { p.nowMillis.Add(-dayMillis) },
		"owner deleted":   (*issuingPort).deleteAlice,
		"revocation lost": lostByRestore(-1),
		"shortening lost": lostByRestore(1),
		"owner withdrawn": func(p *issuingPort) {
			p.authority.Withdraw([]meta.Withdrawal{meta.NewWithdrawal(&meta.Access{Credentials: p.image.Load().Access().Credentials}, &meta.Access{})})
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := openIssuingPort(t)
			s := p.expectLogin(p.auth(), "User:alice")
			before := s.Admit(false)
			if end(p); before != nil || s.Admit(false) == nil {
				t.Errorf("the session was admitted with %v before and %v after", before, s.Admit(false))
			}
			p.expectLogin(p.auth(), "")
		})
	}
}

func TestDelegationTokenSession(t *testing.T) {
	p := openIssuingPort(t)
	s := p.expectLogin(p.auth(), "User:alice")
	p.expireAfter(3 * dayMillis)
	for limit, want := range map[time.Duration]time.Duration{0: 72 * time.Hour, time.Hour: time.Hour} {
		p.lifetime = limit
		if lifetime, err := p.authenticate(s, p.auth()); err != nil || lifetime.Round(time.Hour) != want {
			t.Errorf("re-authentication lasts %v, want %v: %v", lifetime, want, err)
		}
	}
	p.alter(meta.AlterAccess{
		AddACLs: []meta.ACL{allow(meta.OpAll, meta.ACLTopic, "t"), forUser("ALICE", deny(meta.OpWrite, meta.ACLTopic, "t"))},
		Quotas:  []meta.Quota{{QuotaEntity: meta.QuotaEntity{User: "alice"}, Key: "producer_byte_rate", Value: 1}},
	})
	if !s.Allows(meta.OpRead, meta.ACLTopic, "t") || s.Check(meta.OpWrite, meta.ACLTopic, "t") == nil || !strings.Contains(p.audited(), "token="+p.token.ID) {
		t.Error("the owner's ACLs must apply under every spelling, and the audit log must name the token")
	}
	if s.Charge(ProduceRate, "", 1000); s.Throttle() == 0 {
		t.Error("the owner's quota does not apply")
	}
}

func TestDelegationTokenAndUserOfOneName(t *testing.T) {
	p := openIssuingPort(t)
	id, mac := p.token.ID, p.auth().Pass
	p.addUser(id, "salt", iterationsMin)
	p.expectLogin(p.auth(), "User:alice")
	p.expectLogin(scram.Auth{User: id, Pass: secret}, "User:"+id)
	p.confirm = func() error { panic("a client without the HMAC reached the controller") }
	for _, auth := range []scram.Auth{
		{User: id, Pass: secret, IsToken: true}, {User: id, Pass: mac}, {User: mac, Pass: id, IsToken: true},
		{User: newTokenID(), Pass: mac, IsToken: true}, {User: id, Pass: mac, IsToken: true, Zid: "admin"},
	} {
		p.expectLogin(auth, "")
	}
	if strings.Contains(p.audited(), mac[:20]) {
		t.Error("the audit log has the HMAC")
	}
}

func TestDelegationTokenUnderAnotherKey(t *testing.T) {
	p := openIssuingPort(t)
	p.authority.issuer.key = "rotated"
	p.expectLogin(p.auth(), "")
	tokens, _ := p.alice.DescribeTokens(t.Context(), func(string) bool { return true })
	if !strings.Contains(p.audited(), tokenSecretKey) || p.authority.TokensOfOtherKeys() != 1 || tokens[0].HMAC != "" {
		t.Error("the other key is not reported")
	}
	p.expectLogin(scram.Auth{User: p.token.ID, Pass: base64.StdEncoding.EncodeToString(p.authority.issuer.sign(p.token.ID)), IsToken: true}, "")
	p.expireAfter(-1)
}

func TestDelegationTokenOnLaggingBroker(t *testing.T) {
	p := openIssuingPort(t)
	with := p.image.Load()
	p.expireAfter(-1)
	without := p.image.Load()
	p.confirm = func() error { p.image.Store(with); return nil }
	p.expectLogin(p.auth(), "User:alice")
	p.lagging, p.confirm = true, func() error { return context.DeadlineExceeded }
	if s := p.expectLogin(p.auth(), ""); s.conn.(*testConn).closeReason() == nil {
		t.Error("the client is not disconnected, and so would not retry")
	}
	p.confirm = func() error { p.image.Store(without); return nil }
	p.expectLogin(p.auth(), "")
}

func TestDelegationTokenRemovalNeedsAgreedTime(t *testing.T) {
	p := openIssuingPort(t)
	p.nowMillis.Add(dayMillis)
	for _, p.unagreed = range []bool{true, false} {
		if err := p.authority.RemoveExpiredTokens(t.Context()); err != nil || (p.image.Load().Access().Token(p.token.ID) != nil) != p.unagreed {
			t.Errorf("unagreed %t: %v", p.unagreed, err)
		}
	}
}

func TestDelegationTokenLimitIgnoresExpiredTokens(t *testing.T) {
	p := openIssuingPort(t)
	var err error
	for err == nil {
		_, err = p.alice.CreateToken(t.Context(), "User:alice", nil, 1)
	}
	p.nowMillis.Add(1)
	if _, later := p.alice.CreateToken(t.Context(), "User:alice", nil, 1); !errors.Is(err, meta.ErrTokenLimit) || later != nil {
		t.Errorf("at the limit: %v; after expiry: %v", err, later)
	}
}

func TestDelegationTokenRequestsAreRestricted(t *testing.T) {
	p := openIssuingPort(t)
	expect := func(s *Session, want error) {
		t.Helper()
		_, err := s.CreateToken(t.Context(), "User:alice", nil, -1)
		if tokens, _ := s.DescribeTokens(t.Context(), func(string) bool { return true }); !errors.Is(err, want) || len(tokens) > 0 {
			t.Errorf("%d visible tokens and %v, want %v", len(tokens), err, want)
		}
	}
	eve, _ := p.connectAs("eve")
	expect(eve, ErrTokenDenied) // despite allow.everyone.if.no.acl.found
	expect(nil, ErrTokenConnection)
	expect(p.expectLogin(p.auth(), "User:alice"), ErrTokenConnection)
	expect(p.authority.Delegated(Delegation{Principal: []byte("User:alice")}, nil), ErrTokenConnection)
	p.authority.issuer.key = ""
	expect(p.alice, ErrTokensDisabled)
	p.expectLogin(p.auth(), "")
	p.deleteAlice()
	expect(p.alice, meta.ErrTokenRequester)
}

func TestDelegationTokenSettings(t *testing.T) {
	for name, value := range map[string]string{tokenSecretKey: "${env:KEY}", tokenExpiryTime: "0", tokenMaxLifetime: "-1", tokenCheckPeriod: "soon"} {
		if _, err := (Settings{tokenSecretKey: "key", name: value}).NewAuthority(); !strings.Contains(fmt.Sprint(err), name) {
			t.Errorf("%s=%s: %v", name, value, err)
		}
	}
}

func TestDelegationTokensNeedReviewBeforeKeptLogs(t *testing.T) {
	access := &meta.Access{Tokens: []*meta.Token{{ID: "t"}}}
	if _, err := (Settings{}).ProtectKeptLogs(access, accessDigest(&meta.Access{})); !strings.Contains(fmt.Sprint(err), "token list") {
		t.Errorf("an approval from before the token gives %v", err)
	}
}

func TestDelegationTokenSessionClosesWithoutQuorum(t *testing.T) {
	for name, serves := range map[string]func(*Session) bool{
		"request": func(s *Session) bool { return s.Admit(false) == nil },
		"fetch":   func(s *Session) bool { return s.CheckTopic(meta.OpRead, meta.TopicID{}, "t") == nil },
		"idle":    func(s *Session) bool { advance(time.Minute); return s.conn.(*testConn).closeReason() == nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			p := openIssuingPort(t)
			s := p.expectLogin(p.auth(), "User:alice")
			before := serves(s)
			if p.cutOff.Store(true); !before || serves(s) || !errors.Is(s.conn.(*testConn).closeReason(), errTokenUnconfirmed) || !serves(p.alice) {
				t.Errorf("%s: only the token's connection must close, and only without a quorum", name)
			}
		})
	}
}

type unconfirmedError struct{ error }

func (unconfirmedError) Committed() bool { return true }

func TestUnconfirmedTokenRevocationIsAudited(t *testing.T) {
	for failure, want := range map[error]bool{context.Canceled: false, unconfirmedError{context.Canceled}: true} {
		p := openIssuingPort(t)
		p.alterErr = fmt.Errorf("wrapped: %w", failure)
		_, err := p.alice.ExpireToken(t.Context(), []byte(p.token.HMAC), -1)
		if got := strings.Contains(p.audited(), "expire delegation token"); got != want || !errors.Is(err, failure) {
			t.Errorf("audited: %t, want %t: %v", got, want, err)
		}
	}
}
