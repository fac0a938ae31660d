package security

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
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

	mu            sync.Mutex
	keys          []jose.JSONWebKey
	loaded, tried time.Time
}

func newTokenVerifier(s scope) (*tokenVerifier, error) {
	v := &tokenVerifier{
		expected:     jwt.Expected{Issuer: s.get(oauthIssuer), AnyAudience: split(s.get(oauthAudience), ",")},
		subjectClaim: s.get(oauthSubject), skew: s.duration(oauthSkew, time.Second), refresh: s.duration(oauthRefresh, time.Millisecond),
	}
	if v.unsigned = s.get(oauthAlgorithms) == "none" && s.get(oauthKeys) == ""; v.unsigned {
		return v, nil
	}
	v.source, _ = url.Parse(s.get(oauthKeys))
	if v.source == nil || v.source.Scheme == "" || v.expected.Issuer == "" || len(v.expected.AnyAudience) == 0 {
		return nil, fmt.Errorf("OAUTHBEARER needs %s, %s and %s", oauthKeys, oauthIssuer, oauthAudience)
	}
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
	return l.tokens.load(ctx)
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
	v.keys, v.loaded = nil, time.Now()
	for _, raw := range set.Keys {
		if key := (jose.JSONWebKey{}); key.UnmarshalJSON(raw) == nil && key.IsPublic() && key.Use != "enc" {
			v.keys = append(v.keys, key)
		}
	}
	if len(v.keys) == 0 {
		return errors.New(oauthKeys + ": the key set has no public signing key")
	}
	return nil
}

func (v *tokenVerifier) read(ctx context.Context) ([]byte, error) {
	if v.source.Scheme == "file" {
		return os.ReadFile(v.source.Path)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, v.source.String(), nil)
	if err != nil {
		return nil, err
	}
	request.Close = true
	client := http.Client{Timeout: keySetTimeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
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

// keysFor reloads the set when it is old or lacks the id. If that fails, it returns the previous keys with the error.
func (v *tokenVerifier) keysFor(ctx context.Context, id string) (keys []jose.JSONWebKey, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	matching := func() []jose.JSONWebKey {
		return slices.DeleteFunc(slices.Clone(v.keys), func(key jose.JSONWebKey) bool { return id != "" && key.KeyID != id })
	}
	if (len(matching()) == 0 || time.Since(v.loaded) > v.refresh) && time.Since(v.tried) > min(keySetRetry, v.refresh) {
		err = v.load(context.WithoutCancel(ctx)) // a client that hangs up must not prevent the reload
		v.tried = time.Now()
	}
	return matching(), err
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
	keys, err := v.keysFor(ctx, token.Headers[0].KeyID)
	if !slices.ContainsFunc(keys, func(key jose.JSONWebKey) bool { return token.Claims(key, &claims, &all) == nil }) {
		return step{}, errors.Join(errors.New("no known key signed the token"), err)
	}
	result := step{done: true, expires: claims.Expiry.Time().Add(v.skew)}
	if json.Unmarshal(all[v.subjectClaim], &result.user) != nil || result.user == "" || claims.Expiry == nil {
		return step{}, errors.New("the token has no subject or no expiry")
	}
	return result, claims.ValidateWithLeeway(v.expected.WithTime(time.Now()), v.skew)
}
