package servertest

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"path/filepath"
	"time"

	"ringlog/internal/auth/devcert"
)

const protocolMap = "listener.security.protocol.map"

// withTLS issues a certificate authority and its certificates in dir. It returns settings with which the nodes serve
// TLS, and the configuration of their clients. The given settings take precedence.
func withTLS(dir string, settings map[string]string) (map[string]string, *tls.Config, error) {
	expires := time.Now().AddDate(1, 0, 0)
	authorityFile, brokerFile := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "broker.pem")
	authority, err := devcert.Issue(authorityFile, "servertest", expires, nil)
	if err != nil {
		return nil, nil, err
	}
	_, brokerErr := devcert.Issue(brokerFile, "broker", expires, authority)
	client, clientErr := devcert.Issue(filepath.Join(dir, "client.pem"), "client", expires, authority)
	if err := errors.Join(brokerErr, clientErr); err != nil {
		return nil, nil, err
	}

	secured := map[string]string{"ssl.keystore.location": brokerFile, "ssl.truststore.location": authorityFile}
	maps.Copy(secured, settings)
	// The Kafka listener is named PLAINTEXT, and the other client ports follow it. A later entry overrides this one.
	secured[protocolMap] = "PLAINTEXT:SSL," + settings[protocolMap]

	roots := x509.NewCertPool()
	roots.AddCert(authority.Leaf)
	return secured, &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{*client}}, nil
}
