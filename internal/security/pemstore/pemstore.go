// Package pemstore loads certificates and keys from Kafka's ssl.keystore.* and ssl.truststore.* settings.
package pemstore

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// The settings that Load reads.
const (
	Keystore     = "ssl.keystore.location"
	KeyFile      = "ssl.key.location"
	Key          = "ssl.keystore.key"
	Chain        = "ssl.keystore.certificate.chain"
	Truststore   = "ssl.truststore.location"
	Certificates = "ssl.truststore.certificates"
)

var errNotPEM = errors.New("not PEM; convert a Java keystore with " +
	"`keytool -importkeystore -srckeystore store.jks -destkeystore store.p12 -deststoretype PKCS12` and " +
	"`openssl pkcs12 -in store.p12 -nodes -out store.pem`")

// boundary finds the lines that a properties file joins with their neighbours.
var boundary = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// Load returns a configuration with Certificates and RootCAs, each nil unless its settings are given.
func Load(get func(setting string) string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	own, ownErr := read(get, Keystore, KeyFile, Chain, Key)
	trusted, trustErr := read(get, Truststore, Certificates)
	if err := errors.Join(ownErr, trustErr); err != nil {
		return nil, err
	}
	if own != nil {
		pair, err := tls.X509KeyPair(own, own)
		if err != nil && bytes.Contains(own, []byte("ENCRYPTED")) {
			err = errors.New("the private key is encrypted; decrypt it with `openssl pkey -in key.pem -out plain.pem`")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", Keystore, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	if trusted != nil {
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(trusted) {
			return nil, errors.New(Truststore + ": no certificate found")
		}
	}
	return config, nil
}

func read(get func(string) string, settings ...string) (all []byte, err error) {
	for _, setting := range settings {
		text := []byte(get(setting))
		if len(text) == 0 {
			continue
		}
		if strings.HasSuffix(setting, ".location") && !boundary.Match(text) {
			if text, err = os.ReadFile(string(text)); err != nil {
				return nil, fmt.Errorf("%s: %w", setting, err)
			}
		}
		if !boundary.Match(text) {
			return nil, fmt.Errorf("%s: %w", setting, errNotPEM)
		}
		all = append(all, boundary.ReplaceAll(text, []byte("\n$1\n"))...)
	}
	return all, nil
}
