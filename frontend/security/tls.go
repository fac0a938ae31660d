package security

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"ringlog/internal/auth/pemstore"
)

var clientAuthModes = map[string]tls.ClientAuthType{"requested": tls.VerifyClientCertIfGiven, "required": tls.RequireAndVerifyClientCert}

// tlsLoader builds the configuration of one port, again for each reload.
type tlsLoader struct {
	scope
	clientAuth tls.ClientAuthType
	log        *slog.Logger
	stores     pemstore.Loader
	dials      bool // it needs the trust store for servers
	warned     bool
}

func (s *tlsLoader) load(overrides KeyStoreOverrides) (*tls.Config, error) {
	verifiesClients := s.clientAuth != tls.NoClientCert
	config, err := s.with(overrides).loadStores(&s.stores, verifiesClients || s.dials)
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
