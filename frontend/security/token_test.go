package security

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// claims override those of a token for alice that is valid for an hour. nil removes one.
type claims = map[string]any

func claimsWith(changes claims) claims {
	all := claims{"sub": "alice", "iss": "idp", "aud": "log", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(all, changes)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	return all
}

// signingKey is a key of an identity provider.
type signingKey struct{ jose.JSONWebKey }

func newSigningKey(id string) signingKey {
	_, private, _ := ed25519.GenerateKey(nil)
	return signingKey{jose.JSONWebKey{Key: private, KeyID: id}}
}

func (k signingKey) sign(changes claims) string {
	signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: k.JSONWebKey}, nil)
	token, _ := jwt.Signed(signer).Claims(claimsWith(changes)).Serialize()
	return token
}

func unsignedToken(changes claims) string {
	payload, _ := json.Marshal(claimsWith(changes))
	return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(payload) + "."
}

func keySetOf(keys ...jose.JSONWebKey) string {
	text, _ := json.Marshal(jose.JSONWebKeySet{Keys: keys})
	return string(text)
}

func bearer(token string) string { return "n,,\x01auth=Bearer " + token + "\x01\x01" }

func tokenSettings(keys string, changes Settings) Settings {
	settings := Settings{saslMechanisms: mechanismOAuth, oauthKeys: keys, oauthIssuer: "idp", oauthAudience: "log"}
	maps.Copy(settings, changes)
	return settings
}

// openTokenPort returns a port that has loaded key from a file.
func openTokenPort(t *testing.T, key signingKey, changes Settings) *testPort {
	p := openPort(t, "SASL_PLAINTEXT", tokenSettings("file://"+filepath.Join(t.TempDir(), "keys"), changes))
	if p.publish(key); p.LoadKeys(t.Context()) != nil {
		t.Fatal("cannot load the keys")
	}
	return p
}

func (p *testPort) publish(key signingKey) {
	if err := os.WriteFile(p.tokens.source.Path, []byte(keySetOf(key.Public())), 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// present returns the principal and the session lifetime that an OAUTHBEARER message gets.
func (p *testPort) present(message string) (string, time.Duration) {
	p.FailureDelay = 0
	s, _ := p.connect()
	lifetime, _ := p.login(s, mechanismOAuth, message)
	return s.principal(), lifetime
}

func (p *testPort) accepts(token string) bool {
	principal, _ := p.present(bearer(token))
	return principal != ""
}

func TestInvalidTokensAreRejected(t *testing.T) {
	key := newSigningKey("one")
	signed, unsigned := openTokenPort(t, key, nil), openPort(t, "SASL_PLAINTEXT", tokenSettings("", Settings{oauthAlgorithms: "none"}))
	for label, changes := range map[string]claims{
		"valid":          nil,
		"other issuer":   {"iss": "other"},
		"no issuer":      {"iss": nil},
		"other audience": {"aud": "other"},
		"no audience":    {"aud": nil},
		"no subject":     {"sub": nil},
		"empty subject":  {"sub": ""},
		"no expiry":      {"exp": nil},
		"expired":        {"exp": time.Now().Add(-time.Minute).Unix()},
		"not yet valid":  {"nbf": time.Now().Add(time.Hour).Unix()},
	} {
		if a, b := signed.accepts(key.sign(changes)), unsigned.accepts(unsignedToken(changes)); a != (changes == nil) || b != a {
			t.Errorf("%s: accepted signed %t, unsigned %t", label, a, b)
		}
	}
	valid, renamed := key.sign(nil), key
	renamed.KeyID = "two"
	for label, message := range map[string]string{
		"foreign key":     bearer(newSigningKey("one").sign(nil)),
		"other key id":    bearer(renamed.sign(nil)),
		"no signature":    bearer(unsignedToken(nil)),
		"impersonation":   strings.Replace(bearer(valid), "n,,", "n,a=admin,", 1),
		"channel binding": strings.Replace(bearer(valid), "n,,", "y,,", 1),
		"other scheme":    strings.Replace(bearer(valid), "Bearer", "Basic", 1),
	} {
		if principal, _ := signed.present(message); principal != "" {
			t.Errorf("%s: accepted as %s", label, principal)
		}
	}
	if openTokenPort(t, key, Settings{oauthAlgorithms: "RS256"}).accepts(valid) {
		t.Error("an algorithm that is not allowed was accepted")
	}
	if principal, _ := openTokenPort(t, key, Settings{oauthSubject: "email"}).present(bearer(key.sign(claims{"email": "a@b"}))); principal != "User:a@b" {
		t.Errorf("principal from another claim: %q", principal)
	}
}

func TestSessionEndsWithItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tokenLifetime = time.Hour + 30*time.Second // with the clock skew
		key := newSigningKey("one")
		for limit, want := range map[string]time.Duration{"0": tokenLifetime, "7200000": tokenLifetime, "60000": time.Minute} {
			_, signed := openTokenPort(t, key, Settings{reauthMillis: limit}).present(bearer(key.sign(nil)))
			_, unsigned := openPort(t, "SASL_PLAINTEXT", tokenSettings("", Settings{oauthAlgorithms: "none", reauthMillis: limit})).present(bearer(unsignedToken(nil)))
			if signed != want || unsigned != want {
				t.Errorf("limit %s ms: lifetimes %v and %v, want %v", limit, signed, unsigned, want)
			}
		}
	})
}

