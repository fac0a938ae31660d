package security

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/kerberos"
)

var allMechanisms = []string{mechanismPlain, "SCRAM-SHA-256", "SCRAM-SHA-512", mechanismOAuth, kerberos.Mechanism}

// NewAuthority returns the authority that the settings describe, also with an error.
func (s Settings) NewAuthority() (*Authority, error) {
	a := &Authority{enforcing: s[authorizer] != "", allowByDefault: s[allowEveryone] == "true", superUsers: split(s[superUsers], ";")}
	if !a.enforcing && (len(a.superUsers) > 0 || s[allowEveryone] == "false") {
		return a, fmt.Errorf("%s and %s need %s=%s", superUsers, allowEveryone, authorizer, standardAuthorizer)
	}
	for _, principal := range a.superUsers {
		if !strings.HasPrefix(principal, userPrefix) || strings.Contains(principal, ","+userPrefix) {
			return a, fmt.Errorf("%s: write %q as User:NAME, with semicolons between users", superUsers, principal)
		}
	}
	for key, value := range s {
		a.mapsSubjects = a.mapsSubjects || strings.HasSuffix(key, mappingRules) && strings.Contains(value, "RULE:")
	}
	_, err := s.BootstrapUser()
	return a, errors.Join(err, a.issuer.configure(s))
}

// NewListener configures a port for one of Kafka's security protocols. names are the listener's own
// name and those whose settings it inherits.
func (s Settings) NewListener(a *Authority, log *slog.Logger, protocol string, names ...string) (l *Listener, err error) {
	l = &Listener{FailureDelay: failureDelay, authority: a, name: names[0]}
	in := scope{s, names}
	if hasSASL(protocol) {
		if err := l.configureSASL(in, log); err != nil {
			return nil, err
		}
	}
	if hasTLS(protocol) {
		if l.rules, err = parseRules(in.get(mappingRules)); err != nil {
			return nil, err
		}
		l.clientAuth = in.clientAuthOf(protocol)
		loader := &tlsLoader{scope: in, clientAuth: l.clientAuth, log: log}
		files := &TLSFiles{port: l.name, log: log, settings: in, inspect: inspectServer, load: loader.load}
		l.TLS, err = files.Config(), files.open(a)
	}
	return l, err
}

// Authenticates reports whether a listener would require a login or a certificate. It reads no files.
func (s Settings) Authenticates(protocol string, names ...string) bool {
	return hasSASL(protocol) || scope{s, names}.clientAuthOf(protocol) == tls.RequireAndVerifyClientCert
}

func (l *Listener) configureSASL(s scope, log *slog.Logger) (err error) {
	l.mechanisms, l.passwords = split(strings.ToUpper(s.get(saslMechanisms)), ","), map[string]string{}
	if len(l.mechanisms) == 0 {
		return errors.New(saslMechanisms + " is empty")
	}
	for _, mechanism := range l.mechanisms {
		if !slices.Contains(allMechanisms, mechanism) {
			return fmt.Errorf("%s: %s is not supported; use %s", saslMechanisms, mechanism, strings.Join(allMechanisms, ", "))
		}
		if d := s.forMechanism(mechanism).duration(reauthMillis, time.Millisecond); d > 0 && (l.lifetime == 0 || d < l.lifetime) {
			l.lifetime = d
		}
	}
	for option, password := range jaas.Options(s.forMechanism(mechanismPlain).get(jaasConfig)) {
		if user, ok := strings.CutPrefix(option, "user_"); ok {
			if isPlaceholder(password) {
				return errors.New(jaasConfig + ": a password is a placeholder that no config providers resolve")
			}
			if !placeholder.MatchString(password) { // see PlaceholderPasswords
				l.passwords[user] = password
			}
		}
	}
	if slices.Contains(l.mechanisms, kerberos.Mechanism) {
		if err := l.configureKerberos(s.forMechanism(kerberos.Mechanism), log); err != nil {
			return err
		}
	}
	if slices.Contains(l.mechanisms, mechanismOAuth) {
		l.tokens, err = newTokenVerifier(s.forMechanism(mechanismOAuth), log)
	}
	return err
}

// Unused returns the TLS and SASL settings that no listener would honour, given each listener's protocol.
func (s Settings) Unused(protocols map[string]string) (unused []string) {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		d, _ := Find(key)
		layer, _, _ := strings.Cut(strings.ToUpper(d.Name), ".")
		isDefault := s[key] == "" || s[key] == d.Default && d.Name != saslMechanisms || s[key] == "GSSAPI"
		used := isDefault || IsAuxiliary(key) || layer != "SSL" && layer != "SASL" || d.Name == tlsVersions && key == d.Name
		for name, protocol := range protocols {
			in := scope{Settings{key: "set"}, []string{name}}
			reads := in.get(d.Name) == "set" || layer == "SASL" && d.Name != saslMechanisms &&
				slices.ContainsFunc(allMechanisms, func(m string) bool { return in.forMechanism(m).get(d.Name) == "set" })
			used = used || reads && strings.Contains(protocol, layer) && (key != clientAuth || protocol == "SSL")
		}
		if !used {
			unused = append(unused, key)
		}
	}
	return unused
}

// UnusedLifetimes returns the session lifetimes that are set for a listener which is not in protocols.
func (s Settings) UnusedLifetimes(protocols map[string]string) (unused []string) {
	for _, key := range slices.Sorted(maps.Keys(s)) {
		used := key == reauthMillis || !strings.HasSuffix(key, reauthMillis) || s[key] == "0"
		for name := range protocols {
			used = used || strings.HasPrefix(key, normalize(listenerPrefix+name+"."))
		}
		if !used {
			unused = append(unused, key)
		}
	}
	return unused
}
