package security

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// restrictCiphers applies ssl.cipher.suites, and turns off a TLS version for which the list has no suite.
// It returns the names that Go does not implement, or offers only as insecure.
func restrictCiphers(config *tls.Config, names []string) (unsupported []string, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	suites := tls.CipherSuites()
	var has12, has13 bool
	for _, name := range names {
		at := slices.IndexFunc(suites, func(s *tls.CipherSuite) bool { return s.Name == name })
		if at < 0 {
			unsupported = append(unsupported, name)
			continue
		}
		config.CipherSuites = append(config.CipherSuites, suites[at].ID) // TLS 1.3 ignores them; see enforceCiphers
		has12 = has12 || slices.Contains(suites[at].SupportedVersions, tls.VersionTLS12)
		has13 = has13 || slices.Contains(suites[at].SupportedVersions, tls.VersionTLS13)
	}
	if !has12 {
		config.MinVersion = tls.VersionTLS13
	}
	if !has13 {
		config.MaxVersion = tls.VersionTLS12
	}
	if config.MinVersion > config.MaxVersion {
		var known []string
		for _, suite := range suites {
			known = append(known, suite.Name)
		}
		return nil, fmt.Errorf("%s has no supported suite for %s; choose from %s", cipherSuites, tlsVersions, strings.Join(known, ", "))
	}
	return unsupported, nil
}

var errCipherSuite = errors.New("the client offers no TLS 1.3 suite of " + cipherSuites)

// enforceCiphers returns the configuration for an accepted connection. crypto/tls has no setting for the suites
// of TLS 1.3, but it selects from hello's slice, so the others are hidden there. The result is checked as well.
//
// If only some TLS 1.3 suites are allowed, a client that offers one of the others fails a handshake that needs a
// HelloRetryRequest. That happens if it sends no key share for a group that the broker supports, or offers a
// post-quantum group without a share for it.
func enforceCiphers(config *tls.Config, hello *tls.ClientHelloInfo) *tls.Config {
	const reserved = 0x0a0a // RFC 8701
	if config.CipherSuites == nil || config.MaxVersion < tls.VersionTLS13 {
		return config
	}
	for i, id := range hello.CipherSuites {
		isTLS13 := id == tls.TLS_AES_128_GCM_SHA256 || id == tls.TLS_AES_256_GCM_SHA384 || id == tls.TLS_CHACHA20_POLY1305_SHA256
		if isTLS13 && !slices.Contains(config.CipherSuites, id) {
			hello.CipherSuites[i] = reserved
		}
	}
	checked := config.Clone()
	checked.VerifyConnection = func(state tls.ConnectionState) error {
		if !slices.Contains(config.CipherSuites, state.CipherSuite) {
			return errCipherSuite
		}
		if config.VerifyConnection != nil {
			return config.VerifyConnection(state)
		}
		return nil
	}
	return checked
}
