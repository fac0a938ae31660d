package securitytest

import (
	"crypto/ed25519"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/internal/auth/clientauth"
	"ringlog/internal/auth/devcert"
	"ringlog/server"
	"ringlog/test/kit/ringlogtest"
)

func TestMechanisms(t *testing.T) {
	t.Parallel()
	public, key, _ := ed25519.GenerateKey(nil)
	_, foreign, _ := ed25519.GenerateKey(nil)
	keys := filepath.Join(t.TempDir(), "jwks")
	check(os.WriteFile(keys, must(json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public}}})), 0o600))
	f := start(t, "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=file://"+keys,
		"sasl.oauthbearer.expected.issuer=idp", "sasl.oauthbearer.expected.audience=log")
	sign := func(key ed25519.PrivateKey, issuer, audience string, expires time.Time) string {
		claims := jwt.Claims{Subject: "admin", Issuer: issuer, Audience: jwt.Audience{audience}, Expiry: jwt.NewNumericDate(expires)}
		return must(jwt.Signed(must(jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key}, nil))).Claims(claims).Serialize())
	}
	bearer := func(token string) sasl.Mechanism { return oauth.Auth{Token: token}.AsMechanism() }
	valid := sign(key, "idp", "log", tomorrow)
	for _, m := range []sasl.Mechanism{plain.Auth{User: "admin", Pass: password}.AsMechanism(), scram.Auth{User: "admin", Pass: password}.AsSha512Mechanism(), bearer(valid)} {
		if topics, err := kadm.NewClient(f.client(f.sasl, clientauth.Config{TLS: f.tls(), SASL: m})).ListTopics(f.ctx); !topics.Has(name) {
			t.Errorf("%s: %v", m.Name(), err)
		}
	}
	for label, m := range map[string]sasl.Mechanism{
		"wrong password": scram.Auth{User: "admin", Pass: "x"}.AsSha256Mechanism(),
		"unknown user":   f.as("nobody").SASL,
		"wrong PLAIN":    plain.Auth{User: "admin", Pass: password + "x"}.AsMechanism(),
		"impersonation":  plain.Auth{Zid: "admin", User: "alice", Pass: password}.AsMechanism(),
		"foreign key":    bearer(sign(foreign, "idp", "log", tomorrow)),
		"other issuer":   bearer(sign(key, "other", "log", tomorrow)),
		"other audience": bearer(sign(key, "idp", "other", tomorrow)),
		"expired":        bearer(sign(key, "idp", "log", time.Now().Add(-time.Hour))),
		"no expiry":      bearer(sign(key, "idp", "log", time.Time{})),
		"unsigned":       bearer(base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + strings.Split(valid, ".")[1] + "."),
	} {
		if _, err := f.dial(f.sasl, clientauth.Config{TLS: f.tls(), SASL: m}); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%s: %v", label, err)
		}
	}
	if failures := f.metric("authentication_failures"); failures != 10 {
		t.Errorf("%v failures were counted, want 10", failures)
	}
	f.grant(nil) // an administrative request waits for earlier audit entries
	audit := string(must(os.ReadFile(f.path("audit"))))
	if strings.Count(audit, "authentication_failed") < 10 || !strings.Contains(audit, "credential of alice") || strings.Contains(audit, password) {
		t.Errorf("audit log:\n%s", audit)
	}
}

func TestReauthenticationKeepsThePrincipal(t *testing.T) {
	t.Parallel()
	f := start(t, "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256", "connections.max.reauth.ms=1h")
	conn := must(f.dial(f.sasl, f.as("alice")))
	for _, user := range []string{"alice", "admin"} {
		responseText(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		request := &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00" + user + "\x00" + password)}
		if r := must(ringlogtest.Exchange[*kmsg.SASLAuthenticateResponse](conn, request)); (r.SessionLifetimeMillis > 0) != (user == "alice") {
			t.Errorf("as %s: %+v", user, r)
		}
	}
}

func TestCertificates(t *testing.T) {
	t.Parallel()
	f := start(t)
	admin, foreign := f.issue("Admin", tomorrow, f.ca), must(devcert.Issue(f.path("foreign"), "ca", tomorrow, nil))
	if text := responseText(must(f.dial(f.mutual, clientauth.Config{TLS: f.tls(admin)})), new(kmsg.MetadataRequest)); !strings.Contains(text, name) {
		t.Errorf("the certificate was not mapped to admin: %s", text)
	}
	rejects := func(label, address string, config *tls.Config) {
		if _, err := must(f.dial(address, clientauth.Config{TLS: config})).Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "remote error: tls") {
			t.Errorf("%s: %v", label, err)
		}
	}
	rejects("none", f.mutual, f.tls())
	rejects("expired", f.mutual, f.tls(f.issue("admin", time.Now().Add(-time.Hour), f.ca)))
	rejects("foreign", f.mutual, f.tls(f.issue("admin", tomorrow, foreign)))
	rejects("client as peer", f.peer, f.tls(admin))

	f.ca = foreign
	f.issue("broker", tomorrow, foreign)
	for range time.Tick(100 * time.Millisecond) { // until the new certificate is served
		if _, err := f.dial(f.sasl, f.as("admin")); err == nil {
			break
		}
		check(f.ctx.Err())
	}
}

func TestUnmetSettingsStopStartup(t *testing.T) {
	keystore := filepath.Join(t.TempDir(), "server.jks")
	check(os.WriteFile(keystore, []byte("\xfe\xed\xfe\xed"), 0o600))
	const withSASL = "listeners=SASL_PLAINTEXT://127.0.0.1:0 "
	for settings, want := range map[string]string{
		"listeners=SSL://127.0.0.1:0 ssl.keystore.location=" + keystore: "invalid JKS store",
		"ssl.client.auth=required":                                      "no effect",
		"ssl.cipher.suites=TLS_AES_256_GCM_SHA384":                      "no effect",
		"super.users=User:admin":                                        "authorizer.class.name",
		withSASL + "listener.name.typo.sasl.enabled.mechanisms=PLAIN":   "no effect",
		withSASL + "sasl.enabled.mechanisms=GSSAPI":                     "not supported",
		withSASL + "sasl.enabled.mechanisms=OAUTHBEARER":                "jwks",
		withSASL + "peer-addr=192.0.2.1:9093":                           "PEER:SSL",
		"peer-addr=127.0.0.1:0 security.inter.broker.protocol=SSL":      "ringlog.peer.principals",

		"listeners=SASL_PLAINTEXT://192.0.2.1:1 sasl.enabled.mechanisms=OAUTHBEARER sasl.oauthbearer.allowed.algorithms=none": "loopback",
	} {
		if _, err := (server.Sources{Overrides: strings.Fields(settings)}).Load(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}
