package pemstore

import (
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"golang.org/x/text/encoding/charmap"
)

const (
	jksMagic = "\xfe\xed\xfe\xed"
	// jksDigestSalt is between the password and the content in the digest that ends a store.
	jksDigestSalt = "Mighty Aphrodite"
)

// jksPassword has one byte for each character, as the library expects.
func jksPassword(password, setting string) ([]byte, error) {
	latin1, err := charmap.ISO8859_1.NewEncoder().Bytes([]byte(password))
	if err != nil {
		return nil, fmt.Errorf("%s: a JKS password must be in Latin-1; %s", setting, convertHint)
	}
	return latin1, nil
}

// openJKS does not check the integrity of the store without a password, and neither does Java.
func (s source) openJKS(setting string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	password, err := jksPassword(s.password, setting)
	if err != nil {
		return store, err
	}
	reader := strings.NewReader(s.store)
	switch err := store.Load(reader, password); {
	case err == nil:
	case !strings.Contains(err.Error(), "invalid digest"): // the last check, after all entries are read
		return store, fmt.Errorf("invalid JKS store: %w", err)
	case s.password != "":
		return store, passwordError(setting)
	default:
		content := s.store[:len(s.store)-reader.Len()-sha1.Size]
		return store, store.Load(strings.NewReader(withEmptyPassword(content)), nil)
	}
	return store, nil
}

// withEmptyPassword appends the digest of an empty password, because the library loads no entry without a valid digest.
func withEmptyPassword(content string) string {
	digest := sha1.Sum([]byte(jksDigestSalt + content))
	return content + string(digest[:])
}

func (s source) jksKeyPairs() (pairs []tls.Certificate, err error) {
	store, err := s.openJKS(KeystorePassword)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		pair, err := s.jksKeyPair(store, alias)
		if err != nil {
			return nil, fmt.Errorf("entry %q: %w", alias, err)
		}
		pairs = append(pairs, pair)
	}
	return pairs, nil
}

func (s source) jksKeyPair(store keystore.KeyStore, alias string) (none tls.Certificate, err error) {
	password, err := jksPassword(s.keyPassword, KeyPassword)
	if err != nil {
		return none, err
	}
	entry, err := store.GetPrivateKeyEntry(alias, password)
	if err != nil {
		return none, passwordError(KeyPassword)
	}
	key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	if err != nil {
		return none, err
	}
	chain := make([]*x509.Certificate, len(entry.CertificateChain))
	for i, certificate := range entry.CertificateChain {
		if chain[i], err = x509.ParseCertificate(certificate.Content); err != nil {
			return none, err
		}
	}
	return pairOf(key, chain)
}

func (s source) jksTrusted() (trusted []*x509.Certificate, err error) {
	store, err := s.openJKS(TruststorePassword)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		entry, _ := store.GetTrustedCertificateEntry(alias)
		if chain, _ := store.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			entry.Certificate = chain[0]
		}
		certificate, err := x509.ParseCertificate(entry.Certificate.Content)
		if err != nil {
			return nil, fmt.Errorf("entry %q: %w", alias, err)
		}
		trusted = append(trusted, certificate)
	}
	return trusted, nil
}
