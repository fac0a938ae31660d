package securitytest

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/clientauth"
	"ringlog/internal/auth/securedial"
	wire "ringlog/internal/nativewire"
)

// nativeConn is a connection on which a user has logged in.
type nativeConn struct {
	net.Conn
	f *fixture
}

func (f *fixture) connectAlice() nativeConn { return f.connectNative(f.as("alice")) }

func (f *fixture) connectNative(config clientauth.Config) nativeConn {
	conn := must(config.Native(new(net.Dialer).DialContext)(f.ctx, "tcp", f.server.NativeAddr()))
	f.Cleanup(func() { _ = conn.Close() })
	check(conn.SetDeadline(time.Now().Add(devcluster.Timeout)))
	must(conn.Write(nativeHello("")))
	readNative(conn)
	return nativeConn{conn, f}
}

func (c nativeConn) call(kind wire.Kind, request, response wire.Message) error {
	var h wire.Header
	body, err := securedial.Exchange(c, nativeFrame(kind, request), wire.HeaderBytes, func(header []byte) int {
		h = must(wire.ParseHeader(header))
		return h.Length - wire.HeaderBytes
	})
	switch {
	case err != nil:
		return err
	case h.Code != 0:
		return h.Code
	}
	return new(wire.Codec).Decode(body, response)
}

func (c nativeConn) authenticate(mechanism string, token []byte) ([]byte, error) {
	var response wire.Authenticate
	err := c.call(wire.KindAuthenticate, &wire.Authenticate{Mechanism: mechanism, Token: token}, &response)
	return response.Token, err
}

func (c nativeConn) logIn(credentials sasl.Mechanism) error {
	return securedial.LogIn(c.f.ctx, credentials, "", c.authenticate)
}

// remaining returns an error if the connection is no longer served.
func (c nativeConn) remaining() (time.Duration, error) {
	var session wire.Session
	err := c.call(wire.KindSession, &wire.Empty{}, &session)
	return time.Duration(session.RemainingMillis) * time.Millisecond, err
}

func TestSecondNativeLogin(t *testing.T) {
	t.Parallel()
	public, key, _ := ed25519.GenerateKey(nil)
	keys := filepath.Join(t.TempDir(), "jwks")
	check(os.WriteFile(keys, must(json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public}}})), 0o600))
	f := start(t, enableTokens, "connections.max.reauth.ms=10h", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url=file://"+keys, "sasl.oauthbearer.expected.issuer=idp", "sasl.oauthbearer.expected.audience=log")
	bearer := func(user string, lifetime time.Duration) sasl.Mechanism {
		claims := jwt.Claims{Subject: user, Issuer: "idp", Audience: jwt.Audience{"log"}, Expiry: jwt.NewNumericDate(time.Now().Add(lifetime))}
		signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil))
		return oauth.Auth{Token: must(jwt.Signed(signer).Claims(claims).Serialize())}.AsMechanism()
	}
	delegated := func(user string, revoked bool) sasl.Mechanism {
		owner := kadm.NewClient(f.client(f.sasl, f.as(user)))
		token := must(owner.CreateDelegationToken(f.ctx, kadm.CreateDelegationToken{MaxLifetime: 3 * time.Hour}))
		if revoked {
			must(owner.ExpireDelegationToken(f.ctx, token.HMAC, -time.Millisecond))
		}
		return withToken(f.as(user), token).SASL
	}

	conn := f.connectAlice()
	for _, row := range []struct {
		credentials sasl.Mechanism
		lifetime    time.Duration
	}{
		{bearer("alice", 2*time.Hour), 2 * time.Hour},
		{plain.Auth{User: "alice", Pass: password}.AsMechanism(), 10 * time.Hour},
		{delegated("alice", false), 3 * time.Hour},
		{scramUser("alice"), 10 * time.Hour},
	} {
		check(conn.logIn(row.credentials))
		if got := must(conn.remaining()); got.Round(time.Hour) != row.lifetime {
			t.Errorf("%s: the session lasts %v, want %v", row.credentials.Name(), got, row.lifetime)
		}
	}

	rejected := map[string]sasl.Mechanism{
		"wrong PLAIN password":      plain.Auth{User: "alice", Pass: "x"}.AsMechanism(),
		"wrong SCRAM password":      scram.Auth{User: "alice", Pass: "x"}.AsSha256Mechanism(),
		"other user by PLAIN":       plain.Auth{User: "admin", Pass: password}.AsMechanism(),
		"other user by SCRAM":       scramUser("admin"),
		"other user's bearer token": bearer("admin", time.Hour),
		"expired bearer token":      bearer("alice", -time.Hour),
		"other user's delegation":   delegated("admin", false),
		"revoked delegation":        delegated("alice", true),
	}
	for label, credentials := range rejected {
		conn := f.connectAlice()
		if conn.logIn(credentials) == nil {
			t.Errorf("%s: accepted", label)
		}
		if _, err := conn.remaining(); err == nil {
			t.Errorf("%s: the session continues", label)
		}
	}
	if failures := int(f.metric("authentication_failures")); failures != len(rejected) {
		t.Errorf("%d failures were counted, want %d", failures, len(rejected))
	}
	f.grant(nil) // an administrative request waits for earlier audit entries
	if entries := strings.Count(string(must(os.ReadFile(f.path("audit")))), "authentication_failed"); entries < len(rejected) {
		t.Errorf("%d failures were audited, want %d", entries, len(rejected))
	}

	for label, request := range map[string]wire.Authenticate{
		"disabled mechanism": {Mechanism: "GSSAPI"},
		"no mechanism":       {Token: []byte("x")},
		"oversized token":    {Mechanism: "PLAIN", Token: make([]byte, 64<<10)},
	} {
		conn := f.connectAlice()
		if _, err := conn.authenticate(request.Mechanism, request.Token); err == nil {
			t.Errorf("%s: accepted", label)
		}
		if _, err := conn.remaining(); err == nil {
			t.Errorf("%s: the session continues", label)
		}
	}
}

