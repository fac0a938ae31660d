package security

import (
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"ringlog/internal/auth/pemstore"
	"ringlog/meta"
)

const peerSetting = "listener.name.peer."

// storeChanges is a peer port whose key store a client changes.
type storeChanges struct {
	*renewal
	level meta.FeatureLevel
	saved KeyStoreOverrides
}

func newStoreChanges(t *testing.T) *storeChanges {
	c := &storeChanges{renewal: newRenewal(t).start(), level: meta.FeatureKeyStores.Level()}
	c.authority.KeyStores.Save = func(o KeyStoreOverrides) error { c.saved = o; return nil }
	return c
}

// renew issues another certificate with the broker's subject.
func (c *storeChanges) renew(file string, edits ...func(*x509.Certificate)) *x509.Certificate {
	keepSubject := func(certificate *x509.Certificate) { certificate.Subject.CommonName = "broker" }
	return c.issue(file, c.ca, append([]func(*x509.Certificate){keepSubject}, edits...)...).Leaf
}

// alter takes name=value, or a name to delete.
func (c *storeChanges) alter(validateOnly bool, settings ...string) error {
	image, _, _, err := meta.Apply(meta.NewImage(), 1, meta.FormatCluster{ClusterID: "c"})
	c.check(err)
	image, _, _, err = meta.Apply(image, 2, meta.RaiseLevel{Level: c.level})
	c.check(err)
	var a meta.ConfigAlteration
	for _, setting := range settings {
		change := meta.ConfigChange{Op: meta.ConfigDelete, Name: setting}
		if name, value, set := strings.Cut(setting, "="); set {
			change = meta.ConfigChange{Name: name, Value: value}
		}
		a.Changes = append(a.Changes, change)
	}
	return c.authority.KeyStores.Alter(image, &a, validateOnly)
}

func (c *storeChanges) location(file string) string {
	return peerSetting + pemstore.Keystore + "=" + c.path(file)
}

func (c *storeChanges) served() *x509.Certificate { return c.current.Load().Certificates[0].Leaf }

func (c *storeChanges) expectServed(want *x509.Certificate, stored int) {
	c.Helper()
	if !c.served().Equal(want) || len(c.saved) != stored || !maps.Equal(c.saved, c.authority.KeyStores.Overrides) {
		c.Fatalf("serves the wanted certificate: %t; stored %v, want %d settings", c.served().Equal(want), c.saved, stored)
	}
}

func TestKeyStoreChanges(t *testing.T) {
	c := newStoreChanges(t)
	c.level--
	own := c.renew("broker")
	c.check(c.alter(false, c.location("broker"), peerSetting+"ssl.keystore.type=PEM", peerSetting+pemstore.Truststore+"="+c.path("trust")))
	c.expectServed(own, 0)

	next := c.renew("next", func(x *x509.Certificate) { x.DNSNames = append(x.DNSNames, "added") })
	if err := c.alter(false, c.location("next")); !errors.Is(err, meta.ErrNotFinalized) {
		t.Fatalf("a new path below the feature level: %v", err)
	}
	c.level++
	c.check(c.alter(true, c.location("next")))
	c.expectServed(own, 0)

	save := c.authority.KeyStores.Save
	c.authority.KeyStores.Save = func(KeyStoreOverrides) error { return os.ErrPermission }
	if err := c.alter(false, c.location("next")); !errors.Is(err, os.ErrPermission) {
		t.Fatalf("a change that cannot be stored: %v", err)
	}
	c.expectServed(own, 0)
	c.authority.KeyStores.Save = save

	c.check(c.alter(false, c.location("next"), peerSetting+"ssl.keystore.password=hunter2", peerSetting+"ssl.key.password=hunter2"))
	c.expectServed(next, 2)
	if described := c.authority.KeyStores.Describe(); described[0].Value != c.path("next") || !described[1].Key.Sensitive || described[1].Value != "" {
		t.Errorf("described as %+v", described)
	}
	next = c.renew("next") // reloads follow the new path
	c.expect("")
	c.expectServed(next, 2)

	c.check(c.alter(false, peerSetting+pemstore.Keystore, peerSetting+pemstore.KeystorePassword))
	c.expectServed(own, 0)
}

