package security

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"ringlog/internal/auth/pemstore"
	"ringlog/internal/auth/tlsconn"
)

// ErrPeerCertificate is wrapped by the defects for which every peer rejects a broker's certificate.
var ErrPeerCertificate = errors.New("other brokers reject the peer certificate")

// defects has one reason for each way in which the other side of a handshake would reject a certificate.
type defects struct{ notYetValid, serverAuth, clientAuth, name, chain error }

func (d defects) list() []error {
	return []error{d.notYetValid, d.serverAuth, d.clientAuth, d.name, d.chain}
}

// beyond returns the defects that the files in use do not have. A defect that both have cannot be a reason to keep
// the old ones, and may be harmless: a broker's trust store need not cover its own certificate.
func (d defects) beyond(inUse defects) error {
	added := d.list()
	for i, old := range inUse.list() {
		if old != nil {
			added[i] = nil
		}
	}
	return errors.Join(added...)
}

// inspectServer checks a certificate as any client would.
func inspectServer(config *tls.Config, now time.Time) (d defects) {
	leaf := config.Certificates[0].Leaf
	if now.Before(leaf.NotBefore) {
		d.notYetValid = fmt.Errorf("%s: the certificate is not valid before %v", pemstore.Keystore, leaf.NotBefore)
	}
	d.serverAuth = checkUsage(leaf, x509.ExtKeyUsageServerAuth, "serverAuth")
	return d
}

// inspectPeer checks a certificate as a broker with the same trust store would, in both directions.
// host is empty if brokers do not check names.
func inspectPeer(config *tls.Config, host string, now time.Time) defects {
	d, leaf := inspectServer(config, now), config.Certificates[0].Leaf
	d.clientAuth = checkUsage(leaf, x509.ExtKeyUsageClientAuth, "clientAuth")
	if err := tlsconn.VerifyHost(leaf, host); err != nil && host != "" {
		d.name = fmt.Errorf("%s: the certificate does not cover the advertised peer address: %w", pemstore.Keystore, err)
	}
	if errors.Join(d.notYetValid, d.serverAuth, d.clientAuth) != nil {
		return d // verifying the chain would repeat these
	}
	if err := verifyChain(config.Certificates[0], config.RootCAs, now); err != nil {
		d.chain = fmt.Errorf("%s: the certificate chain does not verify against %s: %w", pemstore.Keystore, pemstore.Truststore, err)
	}
	return d
}

func checkUsage(leaf *x509.Certificate, usage x509.ExtKeyUsage, name string) error {
	unrestricted := len(leaf.ExtKeyUsage)+len(leaf.UnknownExtKeyUsage) == 0 || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
	if unrestricted || slices.Contains(leaf.ExtKeyUsage, usage) {
		return nil
	}
	return fmt.Errorf("%s: the certificate lacks the extended key usage %s", pemstore.Keystore, name)
}

func verifyChain(own tls.Certificate, roots *x509.CertPool, now time.Time) error {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: now}
	for _, der := range own.Certificate[1:] {
		intermediate, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		options.Intermediates.AddCert(intermediate)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		options.KeyUsages = []x509.ExtKeyUsage{usage} // Verify accepts any one of several
		if _, err := own.Leaf.Verify(options); err != nil {
			return err
		}
	}
	return nil
}
