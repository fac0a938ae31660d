package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"
)

// NewHTTPSession returns a session without a frontend.Conn, which therefore cannot be muted: use Spend for its
// quotas. state is nil without TLS.
func (l *Listener) NewHTTPSession(remote string, state *tls.ConnectionState) *Session {
	s := l.sessionFrom(remote)
	if len(l.mechanisms) == 0 {
		var certificate *x509.Certificate
		if state != nil && len(state.VerifiedChains) > 0 {
			certificate = state.VerifiedChains[0][0]
		}
		s.rejected = s.identify(certificate)
	}
	return s
}

// ChargeHTTPConnection counts a new connection, and returns a positive pause if it exceeds the connection rate.
func (l *Listener) ChargeHTTPConnection(remote string) (pause time.Duration) {
	if pause, err := l.sessionFrom(remote).debit(ConnectionRate, "", 1, noDebt); err != nil {
		return pause
	}
	return 0
}

// AuditHTTPHandshake records a failed TLS handshake.
func (l *Listener) AuditHTTPHandshake(remote string, reason error) {
	l.sessionFrom(remote).auditFailure("", reason)
}

// Login authenticates in one step, with a token or else a password, and may block. After ErrAuthentication no
// request is admitted.
func (s *Session) Login(ctx context.Context, user, password, token string) (err error) {
	if len(s.Mechanisms()) == 0 {
		return ErrMechanism
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed.Load() {
		return ErrAuthentication
	}
	began, result := time.Now(), step{user: user}
	switch {
	case token != "" && s.listener.tokens != nil:
		result, err = s.listener.tokens.verify(ctx, token)
	case token == "" && s.listener.acceptsPasswords():
		result, err = s.checkPassword(user, password)
	default:
		err = ErrMechanism
	}
	if err == nil {
		_, err = s.establish(result)
	}
	if err == nil {
		return nil
	}
	s.failed.Store(true)
	if s.deadline != nil {
		s.deadline.Reset(s.listener.FailureDelay + time.Second) // leaves time for the response
	}
	return s.reject(began, result.user, err)
}

// QuotaError is the ErrQuota of Spend. Pause is the time until a retry can succeed.
type QuotaError struct {
	Key   string
	Pause time.Duration
}

func (e QuotaError) Error() string {
	return fmt.Sprintf("the %s quota is exceeded; retry in %v", e.Key, e.Pause.Round(time.Millisecond))
}

func (QuotaError) Unwrap() error { return ErrQuota }

// Spend is Reserve for frontends that reject a request instead of muting the connection.
func (s *Session) Spend(key, clientID string, amount int) error {
	tolerance := noDebt
	if isWindowed(key) {
		tolerance = laterDebt
	}
	if pause, err := s.debit(key, clientID, float64(amount), tolerance); err != nil {
		return QuotaError{key, pause}
	}
	return nil
}

// Owe counts usage that has already happened. A later Spend finds the debt.
func (s *Session) Owe(key, clientID string, amount float64) {
	_, _ = s.debit(key, clientID, amount, anyDebt)
	if quota := s.quota(key, clientID); quota.Value > 0 && amount > 0 {
		s.listener.authority.buckets.endTurn(quota)
	}
}
