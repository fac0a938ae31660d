package tlsconn

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// VerifyHost checks a host name as Kafka's Java client does. Beyond Go's rules, the common name counts if the
// certificate has no DNS name, and a wildcard may be a part of the first label. An IP address must be listed.
func VerifyHost(leaf *x509.Certificate, host string) error {
	err := leaf.VerifyHostname(host)
	if _, notIP := netip.ParseAddr(strings.Trim(host, "[]")); err == nil || notIP == nil || host == "" {
		return err
	}
	names := leaf.DNSNames
	if len(names) == 0 && CheckSubject(leaf) == nil {
		names = []string{leaf.Subject.CommonName}
	}
	if slices.ContainsFunc(names, func(name string) bool { return covers(name, host) }) {
		return nil
	}
	return err
}

// CheckSubject rejects a subject with a value that package x509 does not read as text. Java reads some of those, so the
// certificate would have another name than in Kafka, and escape the rules for that name.
func CheckSubject(certificate *x509.Certificate) error {
	for _, attribute := range certificate.Subject.Names {
		if _, isText := attribute.Value.(string); !isText {
			return fmt.Errorf("attribute %s of the certificate's subject has an unsupported type; issue it as a UTF8String", attribute.Type)
		}
	}
	return nil
}

func covers(name, host string) bool {
	pattern, domain, _ := strings.Cut(strings.ToLower(name), ".")
	label, hostDomain, _ := strings.Cut(strings.ToLower(strings.TrimSuffix(host, ".")), ".")
	prefix, suffix, wildcard := strings.Cut(pattern, "*")
	rest, found := strings.CutPrefix(label, prefix)
	return domain == hostDomain && (pattern == label || wildcard && domain != "" && found && strings.HasSuffix(rest, suffix))
}

// VerifyLikeKafka returns a client configuration that verifies the server's chain and, if checkHost is set,
// its name by VerifyHost. It can dial an IP address only through Client or ForAddress. nil stays nil.
func VerifyLikeKafka(config *tls.Config, checkHost bool) *tls.Config {
	if config == nil || config.InsecureSkipVerify {
		return config
	}
	next := config.Clone()
	next.InsecureSkipVerify = true // VerifyConnection takes over
	next.VerifyConnection = func(state tls.ConnectionState) (err error) {
		leaf, options := state.PeerCertificates[0], x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
		for _, certificate := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(certificate)
		}
		if state.VerifiedChains, err = leaf.Verify(options); err == nil && checkHost {
			err = verifyName(state.VerifiedChains, state.ServerName)
		}
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		if config.VerifyConnection != nil {
			return config.VerifyConnection(state)
		}
		return nil
	}
	return next
}

// verifyName keeps to Go's rules under a CA with name constraints, which Go does not apply to a common name.
func verifyName(chains [][]*x509.Certificate, host string) error {
	constrains := func(c *x509.Certificate) bool { return len(c.PermittedDNSDomains)+len(c.ExcludedDNSDomains) > 0 }
	if slices.ContainsFunc(slices.Concat(chains...), constrains) {
		return chains[0][0].VerifyHostname(host)
	}
	return VerifyHost(chains[0][0], host)
}

// ForAddress returns the configuration for one connection to address, whose host is the default server name.
// nil stays nil.
func ForAddress(config *tls.Config, address string) *tls.Config {
	if config == nil {
		return nil
	}
	host, _, _ := net.SplitHostPort(address)
	host = cmp.Or(config.ServerName, host)
	config = config.Clone()
	config.ServerName = host
	if verify := config.VerifyConnection; verify != nil {
		config.VerifyConnection = func(state tls.ConnectionState) error {
			state.ServerName = cmp.Or(state.ServerName, host) // crypto/tls leaves out an IP address
			return verify(state)
		}
	}
	return config
}

// Transport returns an HTTP transport for single requests to the host of target.
func Transport(config *tls.Config, target *url.URL) *http.Transport {
	if config = ForAddress(config, net.JoinHostPort(target.Hostname(), "")); config != nil {
		config.ServerName = "" // net/http sets it, also for a proxy or a redirect
	}
	return &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true, ForceAttemptHTTP2: true}
}
