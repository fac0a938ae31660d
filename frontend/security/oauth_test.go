package security

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// newKey returns a key set with one new key, and a token signed with it.
func newKey(t *testing.T, id string) (set, token string) {
	public, private, _ := ed25519.GenerateKey(nil)
	signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: private, KeyID: id}}, nil)
	token, signErr := jwt.Signed(signer).Claims(jwt.Claims{Subject: "alice", Issuer: "i", Audience: jwt.Audience{"a"}, Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}).Serialize()
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public, KeyID: id}}})
	if err = errors.Join(signErr, err); err != nil {
		t.Fatal(err)
	}
	return string(text), token
}

func TestKeyRotationOverHTTP(t *testing.T) {
	responses := make(chan string, 1)
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		select {
		case text := <-responses:
			_, _ = io.WriteString(w, text)
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer provider.Close()
	settings := Settings{saslMechanisms: mechanismOAuth, oauthKeys: provider.URL, oauthIssuer: "i", oauthAudience: "a"}
	l, err := settings.NewListener(new(Authority), slog.New(slog.DiscardHandler), "SASL_PLAINTEXT", "TEST")
	if err != nil || l.LoadKeys(t.Context()) == nil {
		t.Fatalf("want only loading to fail while the provider is down, got %v", err)
	}
	v := l.tokens
	expect := func(label, token string, want bool) {
		if _, err := v.verify(t.Context(), token); (err == nil) != want {
			t.Errorf("%s: %v", label, err)
		}
	}
	var set, token, previous string
	for _, id := range []string{"one", "two", "two", ""} {
		set, token = newKey(t, id)
		responses <- set
		v.tried = time.Now().Add(time.Hour)
		expect("new key while reloads are rate-limited", token, false)
		v.tried = time.Time{}
		expect("new key "+id, token, true)
		expect("retired key", previous, false)
		previous = token
	}

	v.keys.Load().loaded, v.tried = time.Time{}, time.Time{}
	v.reloading.Lock()
	expect("during another connection's reload", token, true)
	v.reloading.Unlock()
	expect("provider down", token, true)
	for _, response := range []string{`<html>`, `{"error":"busy"}`, `{"keys":[]}`} {
		responses <- response
		v.tried = time.Time{}
		expect("refresh returns "+response, token, response != `{"keys":[]}`)
	}
}
