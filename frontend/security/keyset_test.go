package security

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"ringlog/internal/auth/pemstore"
)

func TestUnverifiedAudienceAndIssuer(t *testing.T) {
	key := newSigningKey("one")
	for claim, names := range map[string][2]string{"aud": {oauthAudience, oauthAnyAudience}, "iss": {oauthIssuer, oauthAnyIssuer}} {
		open, expecting := openTokenPort(t, key, Settings{names[0]: "", names[1]: "TRUE"}), openTokenPort(t, key, Settings{names[1]: "true"})
		for _, value := range []any{"other", nil} {
			if token := key.sign(claims{claim: value}); !open.accepts(token) || expecting.accepts(token) {
				t.Errorf("%s=%v must be accepted only without %s", claim, value, names[0])
			}
		}
		if open.accepts(key.sign(claims{"aud": "other", "iss": "other"})) {
			t.Errorf("%s turns both checks off", names[1])
		}
	}
}

func TestNoKeyIsDroppedSilently(t *testing.T) {
	text, err := os.ReadFile(store("negative.crt"))
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(text)
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	with := func(key jose.JSONWebKey, fields string) json.RawMessage {
		text, _ := key.MarshalJSON()
		return json.RawMessage("{" + fields + string(text[1:]))
	}
	own, other := jose.JSONWebKey{Key: certificate.PublicKey, KeyID: "k"}, newSigningKey("k")
	x5c := `"x5c":["` + base64.StdEncoding.EncodeToString(block.Bytes) + `"],`
	for _, row := range []struct {
		godebug string
		key     json.RawMessage
		logged  string // empty if the key is usable
	}{
		{"", with(own, x5c), ""},
		{"x509negativeserial=0", with(own, x5c), ""}, // a program that embeds the broker
		{"", with(own, x5c+`"x5t":"AB:CD","x5t#S256":"AA==",`), ""},
		{"", bytes.Replace(with(own, ""), []byte(`"}`), []byte(`="}`), 1), ""},
		{"", with(other.Public(), x5c), "WARN"},
		{"", with(other.JSONWebKey, ""), "WARN"},
		{"", json.RawMessage(`{"kty":"new","kid":"k"}`), "WARN"},
		{"", with(own, `"use":"enc",`), "INFO"},
	} {
		t.Setenv("GODEBUG", row.godebug)
		var output bytes.Buffer
		v := &tokenVerifier{log: slog.New(slog.NewTextHandler(&output, nil))}
		v.signingKeys([]json.RawMessage{row.key})
		usable, lines := len(v.signingKeys([]json.RawMessage{row.key})), strings.Count(output.String(), "kid=k")
		if usable+lines != 1 || (usable == 1) != (row.logged == "") || !strings.Contains(output.String(), row.logged) {
			t.Errorf("%s: %d usable; log: %s", row.key, usable, &output)
		}
	}
}

func TestKeySetBehindAPrivateCA(t *testing.T) {
	key := newSigningKey("one")
	provider := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, keySetOf(key.Public())) }))
	provider.Config.ErrorLog = log.New(io.Discard, "", 0)
	provider.TLS, _ = pemstore.Load(Settings{pemstore.Keystore: store("keytool.p12"), pemstore.KeystorePassword: "secret"}.lookup)
	provider.StartTLS()
	defer provider.Close()
	open := func(url, options string) (*testPort, *bytes.Buffer, error) {
		p := openPort(t, "SASL_PLAINTEXT", tokenSettings(url, Settings{"listener.name.test.oauthbearer." + jaasConfig: "Module required " + options + ";"}))
		output := new(bytes.Buffer)
		p.tokens.log = slog.New(slog.NewTextHandler(output, nil))
		return p, output, p.LoadKeys(t.Context())
	}
	trusting := func(name string) string {
		return fmt.Sprintf(`ssl.truststore.location=%q ssl.truststore.password="secret"`, store(name))
	}
	byName := strings.Replace(provider.URL, "127.0.0.1", "localhost", 1)
	for _, name := range []string{"trust.jks", "trust.p12", "root.crt"} {
		if p, _, err := open(byName, trusting(name)); err != nil || !p.accepts(key.sign(nil)) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, row := range [][2]string{{byName, ""}, {byName, trusting("negative.crt")}, {provider.URL, trusting("root.crt")}, {byName, trusting("missing")}} {
		_, output, err := open(row[0], row[1])
		if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); !untrusted || strings.Contains(row[1], "missing") != strings.Contains(output.String(), "ERROR") {
			t.Errorf("%s: %v; log: %s", row, err, output)
		}
	}
}
