package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"path/filepath"
	"time"

	"ringlog/internal/auth/clientauth"
	"ringlog/internal/auth/devcert"
	"ringlog/perf/lab"
)

// kafkaTLS selects the cipher that Ringlog negotiates. Java would prefer the slower AES-256.
const kafkaTLS = `
ssl.cipher.suites=TLS_AES_128_GCM_SHA256
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT
`

// withTLS starts a Ringlog broker whose only Kafka listener uses TLS.
func withTLS(start func(context.Context, *cluster) error) func(context.Context, *cluster) error {
	return func(ctx context.Context, c *cluster) error {
		if err := c.prepareTLS(0); err != nil {
			return err
		}
		c.target.Dial = c.tlsDial
		return start(ctx, c)
	}
}

func (c *cluster) truststore() string { return filepath.Join(c.dir, "ca.pem") }

// prepareTLS issues the certificates for a listener at a port offset. Ringlog and Kafka get the same settings.
func (c *cluster) prepareTLS(offset int) error {
	keystore, expires := filepath.Join(c.dir, "broker.pem"), time.Now().AddDate(0, 1, 0)
	ca, err := devcert.Issue(c.truststore(), "ca", expires, nil)
	if err != nil {
		return err
	}
	if _, err := devcert.Issue(keystore, "broker", expires, ca); err != nil {
		return err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(ca.Leaf)
	c.tlsAddress, c.tlsDial = c.address(offset), clientauth.Config{TLS: config}.Kafka(new(net.Dialer).DialContext)
	c.tlsSettings = []string{"ssl.keystore.type=PEM", "ssl.keystore.location=" + keystore, "ssl.truststore.type=PEM", "ssl.truststore.location=" + c.truststore()}
	return nil
}

// targetFor selects the system's listener.
func (c *cluster) targetFor(s system) lab.Target {
	target := c.target
	if target.Label = s.name; s.usesTLS() {
		target.Brokers, target.Dial = []string{c.tlsAddress}, c.tlsDial
	}
	return target
}

// listener returns the address with its security protocol.
func (c *cluster) listener(offset int) string {
	if c.address(offset) == c.tlsAddress {
		return "SSL://" + c.address(offset)
	}
	return "PLAINTEXT://" + c.address(offset)
}