// A second login has no time limit, so the password that was valid when it began may be long gone when it ends.
func TestLoginDoesNotOutlastItsPassword(t *testing.T) {
	t.Parallel()
	f := start(t, "connections.max.reauth.ms=1h")
	conn := f.connectAlice()
	err := securedial.LogIn(f.ctx, scramUser("alice"), "", func(mechanism string, token []byte) ([]byte, error) {
		if mechanism == "" {
			replacement := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "another"}
			check(must(kadm.NewClient(f.admin).AlterUserSCRAMs(f.ctx, nil, []kadm.UpsertSCRAM{replacement})).Error())
		}
		return conn.authenticate(mechanism, token)
	})
	if err == nil || err == wire.CodeAuthentication {
		t.Errorf("got error %v, want a disconnect, after which clients retry", err)
	}
}

func TestSessionIsRenewedFromAnotherConnection(t *testing.T) {
	t.Parallel()
	f := start(t, enableTokens, "connections.max.reauth.ms=10h")
	owner := kadm.NewClient(f.client(f.sasl, f.as("alice")))
	token := must(owner.CreateDelegationToken(f.ctx, kadm.CreateDelegationToken{MaxLifetime: 3 * time.Hour}))
	withPassword, delegated := f.as("alice"), withToken(f.as("alice"), token)
	conn := f.connectNative(delegated)
	var session wire.Session
	check(conn.call(wire.KindSession, &wire.Empty{}, &session))
	for _, row := range []struct {
		label    string
		login    clientauth.Config
		key      [16]byte
		want     error
		lifetime time.Duration
	}{
		{"another user", f.as("admin"), session.Key, wire.CodeInvalidRequest, 3 * time.Hour},
		{"another key", withPassword, [16]byte{}, wire.CodeInvalidRequest, 3 * time.Hour},
		{"a password", withPassword, session.Key, nil, 10 * time.Hour},
		{"a token", delegated, session.Key, nil, 3 * time.Hour},
	} {
		side := f.connectNative(row.login)
		var renewed wire.Session
		err := side.call(wire.KindRenewSession, &wire.RenewSession{Key: row.key}, &renewed)
		check(side.Close())
		if got := must(conn.remaining()); err != row.want || err == nil && renewed.Key != session.Key || got.Round(time.Hour) != row.lifetime {
			t.Errorf("%s: got error %v and a session of %v, want %v and %v", row.label, err, got, row.want, row.lifetime)
		}
	}

	idle := f.connectNative(withPassword)
	check(idle.call(wire.KindSession, &wire.Empty{}, &session))
	check(conn.call(wire.KindRenewSession, &wire.RenewSession{Key: session.Key}, &session))
	must(owner.ExpireDelegationToken(f.ctx, token.HMAC, -time.Millisecond))
	if _, err := idle.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a connection outlives the token that renewed its session: %v", err)
	}
}

func TestSessionKeyBelongsToOneOpenConnection(t *testing.T) {
	t.Parallel()
	f := start(t, "connections.max.reauth.ms=10h")
	conn, side := f.connectAlice(), f.connectAlice()
	var session, sideSession wire.Session
	check(conn.call(wire.KindSession, &wire.Empty{}, &session))
	check(side.call(wire.KindSession, &wire.Empty{}, &sideSession))
	if session.Key == sideSession.Key {
		t.Fatalf("two connections have the key %x", session.Key)
	}
	check(conn.Close())
	var err error
	for err == nil { // until the broker has noticed, or the deadline of side
		err = side.call(wire.KindRenewSession, &wire.RenewSession{Key: session.Key}, new(wire.Session))
	}
	if err != wire.CodeInvalidRequest {
		t.Errorf("the broker keeps the key of a closed connection: %v", err)
	}
}
