package security

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/tlsconn"
)

const (
	signatureAlgorithms = "RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512, EdDSA"
	keySetBytesMax      = 1 << 20
	keySetTimeout       = 5 * time.Second
	keySetRetry         = 5 * time.Second
)

// tokenVerifier checks JWTs against a JSON Web Key Set.
type tokenVerifier struct {
	unsigned      bool
	source        *url.URL
	expected      jwt.Expected
	algorithms    []jose.SignatureAlgorithm
	subjectClaim  string
	skew, refresh time.Duration

	log *slog.Logger

	keys      atomic.Pointer[keySet]
	reloading sync.Mutex // guards the rest
	tried     time.Time
	trust     endpointTrust
	skipped   []string // the unusable keys of the last set
}

type keySet struct {
	keys   []jose.JSONWebKey
	loaded time.Time
}

func newTokenVerifier(s scope, log *slog.Logger) (*tokenVerifier, error) {
	v := &tokenVerifier{
		log:          log,
		expected:     jwt.Expected{Issuer: s.get(oauthIssuer), AnyAudience: split(s.get(oauthAudience), ",")},
		subjectClaim: s.get(oauthSubject), skew: s.duration(oauthSkew, time.Second), refresh: s.duration(oauthRefresh, time.Millisecond),
	}
	v.keys.Store(new(keySet))
	if v.unsigned = s.get(oauthAlgorithms) == "none" && s.get(oauthKeys) == ""; v.unsigned {
		return v, nil
	}
	v.source, _ = url.Parse(s.get(oauthKeys))
	switch {
	case v.source == nil || v.source.Scheme == "":
		return nil, errors.New("OAUTHBEARER needs a URL in " + oauthKeys)
	case v.expected.Issuer == "" && !strings.EqualFold(s.get(oauthAnyIssuer), "true"):
		return nil, fmt.Errorf("OAUTHBEARER needs %s, or %s=true", oauthIssuer, oauthAnyIssuer)
	case len(v.expected.AnyAudience) == 0 && !strings.EqualFold(s.get(oauthAnyAudience), "true"):
		return nil, fmt.Errorf("OAUTHBEARER needs %s, or %s=true", oauthAudience, oauthAnyAudience)
	}
	v.trust.options = jaas.Options(s.get(jaasConfig))
	for _, name := range split(s.get(oauthAlgorithms), ",") {
		if !slices.Contains(split(signatureAlgorithms, ","), name) {
			return nil, fmt.Errorf("%s: %q is not one of %s", oauthAlgorithms, name, signatureAlgorithms)
		}
		v.algorithms = append(v.algorithms, jose.SignatureAlgorithm(name))
	}
	return v, nil
}

// LoadKeys fetches the OAUTHBEARER keys, if the listener needs any. It is called before the listener starts.
func (l *Listener) LoadKeys(ctx context.Context) error {
	if l.tokens == nil || l.tokens.unsigned {
		return nil
	}
	v := l.tokens
	if v.expected.Issuer == "" {
		v.log.Warn("OAUTHBEARER accepts tokens of any issuer", "listener", l.name, "setting", oauthAnyIssuer)
	}
	if len(v.expected.AnyAudience) == 0 {
		v.log.Warn("OAUTHBEARER accepts tokens that were issued for other services", "listener", l.name, "setting", oauthAnyAudience)
	}
	err := v.load(ctx)
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		// Earlier releases used the system's CAs. A broker that started with those still starts.
		if _, withSystem := v.fetch(ctx, nil); withSystem == nil {
			v.log.Error("the trust store in sasl.jaas.config does not cover the OAUTHBEARER key set; tokens are rejected until it does", "listener", l.name, "error", err)
			return nil
		}
	}
	return err
}

