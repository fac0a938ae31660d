package security

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/tlsconn"
)

// peerKeyIterations is part of the peer protocol.
const peerKeyIterations = 16384

// templatePassword matches what a shell, Kubernetes, a template or the init container of Bitnami's chart should have replaced.
var templatePassword = regexp.MustCompile(`^(\$[A-Z_][A-Z0-9_]+|\$\(\w+\)|\{\{.*\}\}|\w+-password-placeholder)$`)

var errNoPrincipals = errors.New(peerPrincipals + " must list the brokers' certificate subjects, so that a client certificate cannot join the cluster")

// ListsPeers reports whether ringlog.peer.principals is set.
func (s Settings) ListsPeers() bool { return len(split(s[peerPrincipals], ";")) > 0 }

// PeerTLS returns mutual TLS that admits only the listed brokers. They reach this one at host. Without a list, a listener
// that requires certificates admits the subject that this node has at startup.
func (s Settings) PeerTLS(a *Authority, log *slog.Logger, host string, names ...string) (*TLSFiles, error) {
	subjects := split(s[peerPrincipals], ";")
	if len(subjects) == 0 && (scope{s, names}).get(clientAuth) != "required" {
		return nil, errNoPrincipals
	}
	for i := range subjects {
		subjects[i] = strings.TrimPrefix(subjects[i], userPrefix)
	}
	check := func(certificate *x509.Certificate) error {
		s := subjectOf(certificate)
		if !slices.Contains(subjects, s.java) && !slices.Contains(subjects, s.legacy) {
			return fmt.Errorf("certificate subject %q is not in %s", s.java, peerPrincipals)
		}
		return tlsconn.CheckSubject(certificate)
	}
	loader := &tlsLoader{scope: scope{s, names}, clientAuth: tls.RequireAndVerifyClientCert, log: log}
	files := peerFiles(loader, host)
	files.load = func(overrides KeyStoreOverrides) (*tls.Config, error) {
		config, err := loader.load(overrides)
		if err != nil {
			return nil, err
		}
		own := subjectOf(config.Certificates[0].Leaf)
		if len(subjects) == 0 {
			if own.java == "" { // all certificates of its CA may have none
				return nil, errNoPrincipals
			}
			subjects = []string{own.java}
		}
		config.VerifyConnection = func(state tls.ConnectionState) error { return check(state.PeerCertificates[0]) }
		return config, check(config.Certificates[0].Leaf)
	}
	return files, files.open(a)
}

// PeerEncryption is PeerTLS for nodes that log in with PeerKey, and so need no list of subjects.
func (s Settings) PeerEncryption(a *Authority, log *slog.Logger, host string, names ...string) (*TLSFiles, error) {
	if s.ListsPeers() {
		return s.PeerTLS(a, log, host, names...)
	}
	in := scope{s, names}
	loader := &tlsLoader{scope: in, clientAuth: clientAuthModes[in.override(clientAuth)], log: log, dials: true}
	files := peerFiles(loader, host)
	return files, files.open(a)
}

func peerFiles(loader *tlsLoader, host string) *TLSFiles {
	files := &TLSFiles{port: loader.names[0], log: loader.log, settings: loader.scope, anyHost: loader.clearable(hostCheck) == "", load: loader.load}
	if files.anyHost {
		host = ""
	}
	files.inspect = func(config *tls.Config, now time.Time) defects {
		found := inspectPeer(config, host, now)
		if loader.clientAuth == tls.NoClientCert {
			found.clientAuth = nil
		}
		return found
	}
	return files
}

// RequiresCertificate reports whether the handshake fails without a client certificate.
func (f *TLSFiles) RequiresCertificate() bool {
	return f.current.Load().ClientAuth == tls.RequireAndVerifyClientCert
}

// SharedConfig is Config for a peer port that also serves clients. Its handshake accepts any trusted certificate, so the
// acceptor must call checkNode, unless it is nil, before it treats the caller as a node.
func (f *TLSFiles) SharedConfig() (config *tls.Config, checkNode func(tls.ConnectionState) error) {
	forDialer := f.Config().GetConfigForClient
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if hello == nil {
			return forDialer(nil)
		}
		f.reload(time.Now())
		anySubject := f.current.Load().Clone()
		anySubject.VerifyConnection = nil
		return enforceCiphers(anySubject, hello), nil
	}}, f.current.Load().VerifyConnection
}

// peerLogin returns the username and password that a Kafka broker would use on the first of the listeners that has them.
func (s Settings) peerLogin(file jaas.File, listeners []string) (user, password string) {
	var logins []map[string]string
	for _, listener := range listeners {
		for _, mechanism := range allMechanisms {
			logins = append(logins, jaas.Options(scope{s, []string{listener}}.forMechanism(mechanism).override(jaasConfig)))
		}
	}
	for _, entry := range file.ServerSection(listeners...) {
		logins = append(logins, entry.Options)
	}
	for _, login := range logins {
		if login["username"] != "" && login["password"] != "" {
			return login["username"], login["password"]
		}
	}
	return "", ""
}

// PeerPrincipal returns the principal of the nodes' login, or "" if there is none.
func (s Settings) PeerPrincipal(file jaas.File, listeners ...string) string {
	if user, _ := s.peerLogin(file, listeners); user != "" {
		return userPrefix + user
	}
	return ""
}

// PeerKey derives the key with which nodes log in to each other.
func (s Settings) PeerKey(file jaas.File, listeners ...string) ([]byte, error) {
	user, password := s.peerLogin(file, listeners)
	switch {
	case user == "":
		return nil, fmt.Errorf("SASL between nodes needs a username and password in %s", loginSetting(listeners[0], mechanismPlain))
	case isPlaceholder(password) || placeholder.MatchString(password) || templatePassword.MatchString(password):
		return nil, errors.New("the password of the nodes' login is an unresolved placeholder: its provider has no value, or one with an unescaped quote or line break")
	}
	return pbkdf2.Key(sha256.New, password, []byte("ringlog peer login "+user), peerKeyIterations, sha256.Size)
}

// NewSharedListener is NewListener for the clients of the peer port, whose TLS configuration, if any, is given.
func (s Settings) NewSharedListener(a *Authority, log *slog.Logger, config *tls.Config, sasl bool, names ...string) (*Listener, error) {
	protocol := "PLAINTEXT"
	if sasl {
		protocol = "SASL_PLAINTEXT"
	}
	l, err := s.NewListener(a, log, protocol, names...)
	if err == nil && config != nil {
		l.TLS = config
		l.rules, err = parseRules(scope{s, names}.get(mappingRules))
	}
	return l, err
}
