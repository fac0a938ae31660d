package security

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"ringlog/internal/security/pemstore"
)

var clientAuthModes = map[string]tls.ClientAuthType{"requested": tls.VerifyClientCertIfGiven, "required": tls.RequireAndVerifyClientCert}

// tlsLoader builds the configuration of one port, again for each reload.
type tlsLoader struct {
	scope
	clientAuth tls.ClientAuthType
	log        *slog.Logger
	stores     pemstore.Loader
	warned     bool
}

func (s *tlsLoader) load() (*tls.Config, error) {
	verifiesClients := s.clientAuth != tls.NoClientCert
	config, err := s.loadStores(&s.stores, verifiesClients)
	switch {
	case err != nil:
		return nil, err
	case config.Certificates == nil:
		return nil, fmt.Errorf("TLS needs a key store or a PEM certificate and key in %s; for no encryption use PLAINTEXT", pemstore.Keystore)
	case time.Now().After(config.Certificates[0].Leaf.NotAfter):
		return nil, fmt.Errorf("%s: the certificate expired at %v", pemstore.Keystore, config.Certificates[0].Leaf.NotAfter)
	case verifiesClients && config.RootCAs == nil:
		return nil, fmt.Errorf("verifying client certificates needs %s", pemstore.Truststore)
	}
	config.ClientAuth, config.ClientCAs = s.clientAuth, config.RootCAs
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
	unsupported, err := restrictCiphers(config, split(s.clearable(cipherSuites), ","))
	if len(unsupported) > 0 && !s.warned {
		s.warned = true
		s.log.Warn("ssl.cipher.suites lists suites that are not supported; clients must offer one of the others", "listener", s.names[0], "suites", unsupported)
	}
	return config, err
}

// PeerTLS returns mutual TLS that admits only the listed brokers. They reach this one at host.
func (s Settings) PeerTLS(a *Authority, log *slog.Logger, host string, names ...string) (*TLSFiles, error) {
	subjects := split(s[peerPrincipals], ";")
	if len(subjects) == 0 {
		return nil, fmt.Errorf("%s must list the brokers' certificate subjects, so that a client certificate cannot join the cluster", peerPrincipals)
	}
	for i := range subjects {
		subjects[i] = strings.TrimPrefix(subjects[i], userPrefix)
	}
	loader := &tlsLoader{scope: scope{s, names}, clientAuth: tls.RequireAndVerifyClientCert, log: log}
	files := &TLSFiles{port: names[0], log: log, anyHost: loader.clearable(hostCheck) == ""}
	if files.anyHost {
		host = ""
	}
	files.inspect = func(config *tls.Config, now time.Time) defects { return inspectPeer(config, host, now) }
	files.load = func() (*tls.Config, error) {
		config, err := loader.load()
		if err != nil {
			return nil, err
		}
		check := func(s subject) error {
			if !slices.Contains(subjects, s.java) && !slices.Contains(subjects, s.legacy) {
				return fmt.Errorf("certificate subject %q is not in %s", s.java, peerPrincipals)
			}
			return nil
		}
		config.VerifyConnection = func(state tls.ConnectionState) error { return check(subjectOf(state.PeerCertificates[0])) }
		return config, check(subjectOf(config.Certificates[0].Leaf))
	}
	return files, files.open(a)
}
