package security

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"ringlog/internal/security/pemstore"
)

const reloadInterval = time.Second

var clientAuthModes = map[string]tls.ClientAuthType{"requested": tls.VerifyClientCertIfGiven, "required": tls.RequireAndVerifyClientCert}

// reloading returns a configuration whose GetConfigForClient reads the files again, at most every reloadInterval.
func reloading(log *slog.Logger, load func() (*tls.Config, error)) (*tls.Config, error) {
	current, err := load()
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var loaded time.Time
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(loaded) > reloadInterval {
			loaded = time.Now()
			if next, err := load(); err != nil {
				log.Warn("cannot reload TLS files; the previous ones stay in use", "error", err)
			} else {
				current = next
			}
		}
		return current, nil
	}}, nil
}

func (s scope) loadTLS(clientAuth tls.ClientAuthType) (*tls.Config, error) {
	config, err := pemstore.Load(s.get)
	switch {
	case err != nil:
		return nil, err
	case config.Certificates == nil:
		return nil, fmt.Errorf("TLS needs a PEM certificate and key in %s; for no encryption use PLAINTEXT", pemstore.Keystore)
	case time.Now().After(config.Certificates[0].Leaf.NotAfter):
		return nil, fmt.Errorf("%s: the certificate expired at %v", pemstore.Keystore, config.Certificates[0].Leaf.NotAfter)
	case clientAuth != tls.NoClientCert && config.RootCAs == nil:
		return nil, fmt.Errorf("verifying client certificates needs %s", pemstore.Truststore)
	}
	config.ClientAuth, config.ClientCAs = clientAuth, config.RootCAs
	config.SessionTicketsDisabled, config.DynamicRecordSizingDisabled = true, true
	versions := split(s.get(tlsVersions), ",")
	if config.MaxVersion = tls.VersionTLS12; slices.Contains(versions, "TLSv1.3") {
		config.MaxVersion = tls.VersionTLS13
	}
	if !slices.Contains(versions, "TLSv1.2") {
		config.MinVersion = tls.VersionTLS13
	}
	if config.MinVersion > config.MaxVersion {
		return nil, errors.New(tlsVersions + " must include TLSv1.2 or TLSv1.3")
	}
	return config, nil
}

// PeerTLS returns mutual TLS that admits only the listed brokers. Dialers too must call its GetConfigForClient.
func (s Settings) PeerTLS(log *slog.Logger, names ...string) (*tls.Config, error) {
	subjects := split(s[peerPrincipals], ";")
	if len(subjects) == 0 {
		return nil, fmt.Errorf("%s must list the brokers' certificate subjects, so that a client certificate cannot join the cluster", peerPrincipals)
	}
	return reloading(log, func() (*tls.Config, error) {
		config, err := scope{s, names}.loadTLS(tls.RequireAndVerifyClientCert)
		if err != nil {
			return nil, err
		}
		check := func(subject string) error {
			if !slices.ContainsFunc(subjects, func(listed string) bool { return strings.TrimPrefix(listed, userPrefix) == subject }) {
				return fmt.Errorf("certificate subject %q is not in %s", subject, peerPrincipals)
			}
			return nil
		}
		config.VerifyConnection = func(state tls.ConnectionState) error { return check(subjectOf(state.PeerCertificates[0])) }
		return config, check(subjectOf(config.Certificates[0].Leaf))
	})
}
