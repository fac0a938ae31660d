// Package pemstore loads certificates and keys from Kafka's ssl.keystore.* and ssl.truststore.* settings.
// It tells PEM, PKCS12 and JKS apart by their content.
package pemstore

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"
)

// The settings that Load reads.
const (
	Keystore           = "ssl.keystore.location"
	KeystorePassword   = "ssl.keystore.password"
	KeyFile            = "ssl.key.location"
	KeyPassword        = "ssl.key.password"
	Key                = "ssl.keystore.key"
	Chain              = "ssl.keystore.certificate.chain"
	Truststore         = "ssl.truststore.location"
	TruststorePassword = "ssl.truststore.password"
	Certificates       = "ssl.truststore.certificates"
)

// Load returns a configuration with Certificates and RootCAs, each nil unless its settings are given.
func Load(get func(setting string) string) (*tls.Config, error) { return new(Loader).Load(get) }

// Loader decodes the files only when they have changed, because password-based encryption is slow by design.
// It is not safe for concurrent use.
type Loader struct {
	own, trusted source
	config       *tls.Config
	err          error
}

// Load is like the function Load. Each call reads the files and returns a new configuration.
func (l *Loader) Load(get func(setting string) string) (*tls.Config, error) {
	own, ownErr := read(get, Keystore, KeyFile, Chain, Key)
	trusted, trustErr := read(get, Truststore, Certificates)
	if err := errors.Join(ownErr, trustErr); err != nil {
		return nil, err
	}
	own.password, own.keyPassword = get(KeystorePassword), cmp.Or(get(KeyPassword), get(KeystorePassword))
	trusted.password = get(TruststorePassword)
	if own != l.own || trusted != l.trusted || l.config == nil && l.err == nil {
		l.own, l.trusted = own, trusted
		l.config, l.err = decode(own, trusted)
	}
	return l.config.Clone(), l.err
}

func decode(own, trusted source) (config *tls.Config, err error) {
	config = &tls.Config{MinVersion: tls.VersionTLS12}
	if config.Certificates, err = own.keyPairs(); err != nil {
		return nil, fmt.Errorf("%s: %w", Keystore, err)
	}
	if config.RootCAs, err = trusted.pool(); err != nil {
		return nil, fmt.Errorf("%s: %w", Truststore, err)
	}
	return config, nil
}

// read joins the PEM text of the settings. The first setting may name a PKCS12 or JKS store instead.
func read(get func(string) string, settings ...string) (s source, err error) {
	for i, setting := range settings {
		text := get(setting)
		if text == "" {
			continue
		}
		if strings.HasSuffix(setting, ".location") && !boundary.MatchString(text) {
			content, err := os.ReadFile(text)
			if err != nil {
				return s, fmt.Errorf("%s: %w", setting, err)
			}
			text = string(content)
		}
		switch isPEM := boundary.MatchString(text); {
		case isPEM && s.store != "":
			return s, fmt.Errorf("%s cannot be combined with the PKCS12 or JKS store in %s", setting, settings[0])
		case isPEM:
			s.pem += boundary.ReplaceAllString(text, "\n$1\n")
		case i > 0:
			return s, fmt.Errorf("%s: not PEM", setting)
		case strings.HasPrefix(text, jksMagic), strings.HasPrefix(text, pkcs12Magic):
			s.store = text
		default:
			return s, fmt.Errorf("%s: not PEM, PKCS12 or JKS; %s", setting, convertHint)
		}
	}
	return s, nil
}
