package pemstore

import (
	"crypto"
	"crypto/cipher"
	"crypto/des"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/youmark/pkcs8"
)

// boundary finds the lines that a properties file joins with their neighbours.
var boundary = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

var oidMD5WithDES = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 3}

func blocksOf(text []byte) (blocks []*pem.Block) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	return blocks
}

// pemCertificates skips those that Go cannot parse, as x509.CertPool does.
func pemCertificates(text []byte) (certificates []*x509.Certificate) {
	for _, block := range blocksOf(text) {
		if block.Type != "CERTIFICATE" || len(block.Headers) > 0 {
			continue
		}
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			certificates = append(certificates, certificate)
		}
	}
	return certificates
}

func pemKeyPair(text []byte, password string) (tls.Certificate, error) {
	pair, err := tls.X509KeyPair(text, text)
	blocks, certificates := blocksOf(text), pemCertificates(text)
	at := slices.IndexFunc(blocks, func(b *pem.Block) bool { return strings.Contains(b.Type+b.Headers["Proc-Type"], "ENCRYPTED") })
	if err == nil || at < 0 || len(certificates) == 0 {
		return pair, err
	}
	plain, err := decryptBlock(blocks[at], password, certificates[0])
	if err != nil {
		return pair, err
	}
	pair, err = tls.X509KeyPair(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: plain}))
	if err != nil && len(blocks[at].Headers) > 0 { // this format does not always detect a wrong password
		err = fmt.Errorf("%w; check %s", err, KeyPassword)
	}
	return pair, err
}

func decryptBlock(block *pem.Block, password string, certificate *x509.Certificate) ([]byte, error) {
	if len(block.Headers) > 0 {
		//lint:ignore SA1019 OpenSSL's traditional format is still in use, and a local file is no padding oracle
		plain, err := x509.DecryptPEMBlock(block, []byte(password))
		if err != nil {
			return nil, keyError(err)
		}
		return plain, nil
	}
	key, err := decryptKey(block.Bytes, password, certificate)
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKCS8PrivateKey(key)
}

func keyError(cause error) error {
	return fmt.Errorf("cannot decrypt the private key (%w): check %s, or change the cipher with `openssl pkcs8 -topk8 -v2 aes256`", cause, KeyPassword)
}

// decryptKey decrypts a PKCS #8 key. No single library has all the schemes that OpenSSL and keytool write.
func decryptKey(der []byte, password string, certificate *x509.Certificate) (key crypto.PrivateKey, err error) {
	defer func() {
		if recover() != nil { // the CBC mode panics if the lengths in the file are wrong
			key, err = nil, errors.New("the encrypted private key is corrupt")
		}
	}()
	var info struct {
		Scheme pkix.AlgorithmIdentifier
		Data   []byte
	}
	if _, err := asn1.Unmarshal(der, &info); err != nil {
		return nil, fmt.Errorf("the encrypted private key is corrupt: %w", err)
	}
	if info.Scheme.Algorithm.Equal(oidMD5WithDES) {
		key, err = decryptMD5WithDES(info.Scheme.Parameters.FullBytes, info.Data, password)
	} else if key, err = decryptAsKeyBag(der, password, certificate); err != nil {
		if key, _, err := pkcs8.ParsePrivateKey(der, []byte(password)); err == nil { // has PBES2 with 3DES or scrypt
			return key, nil
		}
	}
	if err != nil {
		return nil, keyError(err)
	}
	return key, nil
}

// decryptMD5WithDES implements PBES1 of RFC 8018, the default of OpenSSL 1.0.
func decryptMD5WithDES(parameters, data []byte, password string) (crypto.PrivateKey, error) {
	const iterationsMax = 10_000_000
	var p struct {
		Salt       []byte
		Iterations int
	}
	if _, err := asn1.Unmarshal(parameters, &p); err != nil || p.Iterations > iterationsMax {
		return nil, errors.New("invalid parameters")
	}
	derived := md5.Sum(append([]byte(password), p.Salt...))
	for range p.Iterations - 1 {
		derived = md5.Sum(derived[:])
	}
	block, err := des.NewCipher(derived[:des.BlockSize])
	if err != nil {
		return nil, err
	}
	plain := make([]byte, len(data))
	cipher.NewCBCDecrypter(block, derived[des.BlockSize:]).CryptBlocks(plain, data)
	return x509.ParsePKCS8PrivateKey(plain) // ignores the padding
}