func TestKeyReloadsAreRateLimitedAndRevoke(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two := newSigningKey("one"), newSigningKey("two")
		p := openTokenPort(t, one, nil)
		p.accepts(two.sign(nil))
		if p.publish(two); p.accepts(two.sign(nil)) {
			t.Error("unknown keys caused two reloads at once")
		}
		if advance(6 * time.Second); !p.accepts(two.sign(nil)) {
			t.Error("a new key was not loaded")
		}
		p.publish(one)
		if advance(time.Hour + time.Second); p.accepts(two.sign(nil)) {
			t.Error("a withdrawn key outlived the refresh interval")
		}
	})
}

func TestUnusableKeySetsAreRejected(t *testing.T) {
	key := newSigningKey("one")
	valid, forEncryption := keySetOf(key.Public()), key.Public()
	forEncryption.Use = "enc"
	bodies := map[string]string{
		"/valid": valid, "/error": valid, "/huge": strings.Repeat(" ", 1<<20) + valid, "/empty": `{"keys":[]}`,
		"/private": keySetOf(key.JSONWebKey), "/symmetric": keySetOf(jose.JSONWebKey{Key: []byte(secret)}), "/encryption": keySetOf(forEncryption),
		"/redirect": "",
	}
	var requests atomic.Int32
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch requests.Add(1); r.URL.Path {
		case "/redirect":
			http.Redirect(w, r, "/valid", http.StatusFound)
		case "/error":
			w.WriteHeader(http.StatusInternalServerError)
		}
		_, _ = io.WriteString(w, bodies[r.URL.Path])
	}))
	defer provider.Close()
	for path := range bodies {
		if err := openPort(t, "SASL_PLAINTEXT", tokenSettings(provider.URL+path, nil)).LoadKeys(t.Context()); (err == nil) != (path == "/valid") {
			t.Errorf("%s: %v", path, err)
		}
	}

	// Reloads are rate-limited, so a client that hangs up must not waste one.
	disconnected, cancel := context.WithCancel(t.Context())
	cancel()
	before := requests.Load()
	_, _ = openPort(t, "SASL_PLAINTEXT", tokenSettings(provider.URL+"/valid", nil)).tokens.verify(disconnected, key.sign(nil))
	if requests.Load() == before {
		t.Error("the reload was cancelled with the connection")
	}
}
