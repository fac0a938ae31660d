package security

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/kerberos"
)

const (
	kerberosService = "sasl.kerberos.service.name"
	kerberosRules   = "sasl.kerberos.principal.to.local.rules"

	// kerberosFrameBytesMax has room for Active Directory's largest token, of 64 KiB.
	kerberosFrameBytesMax = 128 << 10
)

// ErrRetryLogin is an ErrAuthentication caused by the broker. Close the connection without a response, so that clients retry.
var ErrRetryLogin = fmt.Errorf("%w", ErrAuthentication)

var errNoKeytab = fmt.Errorf("%s: GSSAPI is not supported without a keytab; remove it, or give %s the options useKeyTab=true, keyTab and principal in %s",
	saslMechanisms, jaas.KerberosModule, jaasConfig)

func (l *Listener) configureKerberos(s scope, log *slog.Logger) error {
	if !strings.Contains(s.get(jaasConfig), jaas.KerberosModule) {
		return errNoKeytab
	}
	login, err := jaas.ParseKerberos(s.get(jaasConfig), s.get(kerberosService))
	if err != nil {
		return fmt.Errorf("%s for GSSAPI: %w", jaasConfig, err)
	}
	if login.Keytab == "" || login.Principal == "" {
		return errNoKeytab
	}
	rules, err := kerberos.ParseRules(s.get(kerberosRules))
	if err != nil {
		return fmt.Errorf("%s: %w", kerberosRules, err)
	}
	if l.authority.Replays == nil {
		l.authority.Replays = kerberos.NewReplayCache()
	}
	if l.kerberos, err = kerberos.NewAcceptor(l.authority.Kerberos, login.Principal, login.Keytab, rules, l.authority.Replays); err != nil {
		return fmt.Errorf("GSSAPI: %w", err)
	}
	l.kerberos.RequireMutual = s.get(KerberosMutual) == "true"
	if login.Service != "" && !strings.HasPrefix(login.Principal, login.Service+"/") {
		log.Warn("the Kerberos service name differs from the principal; clients must use the principal's", "listener", l.name, "service", login.Service, "principal", login.Principal)
	}
	return nil
}

// ExposesKerberosLogins reports whether an eavesdropper could record a login that can be replayed. l may be nil.
func (l *Listener) ExposesKerberosLogins() bool {
	return l != nil && l.kerberos != nil && l.TLS == nil && !l.kerberos.RequireMutual
}

// RequireMutualKerberos must be called before the first session starts. REQUIRES: the listener has GSSAPI.
func (l *Listener) RequireMutualKerberos() { l.kerberos.RequireMutual = true }

// acceptsPasswords is false if the listener has only mechanisms without passwords.
func (l *Listener) acceptsPasswords() bool {
	return len(l.mechanisms) == 0 || slices.ContainsFunc(l.mechanisms, func(m string) bool { return m != mechanismOAuth && m != kerberos.Mechanism })
}

// LoginBytesMax bounds a SASL request before authentication.
func (s *Session) LoginBytesMax() int {
	if s != nil && s.listener.kerberos != nil {
		return kerberosFrameBytesMax
	}
	return FrameBytesMax
}

// gssapi starts a login. As in Kafka, the session outlives the ticket.
func (s *Session) gssapi() exchange {
	e := s.listener.kerberos.Begin()
	return func(_ context.Context, message string) (step, error) {
		response, err := e.Step([]byte(message), time.Now())
		if s.awaitsLastToken = err == nil && e.AwaitsLast(); err != nil {
			return step{user: e.Principal}, err
		}
		return step{response: string(response), user: e.User, done: e.User != "", ticketExpires: e.Expires}, nil
	}
}

// TryLastToken is Step for the last GSSAPI message, and takes no other. It does not block: after SaslHandshake
// version 0 that message has no response, so the first request follows at once. An error must close the connection.
func (s *Session) TryLastToken(ctx context.Context, message []byte) (taken bool, err error) {
	if !s.mu.TryLock() {
		return false, nil
	}
	defer s.mu.Unlock()
	if !s.awaitsLastToken {
		return false, nil
	}
	result, err := s.exchange(ctx, string(message))
	if err == nil {
		_, err = s.establish(result)
	}
	if err != nil {
		s.exchange = nil
		s.failed.Store(true)
		s.auditFailure(result.user, err)
		return true, ErrAuthentication
	}
	return true, nil
}
