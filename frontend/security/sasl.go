package security

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ringlog/internal/auth/kerberos"
	"ringlog/meta"
)

const (
	mechanismPlain = "PLAIN"
	mechanismOAuth = "OAUTHBEARER"

	failureDelay = 100 * time.Millisecond
)

// Reasons for the audit log. They never quote the client's message, which may hold a secret.
var (
	errMalformed   = errors.New("malformed SASL message")
	errPassword    = errors.New("unknown user or wrong password")
	errImpersonate = errors.New("the authorization id or the earlier principal differs from the user")

	// errForeignSession means that a session key has leaked, or that a client has changed its principal.
	errForeignSession = errors.New("the session to renew belongs to another principal or listener")

	// errPasswordReplaced lets the client retry, because the same password may have been stored again.
	errPasswordReplaced = errors.New("the password was replaced during the login")
)

// step is the outcome of one SASL message.
type step struct {
	bearer      bool // the message had a token
	response    string
	user, actAs string
	done        bool
	expires     time.Time
	stored      storedCredential
	verifier    meta.Secret
	token       *meta.Token

	ticketExpires time.Time
	untilRevoked  context.Context
}

// identity returns who has logged in. REQUIRES: the exchange has succeeded.
func (result step) identity() *identity {
	id := &identity{
		principal: userPrefix + result.user, expires: result.expires, stored: result.stored, verifier: result.verifier,
		ticketExpires: result.ticketExpires, untilRevoked: result.untilRevoked,
	}
	id.setToken(result.token)
	return id
}

type exchange func(ctx context.Context, message string) (step, error)

// Begin starts authentication or re-authentication.
func (s *Session) Begin(mechanism string) error {
	if len(s.Mechanisms()) == 0 {
		return ErrState
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.exchange != nil || s.failed.Load():
		return ErrState
	case !slices.Contains(s.listener.mechanisms, mechanism):
		s.auditFailure("", ErrMechanism)
		return ErrMechanism
	case mechanism == mechanismPlain:
		s.exchange = s.plain
	case mechanism == kerberos.Mechanism:
		s.exchange = s.gssapi()
	case mechanism == mechanismOAuth:
		s.exchange = s.listener.tokens.exchange
	case mechanism == scramMechanisms[scramSHA256].name:
		s.exchange = s.scram(scramSHA256)
	default:
		s.exchange = s.scram(scramSHA512)
	}
	return nil
}

// Step takes one SASL message and may block. lifetime is positive if it starts a session that expires.
// After ErrAuthentication no request is admitted.
func (s *Session) Step(ctx context.Context, message []byte) (response []byte, lifetime time.Duration, err error) {
	if s == nil {
		return nil, 0, ErrState
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.exchange == nil {
		return nil, 0, ErrState
	}
	began := time.Now()
	result, err := s.exchange(ctx, string(message))
	if err == nil && result.done {
		lifetime, err = s.establish(result)
	}
	if err != nil {
		s.exchange = nil
		s.failed.Store(true)
		s.deadline.Reset(s.listener.FailureDelay + time.Second) // leaves time for the response
		if err = s.reject(began, result.user, err); result.bearer {
			err = fmt.Errorf("%w (invalid_token)", err) // the status of RFC 7628
		}
		return nil, 0, err
	}
	return []byte(result.response), lifetime, nil
}

// reject gives every failure the same delay, and all invalid credentials the same error.
func (s *Session) reject(began time.Time, user string, reason error) error {
	s.auditFailure(user, reason)
	time.Sleep(s.listener.FailureDelay - time.Since(began))
	if errors.Is(reason, kerberos.ErrTransient) || errors.Is(reason, errPasswordReplaced) {
		return ErrRetryLogin
	}
	if errors.Is(reason, kerberos.ErrNotMutual) {
		return fmt.Errorf("%w: %w", ErrAuthentication, kerberos.ErrNotMutual)
	}
	return ErrAuthentication
}

func (s *Session) establish(result step) (lifetime time.Duration, err error) {
	id := result.identity()
	if id.revoked() { // during the exchange
		return 0, errRevoked
	}
	if result.actAs != "" && result.actAs != result.user || s.principal() != "" && s.principal() != id.principal {
		return 0, errImpersonate
	}
	if limit := time.Now().Add(s.listener.lifetime); s.listener.lifetime > 0 && (id.expires.IsZero() || limit.Before(id.expires)) {
		id.expires = limit
	}
	s.exchange = nil
	if s.deadline != nil {
		s.deadline.Stop()
	}
	s.setLogin(id)
	return s.Remaining(), nil
}

// setLogin REQUIRES s.mu.
func (s *Session) setLogin(id *identity) {
	s.identity.Store(id)
	if s.conn != nil {
		s.revocation.Follow(s, s.conn.Close)
	}
}

// RenewFrom gives s the login of another connection, which must have the same listener and principal. It reports false
// if they differ, or if s could not log in again itself. REQUIRES: both have logged in.
func (s *Session) RenewFrom(other *Session) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := other.who()
	if s.listener != other.listener || s.principal() != id.principal {
		other.auditFailure(strings.TrimPrefix(s.principal(), userPrefix), errForeignSession)
		return false
	}
	if s.checkIdentity(true) != nil {
		return false
	}
	s.setLogin(id)
	if id.token != "" {
		s.tokenWatch.Do(s.watchToken)
	}
	return true
}

// Remaining returns how long the session still lasts, at least a millisecond, or 0 if it does not expire.
func (s *Session) Remaining() time.Duration {
	if s == nil || s.who().expires.IsZero() {
		return 0
	}
	return max(time.Until(s.who().expires), time.Millisecond)
}

// plain implements RFC 4616.
func (s *Session) plain(_ context.Context, message string) (step, error) {
	parts := strings.SplitN(message, "\x00", 4)
	if len(parts) != 3 {
		return step{}, errMalformed
	}
	result, err := s.checkPassword(parts[1], parts[2])
	result.actAs = parts[0]
	return result, err
}