func TestRejectedKeyStoreChanges(t *testing.T) {
	c := newStoreChanges(t)
	own := c.served()
	c.renew("expired", func(x *x509.Certificate) { x.NotAfter = time.Now().Add(-time.Hour) })
	c.renew("server-only", onlyUsage(x509.ExtKeyUsageServerAuth))
	c.renew("fewer-names", func(x *x509.Certificate) { x.IPAddresses = []net.IP{{192, 0, 2, 1}} })
	c.renew("client", func(x *x509.Certificate) { x.Subject.CommonName = "CONFIDENTIAL" })
	c.write("blocks", "-----BEGIN CONFIDENTIAL-----\nAAAA\n-----END CONFIDENTIAL-----\n")
	c.renew("huge")
	c.check(os.Truncate(c.path("huge"), keyStoreBytesMax+1))
	c.check(syscall.Mkfifo(c.path("pipe"), 0o600))
	for setting, want := range map[string]string{
		c.location("missing"):     errUnusableStore.Error(),
		c.location("expired"):     errUnusableStore.Error(),
		c.location("client"):      errUnusableStore.Error(),
		c.location("blocks"):      errUnusableStore.Error(),
		c.location("huge"):        errUnusableStore.Error(),
		c.location("pipe"):        errUnusableStore.Error(),
		c.location("server-only"): errDefectiveStore.Error(),
		c.location("fewer-names"): errFewerNames.Error(),

		peerSetting + pemstore.Keystore + "=-----BEGIN CONFIDENTIAL-----": "must be the path",
		peerSetting + pemstore.Truststore + "=" + c.path("other"):         "replace the trust store",
		peerSetting + pemstore.KeyPassword + "=\xff":                      "UTF-8",
		"listener.name.other." + pemstore.Keystore + "=" + c.path("next"): "no listener of that name",
	} {
		if err := c.alter(false, setting); !errors.Is(err, meta.ErrInvalidConfig) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "CONFIDENTIAL") {
			t.Errorf("%s: %v, want %q", setting, err, want)
		}
		c.expectServed(own, 0)
	}
}

func TestKeyStoreKeepsItsSubjectUnlessAllowed(t *testing.T) {
	for _, allowed := range []string{"false", "true"} {
		c := &storeChanges{renewal: newRenewal(t), level: meta.LevelMax}
		settings := Settings{pemstore.Keystore: c.path("broker"), allowSubjectChanges: allowed, allowNameChanges: allowed}
		_, err := settings.NewListener(&c.authority, slog.New(slog.DiscardHandler), "SSL", "PEER")
		c.check(err)
		c.issue("client", c.ca, func(x *x509.Certificate) { x.DNSNames = nil })
		if err := c.alter(true, c.location("client")); (err == nil) != (allowed == "true") || err != nil && !strings.Contains(err.Error(), errOtherSubject.Error()) {
			t.Errorf("allowed=%s: %v", allowed, err)
		}
	}
}

func TestStartupWithoutTheDynamicKeyStore(t *testing.T) {
	c := &storeChanges{renewal: newRenewal(t)}
	c.saved = KeyStoreOverrides{peerSetting + pemstore.Keystore: c.path("next")}
	c.authority.KeyStores.Overrides = c.saved
	own := c.renew("broker")
	c.start()
	c.expectServed(own, 1)
	c.expect("no such file")
	next := c.renew("next")
	c.expect("")
	c.expectServed(next, 1)
}

// As on a dedicated controller: the peer port is the only one that reads INTERNAL, and prefers its own settings.
func TestOverriddenKeyStoreChangeIsRejected(t *testing.T) {
	c := &storeChanges{renewal: newRenewal(t), level: meta.LevelMax}
	settings := Settings{peerSetting + pemstore.Keystore: c.path("broker"), pemstore.Truststore: c.path("trust"), peerPrincipals: "CN=broker"}
	_, err := settings.PeerTLS(&c.authority, slog.New(slog.DiscardHandler), "localhost", "PEER", "INTERNAL")
	c.check(err)
	c.renew("next")
	if err := c.alter(false, "listener.name.internal."+pemstore.Keystore+"="+c.path("next")); !errors.Is(err, meta.ErrInvalidConfig) {
		t.Fatalf("a path that no port would use: %v", err)
	}
}

func TestKeyStoreChangesWithImageSettings(t *testing.T) {
	c := &storeChanges{renewal: newRenewal(t), level: meta.FeatureKeyStores.Level() - 1}
	c.authority.KeyStores.Save = func(o KeyStoreOverrides) error { c.saved = o; return nil }
	c.write("password", "old\n")
	settings := Settings{keystoreFilename: c.path("broker"), truststoreFilename: c.path("trust"), peerPrincipals: "CN=broker",
		keystoreCredentials: c.path("password"), keyCredentials: c.path("password"), truststoreCredentials: c.path("password")}
	var err error
	c.TLSFiles, err = settings.PeerTLS(&c.authority, slog.New(slog.DiscardHandler), "localhost", "PEER")
	c.check(err)

	own := c.renew("broker")
	c.check(c.alter(false, c.location("broker"), peerSetting+pemstore.KeystorePassword+"=old", peerSetting+pemstore.KeyPassword+"=old",
		peerSetting+pemstore.Truststore+"="+c.path("trust"), peerSetting+pemstore.TruststorePassword+"=old"))
	c.expectServed(own, 0)

	c.level++
	next := c.renew("next")
	c.check(c.alter(false, c.location("next"), peerSetting+pemstore.KeystorePassword+"=new", peerSetting+pemstore.KeyPassword+"=new"))
	c.expectServed(next, 3) // without its own override, the key's password would come from the file
}
