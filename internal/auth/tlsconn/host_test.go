package tlsconn

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"path/filepath"
	"testing"
	"time"

	"ringlog/internal/auth/devcert"
)

// The results are those of Java 17's HostnameChecker.
func TestVerifyHost(t *testing.T) {
	for _, row := range []struct {
		commonName string
		dns        []string
		ip         []net.IP
		host       string
		want       bool
	}{
		{"b1.test", nil, nil, "b1.test", true},
		{"B1.test", nil, nil, "b1.TEST", true},
		{"b1.test", nil, nil, "b2.test", false},
		{"b1.test", []string{"b2.test"}, nil, "b1.test", false},
		{"b1.test", nil, []net.IP{{127, 0, 0, 1}}, "b1.test", true},
		{"127.0.0.1", nil, nil, "127.0.0.1", false},
		{"*.test", nil, nil, "b1.test", true},
		{"*.test", nil, nil, "a.b1.test", false},
		{"*", nil, nil, "b1", false},
		{"x", []string{"b*.test"}, nil, "b1.test", true},
		{"x", []string{"b*.test"}, nil, "c1.test", false},
	} {
		leaf := &x509.Certificate{Subject: pkix.Name{CommonName: row.commonName}, DNSNames: row.dns, IPAddresses: row.ip}
		if err := VerifyHost(leaf, row.host); (err == nil) != row.want {
			t.Errorf("%+v: %v", row, err)
		}
	}
	if VerifyHost(new(x509.Certificate), "") == nil {
		t.Error("an unknown host matches an empty common name")
	}
	unread := pkix.Name{CommonName: "b1.test", Names: []pkix.AttributeTypeAndValue{{Value: "b1.test"}, {Value: 5}}}
	if VerifyHost(&x509.Certificate{Subject: unread}, "b1.test") == nil {
		t.Error("a common name counts although a more specific one may follow it")
	}
}

func TestVerifyLikeKafka(t *testing.T) {
	issue := func(name string, ca *tls.Certificate, edits ...func(*x509.Certificate)) *tls.Certificate {
		certificate, err := devcert.Issue(filepath.Join(t.TempDir(), name), name, time.Now().AddDate(1, 0, 0), ca, edits...)
		if err != nil {
			t.Fatal(err)
		}
		return certificate
	}
	unnamed := func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, nil }
	ca, constrained := issue("ca", nil), issue("constrained", nil, unnamed, func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"other"} })
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(ca.Leaf)
	config.RootCAs.AddCert(constrained.Leaf)
	for i, row := range []struct {
		certificate     *tls.Certificate
		address         string
		checkHost, want bool
	}{
		{issue("b1", ca, unnamed), "b1:1", true, true},
		{issue("b1", ca, unnamed), "b2:1", true, false},
		{issue("b1", ca, unnamed), "b2:1", false, true},
		{issue("b1", ca), "127.0.0.1:1", true, true},
		{issue("b1", ca), "127.0.0.2:1", true, false},
		{issue("b1", issue("foreign", nil)), "localhost:1", false, false},
		{issue("b1", constrained, unnamed), "b1:1", true, false},
	} {
		near, far := net.Pipe()
		done := make(chan struct{})
		go func() {
			defer close(done)
			defer far.Close()
			_ = tls.Server(far, &tls.Config{Certificates: []tls.Certificate{*row.certificate}, SessionTicketsDisabled: true}).Handshake()
		}()
		err := Client(near, VerifyLikeKafka(config, row.checkHost), row.address).Handshake()
		_ = near.Close()
		if <-done; (err == nil) != row.want {
			t.Errorf("row %d: %v", i, err)
		}
	}
}
