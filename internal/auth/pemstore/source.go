package pemstore

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"time"
)

const convertHint = "convert other stores with `keytool -importkeystore -srckeystore OLD -destkeystore NEW.p12 -deststoretype PKCS12`"

// source is the content of a key store or trust store. At most one of pem and store is set.
type source struct{ pem, store, password, keyPassword string }

// keyPairs returns nil for an empty source. Leaf is set in every pair.
func (s source) keyPairs() (pairs []tls.Certificate, err error) {
	switch {
	case s.pem != "":
		pair, err := pemKeyPair([]byte(s.pem), s.keyPassword)
		return []tls.Certificate{pair}, err
	case s.store == "":
		return nil, nil
	case strings.HasPrefix(s.store, jksMagic):
		pairs, err = s.jksKeyPairs()
	default:
		pairs, err = s.pkcs12KeyPairs()
	}
	if err != nil {
		return nil, err
	}
	if len(pairs) == 0 {
		return nil, errors.New("the store has no private key")
	}
	// A store may still hold the previous certificate, or the key of the CA.
	fit := slices.DeleteFunc(slices.Clone(pairs), func(p tls.Certificate) bool { return time.Now().After(p.Leaf.NotAfter) })
	if leaves := slices.DeleteFunc(slices.Clone(fit), func(p tls.Certificate) bool { return p.Leaf.IsCA }); len(leaves) > 0 {
		return leaves, nil
	}
	if len(fit) > 0 {
		return fit, nil
	}
	return pairs, nil
}

// pool returns nil for an empty source. As in Java, the certificate of a private key is trusted, but not its issuers.
func (s source) pool() (pool *x509.CertPool, err error) {
	var trusted []*x509.Certificate
	switch {
	case s.pem != "":
		trusted = pemCertificates([]byte(s.pem))
	case s.store == "":
		return nil, nil
	case strings.HasPrefix(s.store, jksMagic):
		trusted, err = s.jksTrusted()
	default:
		trusted, err = s.pkcs12Trusted()
	}
	if err != nil {
		return nil, err
	}
	if len(trusted) == 0 {
		return nil, errors.New("no certificate found")
	}
	pool = x509.NewCertPool()
	for _, certificate := range trusted {
		pool.AddCert(certificate)
	}
	return pool, nil
}

// pairOf finds the certificate of a key and its issuers among certificates in any order.
func pairOf(key crypto.PrivateKey, certificates []*x509.Certificate) (tls.Certificate, error) {
	at := leafIndex(key, certificates)
	if at < 0 {
		return tls.Certificate{}, errors.New("the private key does not match any certificate")
	}
	pair := tls.Certificate{PrivateKey: key, Leaf: certificates[at]}
	for rest := slices.Clone(certificates); at >= 0; {
		last := rest[at]
		pair.Certificate = append(pair.Certificate, last.Raw)
		rest = slices.DeleteFunc(rest, last.Equal)
		at = slices.IndexFunc(rest, func(c *x509.Certificate) bool { return issuedBy(last, c) })
	}
	return pair, nil
}

func leafIndex(key crypto.PrivateKey, certificates []*x509.Certificate) int {
	signer, ok := key.(crypto.Signer)
	return slices.IndexFunc(certificates, func(c *x509.Certificate) bool {
		public, comparable := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && comparable && public.Equal(signer.Public())
	})
}

// issuedBy is false for a self-signed certificate. It checks the signature, because a renewed CA may keep its name.
func issuedBy(c, issuer *x509.Certificate) bool {
	return !bytes.Equal(c.RawIssuer, c.RawSubject) && bytes.Equal(c.RawIssuer, issuer.RawSubject) &&
		issuer.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature) == nil
}

func passwordError(setting string) error {
	return errors.New(setting + " is missing or wrong, or the file is corrupt")
}