func (v *tokenVerifier) load(ctx context.Context) error {
	var set struct{ Keys []json.RawMessage }
	text, err := v.read(ctx)
	if err == nil {
		err = json.Unmarshal(text, &set)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", oauthKeys, err)
	}
	if set.Keys == nil { // an empty list, in contrast, revokes every key
		return errors.New(oauthKeys + ": the response is not a key set")
	}
	keys := v.signingKeys(set.Keys)
	v.keys.Store(&keySet{keys, time.Now()})
	if len(keys) == 0 {
		return errors.New(oauthKeys + ": the key set has no public signing key")
	}
	return nil
}

func (v *tokenVerifier) read(ctx context.Context) ([]byte, error) {
	switch v.source.Scheme {
	case "file":
		return os.ReadFile(v.source.Path)
	case "https":
		return v.fetch(ctx, v.trust.config(v.log))
	}
	return v.fetch(ctx, nil)
}

func (v *tokenVerifier) fetch(ctx context.Context, config *tls.Config) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, v.source.String(), nil)
	if err != nil {
		return nil, err
	}
	request.Close = true
	client := http.Client{Timeout: keySetTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	client.Transport = tlsconn.Transport(config, request.URL)
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("HTTP status %d", response.StatusCode)
	}
	return io.ReadAll(io.LimitReader(response.Body, keySetBytesMax))
}

// anyKey reports whether a key passes verifies. It reloads the set when that is old or has no such key.
// A token with a known key does not wait for another connection's reload.
func (v *tokenVerifier) anyKey(ctx context.Context, verifies func(jose.JSONWebKey) bool) bool {
	set := v.keys.Load()
	known := slices.ContainsFunc(set.keys, verifies)
	if !known {
		v.reloading.Lock()
	} else if time.Since(set.loaded) <= v.refresh || !v.reloading.TryLock() {
		return true
	}
	if time.Since(v.tried) > min(keySetRetry, v.refresh) {
		if err := v.load(context.WithoutCancel(ctx)); err != nil { // a client that hangs up must not prevent the reload
			v.log.Warn("cannot reload the OAUTHBEARER keys", "error", err)
		}
		v.tried = time.Now()
	}
	v.reloading.Unlock()
	if next := v.keys.Load(); next != set {
		return slices.ContainsFunc(next.keys, verifies)
	}
	return known
}

// exchange implements RFC 7628.
func (v *tokenVerifier) exchange(ctx context.Context, message string) (step, error) {
	header, _, _ := strings.Cut(message, "\x01")
	_, auth, _ := strings.Cut(message, "\x01auth=")
	auth, _, _ = strings.Cut(auth, "\x01")
	scheme, token, _ := strings.Cut(auth, " ")
	if !strings.HasPrefix(header, "n,") || !strings.EqualFold(scheme, "Bearer") {
		return step{}, errMalformed
	}
	result, err := v.verify(ctx, token)
	result.bearer = true
	result.actAs = strings.TrimPrefix(strings.TrimSuffix(header[2:], ","), "a=")
	return result, err
}

func (v *tokenVerifier) verify(ctx context.Context, text string) (step, error) {
	if v.unsigned {
		return v.readUnsigned(text)
	}
	token, err := jwt.ParseSigned(text, v.algorithms)
	if err != nil {
		return step{}, errors.New("the token is not a JWT signed with an allowed algorithm")
	}
	var claims jwt.Claims
	var all map[string]json.RawMessage
	id := token.Headers[0].KeyID
	if !v.anyKey(ctx, func(key jose.JSONWebKey) bool {
		return (id == "" || id == key.KeyID) && token.Claims(key, &claims, &all) == nil
	}) {
		return step{}, errors.New("no known key signed the token")
	}
	result := step{done: true, expires: claims.Expiry.Time().Add(v.skew)}
	if json.Unmarshal(all[v.subjectClaim], &result.user) != nil || result.user == "" || claims.Expiry == nil {
		return step{}, errors.New("the token has no subject or no expiry")
	}
	return result, claims.ValidateWithLeeway(v.expected.WithTime(time.Now()), v.skew)
}
