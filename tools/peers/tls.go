package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"path/filepath"
	"time"

	"ringlog/internal/security/clientauth"
	"ringlog/internal/security/devcert"
)

// kafkaTLS selects the cipher that Ringlog negotiates. Java would prefer the slower AES-256.
const kafkaTLS = `
security.inter.broker.protocol=SSL
ssl.cipher.suites=TLS_AES_128_GCM_SHA256
listener.security.protocol.map=SSL:SSL,CONTROLLER:PLAINTEXT
`

// withTLS starts a server whose Kafka listener uses TLS. Ringlog and Kafka get the same settings.
func withTLS(start func(context.Context, *cluster) error) func(context.Context, *cluster) error {
	return func(ctx context.Context, c *cluster) error {
		truststore, keystore, expires := filepath.Join(c.dir, "ca.pem"), filepath.Join(c.dir, "broker.pem"), time.Now().AddDate(0, 1, 0)
		ca, err := devcert.Issue(truststore, "ca", expires, nil)
		if err != nil {
			return err
		}
		if _, err := devcert.Issue(keystore, "broker", expires, ca); err != nil {
			return err
		}
		config := &tls.Config{RootCAs: x509.NewCertPool()}
		config.RootCAs.AddCert(ca.Leaf)
		c.target.Dial = clientauth.Config{TLS: config}.Kafka(new(net.Dialer).DialContext)
		c.tlsSettings = []string{"ssl.keystore.type=PEM", "ssl.keystore.location=" + keystore, "ssl.truststore.type=PEM", "ssl.truststore.location=" + truststore}
		return start(ctx, c)
	}
}

// listener returns the address with its security protocol.
func (c *cluster) listener(offset int) string {
	if c.tlsSettings != nil {
		return "SSL://" + c.address(offset)
	}
	return "PLAINTEXT://" + c.address(offset)
}
