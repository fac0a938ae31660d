package security

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ringlog/internal/auth/pemstore"
	"ringlog/internal/auth/tlsconn"
)

// store returns the path of a file that pemstore/testdata/generate.sh wrote. Its keys are for CN=localhost.
func store(name string) string {
	path, _ := filepath.Abs(filepath.Join("../../internal/auth/pemstore/testdata", name))
	return path
}

func TestCipherSuites(t *testing.T) {
	const old, dhe = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS_DHE_RSA_WITH_AES_256_GCM_SHA384"
	r := newRenewal(t)
	for _, row := range []struct {
		suites  string
		version uint16 // the client's highest
		want    string // empty if the client is rejected
	}{
		{"TLS_AES_256_GCM_SHA384", 0, "TLS_AES_256_GCM_SHA384"},
		{"TLS_CHACHA20_POLY1305_SHA256, " + old, 0, "TLS_CHACHA20_POLY1305_SHA256"},
		{"TLS_CHACHA20_POLY1305_SHA256, " + old, tls.VersionTLS12, old},
		{"TLS_AES_256_GCM_SHA384", tls.VersionTLS12, ""},
		{dhe + "," + old, 0, old},
	} {
		r.output.Reset()
		settings := Settings{pemstore.Keystore: r.path("broker"), "listener.name.test." + cipherSuites: row.suites, cipherSuites: dhe}
		l, err := settings.NewListener(new(Authority), slog.New(slog.NewTextHandler(&r.output, nil)), "SSL", "TEST")
		r.check(err)
		state, err := handshake(t, l.TLS, &tls.Config{InsecureSkipVerify: true, MaxVersion: row.version})
		if got := tls.CipherSuiteName(state.CipherSuite); (err == nil) != (row.want != "") || err == nil && got != row.want {
			t.Errorf("%+v: got %s: %v", row, got, err)
		}
		if strings.Count(r.output.String(), dhe) != strings.Count(row.suites, dhe) {
			t.Errorf("%s: want one warning for an unsupported suite, got %q", row.suites, &r.output)
		}
	}
	config := &tls.Config{CipherSuites: []uint16{tls.TLS_AES_256_GCM_SHA384}, MaxVersion: tls.VersionTLS13}
	if enforceCiphers(config, new(tls.ClientHelloInfo)).VerifyConnection(tls.ConnectionState{CipherSuite: tls.TLS_AES_128_GCM_SHA256}) == nil {
		t.Error("the negotiated suite is not checked")
	}
}

func TestPeerHostCheck(t *testing.T) {
	const own = "listener.name.peer." + hostCheck
	for _, row := range []struct {
		changes Settings
		host    string
		want    bool
	}{
		{nil, "localhost", true},
		{nil, "127.0.0.1", false},
		{Settings{hostCheck: ""}, "127.0.0.1", true},
		{Settings{hostCheck: "HTTPS", own: ""}, "elsewhere", true},
		{Settings{hostCheck: "", own: "https"}, "elsewhere", false},
	} {
		settings := Settings{pemstore.Keystore: store("keytool.p12"), pemstore.KeystorePassword: "secret", pemstore.Truststore: store("trust.jks"), peerPrincipals: "CN=localhost"}
		maps.Copy(settings, row.changes)
		files, err := settings.PeerTLS(new(Authority), slog.New(slog.DiscardHandler), row.host, "PEER")
		if err != nil {
			t.Fatal(err)
		}
		dialer, _ := files.Config().GetConfigForClient(nil)
		dialer = tlsconn.ForAddress(dialer, row.host+":1")
		_, err = handshake(t, files.Config(), dialer)
		if certain, possible := files.PeerDefects(); (err == nil) != row.want || (certain == nil) != row.want || possible != nil {
			t.Errorf("%+v: handshake: %v; defects: %v, %v", row, err, certain, possible)
		}
		direct, _ := pemstore.Load(Settings{pemstore.Keystore: store("leaf-and-ca.p12"), pemstore.KeystorePassword: "secret"}.lookup)
		if dialer.VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{direct.Certificates[0].Leaf}}) == nil {
			t.Errorf("%+v: the dialer accepts a subject outside %s", row, peerPrincipals)
		}
	}
}

func (s Settings) lookup(name string) string { return s[name] }

func TestRenewalOfAStoreAndItsPasswordFile(t *testing.T) {
	r := newRenewal(t)
	install := func(name, password string) {
		content, err := os.ReadFile(store(name))
		r.check(err)
		r.write("store", string(content))
		r.write("password", password+"\n")
	}
	install("leaf-and-ca.p12", "secret")
	settings := Settings{keystoreFilename: r.path("store"), keystoreCredentials: r.path("password"), truststoreFilename: store("trust.jks"), clientAuth: "required"}
	_, err := settings.NewListener(&r.authority, slog.New(slog.NewTextHandler(&r.output, nil)), "SSL", "TEST")
	r.check(err)
	r.TLSFiles = r.authority.KeyStores.ports[0]
	install("latin1.jks", "secret")
	r.expect(pemstore.KeystorePassword)
	r.check(os.Remove(r.path("password")))
	r.expect(keystoreCredentials)
	install("latin1.jks", "sécret")
	if r.expect(""); r.current.Load().Certificates[0].Leaf.Subject.CommonName != "localhost" {
		t.Error("the new certificate is not in use")
	}

	settings = Settings{pemstore.Keystore: r.path("broker"), keystoreFilename: "missing", keyCredentials: "missing", truststoreFilename: "missing"}
	if _, err := settings.NewListener(new(Authority), slog.New(slog.DiscardHandler), "SSL", "TEST"); err != nil {
		t.Errorf("files that are not needed stop the broker: %v", err)
	}
}
