package pemstore

import (
	"crypto"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"

	"software.sslmate.com/src/go-pkcs12"
)

// go-pkcs12 decrypts only whole stores with one key, one password and a certificate. This file repackages other
// input in that form (RFC 7292), so that all decryption stays in the library.

var (
	oidData            = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidKeyBag          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 1}
	oidEncryptedKeyBag = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
	oidCertificateBag  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}
	oidX509            = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 22, 1}
	oidPBKDF2          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidPBMAC1          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 14}
	hmacSHA256         = pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}}
)

// element is a ContentInfo, or a SafeBag without its attributes.
type element struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue // with an explicit tag
}

func elementOf(kind asn1.ObjectIdentifier, der []byte) element {
	return element{kind, asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: der}}
}

// encode is for the fixed types of this file, which always have an encoding.
func encode[T any](value T) []byte {
	der, _ := asn1.Marshal(value)
	return der
}

func dataOf(elements ...element) element { return elementOf(oidData, encode(encode(elements))) }

// children is the inverse of dataOf.
func (e element) children() (elements []element, err error) {
	var octets []byte
	if _, err = asn1.Unmarshal(e.Value.Bytes, &octets); err == nil {
		_, err = asn1.Unmarshal(octets, &elements)
	}
	return elements, err
}

// pack returns a store. Its MAC (RFC 9579) protects nothing, but the library requires one.
func pack(password string, contents ...element) ([]byte, error) {
	salt := make([]byte, 16)
	key, err := pbkdf2.Key(sha256.New, password, salt, 1, sha256.Size)
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(encode(contents))
	derivation := pkix.AlgorithmIdentifier{Algorithm: oidPBKDF2, Parameters: asn1.RawValue{FullBytes: encode(struct {
		Salt                 []byte
		Iterations, KeyBytes int
		Function             pkix.AlgorithmIdentifier
	}{salt, 1, sha256.Size, hmacSHA256})}}
	var store struct {
		Version  int
		Contents element
		MAC      struct {
			Digest struct {
				Algorithm pkix.AlgorithmIdentifier
				Value     []byte
			}
			Salt []byte
		}
	}
	store.Version, store.Contents, store.MAC.Salt, store.MAC.Digest.Value = 3, dataOf(contents...), salt, mac.Sum(nil)
	store.MAC.Digest.Algorithm.Algorithm = oidPBMAC1
	store.MAC.Digest.Algorithm.Parameters.FullBytes = encode([]pkix.AlgorithmIdentifier{derivation, hmacSHA256})
	return asn1.Marshal(store)
}

// storeParts is a store without its keys.
type storeParts struct{ encrypted, plainBags []element }

// splitKeys takes the encrypted keys out of a store.
func splitKeys(der []byte) (keys [][]byte, rest storeParts, err error) {
	var store struct {
		Version  int
		Contents element
	}
	if _, err := asn1.Unmarshal(der, &store); err != nil {
		return nil, rest, err
	}
	contents, err := store.Contents.children()
	for _, content := range contents {
		if !content.Type.Equal(oidData) {
			rest.encrypted = append(rest.encrypted, content)
			continue
		}
		bags, err := content.children()
		if err != nil {
			return nil, rest, err
		}
		for _, bag := range bags {
			if bag.Type.Equal(oidEncryptedKeyBag) {
				keys = append(keys, bag.Value.Bytes)
			} else {
				rest.plainBags = append(rest.plainBags, bag)
			}
		}
	}
	return keys, rest, err
}

// decryptCertificates returns at least one certificate.
func decryptCertificates(parts storeParts, password string) ([]*x509.Certificate, error) {
	placeholder, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		return nil, err
	}
	store, err := pack(password, slices.Concat(parts.encrypted, []element{dataOf(append(parts.plainBags, elementOf(oidKeyBag, placeholder))...)})...)
	if err != nil {
		return nil, err
	}
	_, first, others, err := pkcs12.DecodeChain(store, password)
	return append([]*x509.Certificate{first}, others...), err
}

// decryptAsKeyBag decrypts a PKCS #8 key. Any certificate will do.
func decryptAsKeyBag(der []byte, password string, certificate *x509.Certificate) (crypto.PrivateKey, error) {
	bag := elementOf(oidCertificateBag, encode(elementOf(oidX509, encode(certificate.Raw))))
	store, err := pack(password, dataOf(elementOf(oidEncryptedKeyBag, der), bag))
	if err != nil {
		return nil, err
	}
	key, _, _, err := pkcs12.DecodeChain(store, password)
	return key, err
}
