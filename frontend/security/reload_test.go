package security

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ringlog/internal/auth/devcert"
	"ringlog/internal/auth/pemstore"
)

// renewal is a peer port whose files a test replaces.
type renewal struct {
	*testing.T
	*TLSFiles
	dir       string
	authority Authority
	output    bytes.Buffer
	now       time.Time
	ca, other *tls.Certificate
}

func newRenewal(t *testing.T) *renewal {
	r := &renewal{T: t, dir: t.TempDir(), now: time.Now()}
	r.ca, r.other = r.issue("ca", nil), r.issue("other", nil)
	r.issue("broker", r.ca)
	r.write("trust", r.read("ca"))
	return r
}

func (r *renewal) start() *renewal {
	settings := Settings{pemstore.Keystore: r.path("broker"), pemstore.Truststore: r.path("trust"), peerPrincipals: "CN=broker"}
	var err error
	r.TLSFiles, err = settings.PeerTLS(&r.authority, slog.New(slog.NewTextHandler(&r.output, nil)), "localhost", "PEER")
	r.check(err)
	return r
}

func (r *renewal) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *renewal) path(name string) string { return filepath.Join(r.dir, name) }
func (r *renewal) write(name, text string) { r.check(os.WriteFile(r.path(name), []byte(text), 0o600)) }

func (r *renewal) read(name string) string {
	text, err := os.ReadFile(r.path(name))
	r.check(err)
	return string(text)
}

func (r *renewal) issue(name string, issuer *tls.Certificate, edits ...func(*x509.Certificate)) *tls.Certificate {
	certificate, err := devcert.Issue(r.path(name), name, time.Now().AddDate(0, 0, 7), issuer, edits...)
	r.check(err)
	return certificate
}

// expect reloads. The files must be adopted if reason is empty, and else rejected for that reason.
func (r *renewal) expect(reason string) {
	r.Helper()
	before := r.current.Load()
	r.output.Reset()
	r.now = r.now.Add(reloadInterval)
	r.reload(r.now)
	kept, reported, log := r.current.Load() == before, len(r.authority.RejectedTLS()) == 1, r.output.String()
	if rejected := reason != ""; kept != rejected || reported != rejected || strings.Contains(log, "level=ERROR") != rejected || !strings.Contains(log, reason) {
		r.Fatalf("kept the old files: %t, reported: %t, want reason %q; log: %s", kept, reported, reason, log)
	}
}

func onlyUsage(usage x509.ExtKeyUsage) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{usage} }
}

func TestBadRenewalIsRejected(t *testing.T) {
	edited := func(edit func(*x509.Certificate)) func(*renewal) {
		return func(r *renewal) { r.issue("broker", r.ca, edit) }
	}
	for reason, replace := range map[string]func(*renewal){
		"usage clientAuth":      edited(onlyUsage(x509.ExtKeyUsageServerAuth)),
		"usage serverAuth":      edited(onlyUsage(x509.ExtKeyUsageClientAuth)),
		"expired":               edited(func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) }),
		"not valid before":      edited(func(c *x509.Certificate) { c.NotBefore = time.Now().AddDate(0, 0, 1) }),
		"advertised peer":       edited(func(c *x509.Certificate) { c.DNSNames = []string{"elsewhere"} }),
		"not in ringlog.peer":   edited(func(c *x509.Certificate) { c.Subject.CommonName = "client" }),
		"unknown authority":     func(r *renewal) { r.issue("broker", r.other) },
		"chain does not verify": func(r *renewal) { r.write("trust", r.read("other")) },
		"incompatible key usage": func(r *renewal) {
			r.issue("broker", r.issue("other", nil, onlyUsage(x509.ExtKeyUsageServerAuth)))
			r.write("trust", r.read("other"))
		},
		"does not match": func(r *renewal) {
			const boundary = "-----BEGIN PRIVATE"
			_, key, _ := strings.Cut(r.read("broker"), boundary)
			r.issue("broker", r.ca)
			certificate, _, _ := strings.Cut(r.read("broker"), boundary)
			r.write("broker", certificate+boundary+key)
		},
	} {
		t.Run(reason, func(t *testing.T) {
			r := newRenewal(t).start()
			replace(r)
			r.expect(reason)
			r.issue("broker", r.ca)
			r.write("trust", r.read("ca"))
			r.expect("")
		})
	}
}

func TestCARotation(t *testing.T) {
	r := newRenewal(t).start()
	r.write("trust", r.read("ca")+r.read("other"))
	r.expect("")
	r.issue("broker", r.other)
	r.expect("")
	r.write("trust", r.read("other"))
	r.expect("")

	r.issue("broker", r.ca)
	r.write("trust", r.read("ca"))
	if r.expect(""); !strings.Contains(r.output.String(), "replaced together") {
		t.Errorf("no warning about a rotation in one step: %s", &r.output)
	}
}

func TestTrustStoreNeedNotCoverOwnCertificate(t *testing.T) {
	r := newRenewal(t)
	r.write("trust", r.read("other"))
	if certain, possible := r.start().PeerDefects(); certain != nil || possible == nil {
		t.Fatalf("got %v and %v, want only a possible defect", certain, possible)
	}
	r.issue("broker", r.ca)
	r.expect("")
	r.issue("broker", r.ca, onlyUsage(x509.ExtKeyUsageServerAuth))
	r.expect("clientAuth")
	if certain, _ := r.start().PeerDefects(); !errors.Is(certain, ErrPeerCertificate) {
		t.Errorf("at startup: %v", certain)
	}
}
