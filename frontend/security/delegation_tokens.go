package security

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"ringlog/meta"
)

// A delegation token (KIP-48) is a password with an expiry. The password is the HMAC of the token's id under a key
// that is only in the brokers' settings. The metadata has the rest of the token.

const (
	tokenSecretKey   = "delegation.token.secret.key"
	tokenMaxLifetime = "delegation.token.max.lifetime.ms"
	tokenExpiryTime  = "delegation.token.expiry.time.ms"
	tokenCheckPeriod = "delegation.token.expiry.check.interval.ms"
)

// TokenStore is the broker as delegation tokens need it.
type TokenStore interface {
	// ExpiryTime returns the cluster's time, and whether it is certain enough to delete by.
	ExpiryTime() (nowMillis int64, agreed bool)
	AlterTokens(context.Context, meta.TokenCommand) error
	// MayLag reports whether Authority.Image may lack committed changes. It does not block.
	MayLag() bool
	// TrustedFor returns how much longer open sessions may rely on Authority.Image. It takes no lock.
	TrustedFor() time.Duration
	// Confirm returns nil once Authority.Image has every change that was committed before the call.
	Confirm(context.Context) error
}

// tokenIssuer is the part of an Authority that deals with delegation tokens.
type tokenIssuer struct {
	key                                       meta.Secret
	lifetimeMillis, expiryMillis, checkMillis int64
	attached                                  atomic.Pointer[TokenStore] // nil on a dedicated controller
	creating                                  atomic.Int32               // tokens that are being committed
}

func (i *tokenIssuer) configure(s Settings) error {
	if s[tokenSecretKey] == "" {
		s = nil // earlier releases start with any value of the other settings
	}
	var faults []error
	millis := func(setting string) int64 {
		n, err := strconv.ParseInt(scope{settings: s}.get(setting), 10, 64)
		if err != nil || n < 1 {
			faults = append(faults, fmt.Errorf("%s: %q is not a positive number of milliseconds", setting, s[setting]))
		}
		return n
	}
	i.lifetimeMillis, i.expiryMillis, i.checkMillis = millis(tokenMaxLifetime), millis(tokenExpiryTime), millis(tokenCheckPeriod)
	if i.key = meta.Secret(s[tokenSecretKey]); placeholder.MatchString(s[tokenSecretKey]) {
		faults = append(faults, errors.New(tokenSecretKey+": the key has a placeholder that no config providers resolve"))
	}
	return errors.Join(faults...)
}

// HasWeakTokenKey reports whether the key is set, but too short or too repetitive to be random.
func (s Settings) HasWeakTokenKey() bool {
	const bytesMin, distinctMin = 32, 8
	key := []byte(s[tokenSecretKey])
	slices.Sort(key)
	return len(key) > 0 && (len(key) < bytesMin || len(slices.Compact(key)) < distinctMin)
}

func (i *tokenIssuer) enabled() bool { return i.key != "" && i.attached.Load() != nil }

func (i *tokenIssuer) store() TokenStore { return *i.attached.Load() }

func (i *tokenIssuer) now() int64 {
	nowMillis, _ := i.store().ExpiryTime()
	return nowMillis
}

func (i *tokenIssuer) sign(id string) []byte {
	mac := hmac.New(sha512.New, []byte(i.key))
	mac.Write([]byte(id))
	return mac.Sum(nil)
}

// hmacOf returns nil for a token that was issued under another key.
func (i *tokenIssuer) hmacOf(t *meta.Token) []byte {
	if mac := i.sign(t.ID); tokenDigest(mac) == t.Digest {
		return mac
	}
	return nil
}

func tokenDigest(mac []byte) meta.Secret {
	digest := sha256.Sum256(mac)
	return meta.Secret(digest[:])
}

// boundedDuration leaves room for clients, which add a session's lifetime to their clock in nanoseconds.
func boundedDuration(millis int64) time.Duration {
	return time.Duration(min(millis, math.MaxInt32)) * time.Millisecond
}

// ServeTokens turns delegation tokens on if there is a key. It returns how often to call RemoveExpiredTokens.
func (a *Authority) ServeTokens(store TokenStore) time.Duration {
	a.issuer.attached.Store(&store)
	return boundedDuration(a.issuer.checkMillis)
}

// RemoveExpiredTokens does nothing without an agreed time. REQUIRES: ServeTokens was called.
func (a *Authority) RemoveExpiredTokens(ctx context.Context) error {
	nowMillis, agreed := a.issuer.store().ExpiryTime()
	if !agreed || !slices.ContainsFunc(a.Image().Access().Tokens, func(t *meta.Token) bool { return !t.ValidAt(nowMillis) }) {
		return nil
	}
	return a.issuer.store().AlterTokens(ctx, meta.RemoveExpiredTokens{NowMillis: nowMillis})
}

// TokensOfOtherKeys counts the tokens that this broker rejects because its key differs or is missing.
func (a *Authority) TokensOfOtherKeys() (count int) {
	for _, t := range a.Image().Access().Tokens {
		if a.issuer.hmacOf(t) == nil {
			count++
		}
	}
	return count
}
