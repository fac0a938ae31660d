package security

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"path/filepath"
	"testing"
	"time"

	"ringlog/internal/auth/devcert"
	"ringlog/internal/auth/pemstore"
)

// handshake connects over loopback and returns what the server saw.
func handshake(t *testing.T, server, client *tls.Config) (tls.ConnectionState, error) {
	listener, err := tls.Listen("tcp", "127.0.0.1:0", server)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	socket, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer socket.Close()
		_, _ = io.Copy(io.Discard, tls.Client(socket, client))
	}()
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { conn.Close(); <-done }()
	err = conn.(*tls.Conn).Handshake()
	return conn.(*tls.Conn).ConnectionState(), err
}

func TestTLSSettingsDecideWhoConnects(t *testing.T) {
	dir := t.TempDir()
	issue := func(name string, ca *tls.Certificate) *tls.Certificate {
		certificate, err := devcert.Issue(filepath.Join(dir, name), name, time.Now().AddDate(1, 0, 0), ca)
		if err != nil {
			t.Fatal(err)
		}
		return certificate
	}
	ca, none := issue("ca", nil), new(tls.Certificate)
	issue("broker", ca)
	trusted, foreign, roots := issue("alice", ca), issue("mallory", issue("other", nil)), x509.NewCertPool()
	roots.AddCert(ca.Leaf)
	const ownClientAuth = "listener.name.test." + clientAuth
	for _, row := range []struct {
		protocol, setting, value string
		certificate              *tls.Certificate
		version                  uint16
		want                     bool
	}{
		{"SSL", clientAuth, "required", trusted, 0, true},
		{"SSL", clientAuth, "required", none, 0, false},
		{"SSL", clientAuth, "required", foreign, 0, false},
		{"SSL", clientAuth, "requested", none, 0, true},
		{"SSL", clientAuth, "requested", foreign, 0, false},
		{"SSL", ownClientAuth, "required", none, 0, false},
		{"SASL_SSL", clientAuth, "required", none, 0, true},
		{"SASL_SSL", ownClientAuth, "required", none, 0, false},
		{"SSL", tlsVersions, "TLSv1.3", none, tls.VersionTLS12, false},
		{"SSL", tlsVersions, "TLSv1.2", none, tls.VersionTLS12, true},
		{"SSL", tlsVersions, "TLSv1.2", none, tls.VersionTLS13, false},
		{"SSL", tlsVersions, "TLSv1.1,TLSv1.2", none, tls.VersionTLS11, false},
	} {
		p := openPort(t, row.protocol, Settings{pemstore.Keystore: filepath.Join(dir, "broker"), pemstore.Truststore: filepath.Join(dir, "ca"), row.setting: row.value})
		client := &tls.Config{RootCAs: roots, ServerName: "localhost", MinVersion: row.version, MaxVersion: row.version, ClientSessionCache: tls.NewLRUClientSessionCache(1),
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return row.certificate, nil }}
		for range 2 { // a resumed session would skip the certificates that are in use now
			if state, err := handshake(t, p.TLS, client); (err == nil) != row.want || state.DidResume {
				t.Errorf("%s with %s=%s: resumed %t, error %v", row.protocol, row.setting, row.value, state.DidResume, err)
			}
		}
	}
}
