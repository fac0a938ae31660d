package pemstore

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

type settings map[string]string

// get resolves locations in testdata, which generate.sh wrote.
func (s settings) get(name string) string {
	if strings.HasSuffix(name, ".location") && s[name] != "" && !filepath.IsAbs(s[name]) {
		return filepath.Join("testdata", s[name])
	}
	return s[name]
}

func fixture(t *testing.T, name string) []byte {
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestKeyStores(t *testing.T) {
	chain := pemCertificates(fixture(t, "chain.crt"))
	rows := []settings{
		{Keystore: "keytool.jks", KeystorePassword: "secret", KeyPassword: "key-secret"},
		{Keystore: "latin1.jks", KeystorePassword: "sécret"},
		{Keystore: "key-password.p12", KeystorePassword: "secret", KeyPassword: "key-secret"},
		{Chain: string(fixture(t, "chain.crt")), Key: strings.ReplaceAll(string(fixture(t, "aes.key")), "\n", " "), KeyPassword: "key-secret"},
	}
	for _, name := range []string{"openssl", "legacy", "keytool", "both", "two-keys"} {
		rows = append(rows, settings{Keystore: name + ".p12", KeystorePassword: "secret"})
	}
	for _, name := range []string{"aes", "aes-sha512", "des3", "scrypt", "sha1-des3", "sha1-rc2", "md5-des", "traditional"} {
		rows = append(rows, settings{Keystore: "chain.crt", KeyFile: name + ".key", KeyPassword: "key-secret"})
	}
	for _, row := range rows {
		t.Run(row[Keystore]+row[KeyFile], func(t *testing.T) {
			config, err := Load(row.get)
			if err != nil {
				t.Fatal(err)
			}
			if pair := config.Certificates[0]; len(config.Certificates) != 1 || !pair.Leaf.Equal(chain[0]) || leafIndex(pair.PrivateKey, chain) != 0 ||
				len(pair.Certificate) < 2 || len(pair.Certificate) > 3 || string(pair.Certificate[1]) != string(chain[1].Raw) {
				t.Errorf("got %d pairs, the first for %s with %d certificates", len(config.Certificates), pair.Leaf.Subject, len(pair.Certificate))
			}
			for _, setting := range []string{KeystorePassword, KeyPassword} {
				if right := row[setting]; right != "" {
					row[setting] = "hunter2"
					if _, err := Load(row.get); err == nil || !strings.Contains(err.Error(), setting) || strings.Contains(err.Error(), "hunter2") {
						t.Errorf("with a wrong %s: %v", setting, err)
					}
					row[setting] = right
				}
			}
		})
	}
}

// The expected certificates are those that Java's TrustManagerFactory accepts as issuers.
func TestTrustStores(t *testing.T) {
	direct, err := Load(settings{Keystore: "leaf-and-ca.p12", KeystorePassword: "secret"}.get)
	if err != nil {
		t.Fatal(err)
	}
	leaf, root, negative := pemCertificates(fixture(t, "chain.crt"))[0], pemCertificates(fixture(t, "root.crt"))[0], pemCertificates(fixture(t, "negative.crt"))[0]
	for _, row := range []struct {
		file, password string
		want           []*x509.Certificate
	}{
		{"root.crt", "unused", []*x509.Certificate{root}},
		{"trust.p12", "secret", []*x509.Certificate{root, negative}},
		{"trust.jks", "secret", []*x509.Certificate{root, negative}},
		{"trust.jks", "", []*x509.Certificate{root, negative}},
		{"keytool.jks", "secret", []*x509.Certificate{leaf}},
		{"keytool.p12", "secret", []*x509.Certificate{leaf}},
		{"openssl.p12", "secret", []*x509.Certificate{leaf}},
		{"both.p12", "secret", []*x509.Certificate{leaf, root}},
		{"leaf-and-ca.p12", "secret", []*x509.Certificate{direct.Certificates[0].Leaf, root}},
	} {
		want := x509.NewCertPool()
		for _, certificate := range row.want {
			want.AddCert(certificate)
		}
		if config, err := Load(settings{Truststore: row.file, TruststorePassword: row.password}.get); err != nil || !config.RootCAs.Equal(want) {
			t.Errorf("%s does not trust the right certificates: %v", row.file, err)
		}
	}
}

func TestUnusableStores(t *testing.T) {
	block, _ := pem.Decode(fixture(t, "des3.key"))
	block.Bytes = []byte(strings.Replace(string(block.Bytes), "\x0d\x03\x07\x04\x08", "\x0d\x03\x07\x04\x07", 1)) // shortens the IV
	for _, row := range []struct {
		settings
		want string
	}{
		{settings{Truststore: "trust.jks", TruststorePassword: "wrong"}, TruststorePassword},
		{settings{Truststore: "trust.p12"}, TruststorePassword},
		{settings{Truststore: "trust.jceks", TruststorePassword: "secret"}, "keytool -importkeystore"},
		{settings{Keystore: "trust.jks", KeystorePassword: "secret"}, "no private key"},
		{settings{Keystore: "trust.p12", KeystorePassword: "secret"}, "no private key"},
		{settings{Keystore: "keytool.jks", KeystorePassword: "пароль"}, "Latin-1"},
		{settings{Keystore: "keytool.p12", KeyFile: "aes.key"}, "cannot be combined"},
		{settings{Keystore: "chain.crt", KeyFile: "aes.key"}, KeyPassword},
		{settings{Keystore: "root.crt", KeyFile: "aes.key", KeyPassword: "key-secret"}, "does not match"},
		{settings{Keystore: "chain.crt", Key: string(pem.EncodeToMemory(block)), KeyPassword: "key-secret"}, "corrupt"},
	} {
		if _, err := Load(row.get); err == nil || !strings.Contains(err.Error(), row.want) {
			t.Errorf("got %v, want %q", err, row.want)
		}
	}
}

func TestLoaderDecodesOnlyChangedFiles(t *testing.T) {
	var loader Loader
	path := filepath.Join(t.TempDir(), "store")
	load := func(content []byte) (*tls.Config, error) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return loader.Load(settings{Keystore: path, KeystorePassword: "secret", KeyPassword: "key-secret"}.get)
	}
	for _, name := range []string{"keytool.jks", "openssl.p12"} {
		whole := fixture(t, name)
		for size := 0; size < len(whole); size += 97 {
			if _, err := load(whole[:size]); err == nil {
				t.Errorf("%s was accepted while only %d bytes were written", name, size)
			}
		}
		first, err := load(whole)
		if err != nil {
			t.Fatal(err)
		}
		if second, _ := load(whole); second == first || second.Certificates[0].Leaf != first.Certificates[0].Leaf {
			t.Errorf("%s: want a new configuration with the same certificate", name)
		}
	}
}

func TestJKSWithoutItsPassword(t *testing.T) {
	path := filepath.Join(t.TempDir(), "store")
	for _, trailer := range []string{"", "\n"} {
		if err := os.WriteFile(path, append(fixture(t, "keytool.jks"), trailer...), 0o600); err != nil {
			t.Fatal(err)
		}
		config, err := Load(settings{Keystore: path, KeyPassword: "key-secret"}.get)
		if err != nil || len(config.Certificates) != 1 {
			t.Errorf("followed by %q: %v", trailer, err)
		}
	}
}
