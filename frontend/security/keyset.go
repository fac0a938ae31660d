package security

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"ringlog/internal/auth/pemstore"
	"ringlog/internal/auth/tlsconn"
)

var errEncryptionKey = errors.New("the key is for encryption")

// signingKeys returns the usable keys of a set. It logs the others, unless the previous set had them too.
func (v *tokenVerifier) signingKeys(all []json.RawMessage) (keys []jose.JSONWebKey) {
	var skipped []string
	for _, raw := range all {
		key, err := parseSigningKey(raw)
		if err == nil {
			keys = append(keys, key)
			continue
		}
		var named struct{ Kid string }
		_ = json.Unmarshal(raw, &named) // the id is optional
		entry := named.Kid + " " + err.Error()
		switch skipped = append(skipped, entry); {
		case slices.Contains(v.skipped, entry):
		case errors.Is(err, errEncryptionKey):
			v.log.Info("skipped an encryption key in the OAUTHBEARER key set", "kid", named.Kid)
		default:
			v.log.Warn("cannot use a key of the OAUTHBEARER key set; tokens signed with it are rejected", "kid", named.Kid, "error", err)
		}
	}
	v.skipped = skipped
	return keys
}

var toURLAlphabet = strings.NewReplacer("+", "-", "/", "_", "=", "")

// parseSigningKey is as lenient as Kafka. The key's own parameters verify signatures, so a certificate only has
// to agree with them if Go can parse it, and numbers may be in either Base64 alphabet.
func parseSigningKey(raw json.RawMessage) (key jose.JSONWebKey, err error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(raw, &fields); err != nil {
		return key, err
	}
	var text string
	if json.Unmarshal(fields["use"], &text) == nil && text == "enc" {
		return key, errEncryptionKey
	}
	for _, name := range []string{"n", "e", "x", "y"} {
		if json.Unmarshal(fields[name], &text) == nil {
			fields[name], _ = json.Marshal(toURLAlphabet.Replace(text))
		}
	}
	var chain []string
	_ = json.Unmarshal(fields["x5c"], &chain)
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(fields, name)
	}
	if len(chain) > 0 && isCertificate(chain[0]) {
		fields["x5c"], _ = json.Marshal(chain[:1])
	}
	if raw, err = json.Marshal(fields); err == nil {
		err = key.UnmarshalJSON(raw)
	}
	if err == nil && !key.IsPublic() {
		err = errors.New("the key is private or symmetric")
	}
	return key, err
}

func isCertificate(text string) bool {
	der, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		_, err = x509.ParseCertificate(der)
	}
	return err == nil
}

// endpointTrust has the ssl.* options of the JAAS entry, which apply to the connection to the key set.
type endpointTrust struct {
	options map[string]string
	loader  pemstore.Loader
	last    *tls.Config // that could be loaded
}

// config reads the stores again. While they are unreadable the previous ones apply, or else the system's CAs.
func (e *endpointTrust) config(log *slog.Logger) *tls.Config {
	config, err := e.loader.Load(func(name string) string { return e.options[name] })
	switch {
	case err == nil:
		e.last = config
	case e.last != nil:
		log.Warn("cannot reload the TLS stores for the OAUTHBEARER key set; the previous ones stay in use", "error", err)
	default:
		log.Error("cannot read the TLS stores that sasl.jaas.config names for the OAUTHBEARER key set; trusting the system's CAs instead", "error", err)
		return new(tls.Config)
	}
	if e.last.RootCAs == nil { // public CAs always list the host name
		return e.last
	}
	return tlsconn.VerifyLikeKafka(e.last, true)
}
