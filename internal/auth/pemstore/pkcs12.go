package pemstore

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"
)

const (
	pkcs12Magic = "\x30"
	// trustedAttribute marks the certificates that keytool imported as trusted.
	trustedAttribute = "2.16.840.1.113894.746875.1.1"
)

func (s source) pkcs12KeyPairs() (pairs []tls.Certificate, err error) {
	key, first, others, err := pkcs12.DecodeChain([]byte(s.store), s.password)
	keys, certificates := []crypto.PrivateKey{key}, append([]*x509.Certificate{first}, others...)
	if err != nil && strings.Contains(err.Error(), "key") { // the store's password and integrity are checked by now
		keys, certificates, err = s.decodeSeparately()
	}
	if err != nil {
		return nil, pkcs12Error(err, KeystorePassword)
	}
	for _, key := range keys {
		pair, err := pairOf(key, certificates)
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, pair)
	}
	return pairs, nil
}

// decodeSeparately reads a store that has several keys, or keys with their own password.
func (s source) decodeSeparately() (keys []crypto.PrivateKey, certificates []*x509.Certificate, err error) {
	encrypted, rest, err := splitKeys([]byte(s.store))
	if err == nil {
		certificates, err = decryptCertificates(rest, s.password)
	}
	if err != nil {
		return nil, nil, err
	}
	for _, der := range encrypted {
		key, err := decryptKey(der, s.keyPassword, certificates[0])
		if err != nil {
			return nil, nil, err
		}
		keys = append(keys, key)
	}
	return keys, certificates, nil
}

func (s source) pkcs12Trusted() ([]*x509.Certificate, error) {
	trusted, err := pkcs12.DecodeTrustStore([]byte(s.store), s.password)
	if err == nil {
		return trusted, nil
	}
	if trusted, openErr := pkcs12.DecodeTrustStore([]byte(s.store), ""); openErr == nil { // such as the JDK's own
		return trusted, nil
	}
	key, first, others, keyErr := pkcs12.DecodeChain([]byte(s.store), s.password)
	if keyErr != nil {
		return nil, pkcs12Error(err, TruststorePassword)
	}
	return s.trustedBesideKey(key, append([]*x509.Certificate{first}, others...)), nil
}

// trustedBesideKey selects the trusted certificates of a key store. The library reveals only whether there are
// any. keytool writes a key's chain in one piece, so they are those outside it. When in doubt, fewer are trusted.
func (s source) trustedBesideKey(key crypto.PrivateKey, all []*x509.Certificate) []*x509.Certificate {
	leaf := leafIndex(key, all)
	if leaf < 0 {
		return nil
	}
	//lint:ignore SA1019 only its error is used
	if _, err := pkcs12.ToPEM([]byte(s.store), s.password); err == nil || !strings.Contains(err.Error(), trustedAttribute) {
		return all[leaf : leaf+1]
	}
	end := leaf + 1
	for end < len(all) && issuedBy(all[end-1], all[end]) {
		end++
	}
	if leaf == 0 && end == len(all) && end > 1 { // the last one only looks like a part of the chain
		end--
	}
	return slices.Delete(all, leaf+1, end)
}

func pkcs12Error(err error, passwordSetting string) error {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return passwordError(passwordSetting)
	}
	return fmt.Errorf("cannot read the PKCS12 store: %w", err)
}
