package security

// Kafka's tools renew a certificate by setting listener.name.NAME.ssl.keystore.location on one broker, often together with
// the store's passwords and type, and with the trust store.
//
// The path and the passwords of the key store may change. They become overrides of the node's own settings, and apply to
// every port that reads the settings of that listener. The node stores them itself, not in the metadata: it needs its
// certificate before it can reach the quorum, and other nodes have no use for its passwords. A value that equals the node's
// own setting is not stored, so a request that repeats the settings only reloads the files.
//
// The caller chooses the path and may not be allowed to read the node's files. A response therefore gives only the kind of
// a failure, and the node's log has the cause.

import (
	"bytes"
	"cmp"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"ringlog/internal/auth/pemstore"
	"ringlog/meta"
)

const (
	allowSubjectChanges = "ssl.allow.dn.changes"
	allowNameChanges    = "ssl.allow.san.changes"
	keystoreType        = "ssl.keystore.type"
	truststoreType      = "ssl.truststore.type"

	hiddenValue = "[hidden]"

	keyStoreBytesMax     = 16 << 20
	keyStoreSettingBytes = 4096
)

var (
	// changeableSettings can be overridden.
	changeableSettings = []string{pemstore.Keystore, pemstore.KeystorePassword, pemstore.KeyPassword}
	// repeatableSettings are accepted with the value that they have.
	repeatableSettings = []string{pemstore.Truststore, pemstore.TruststorePassword}
	// formatSettings are accepted with any value, because the format is detected.
	formatSettings = []string{keystoreType, truststoreType}
)

// The reasons that a client gets. None depends on more of a file than whether it passes a check.
var (
	errUnusableStore = errors.New("a store is missing, unreadable or invalid, needs another password, " +
		"or has a certificate that is expired or not admitted to the peer port; the broker's log has the cause")
	errDefectiveStore = errors.New("clients or other brokers would reject the certificate for its start date, usages, names or chain; the broker's log has the cause")
	errOtherSubject   = errors.New("the certificate's subject (distinguished name) differs from the one in use; keep it, or restart with " + allowSubjectChanges + "=true")
	errFewerNames     = errors.New("the certificate lacks subject alternative names of the one in use; keep them, or restart with " + allowNameChanges + "=true")
)

// KeyStoreOverrides holds values by their full name, with the listener's name in lower case. Some are passwords.
type KeyStoreOverrides map[string]string

// with returns the settings with the overrides.
func (s scope) with(overrides KeyStoreOverrides) scope {
	if len(overrides) == 0 {
		return s
	}
	merged := scope{Settings{}, s.names}
	maps.Copy(merged.settings, s.settings)
	for name, value := range overrides {
		merged.settings[normalize(name)] = value
	}
	if merged.get(pemstore.Keystore) != s.get(pemstore.Keystore) { // the new file has the chain
		maps.DeleteFunc(merged.settings, func(name, _ string) bool { return strings.HasSuffix(name, pemstore.Chain) })
	}
	return merged
}

// keyStore is the effect of changeableSettings on one port.
type keyStore struct{ path, password, keyPassword string }

func (f *TLSFiles) keyStore(overrides KeyStoreOverrides) keyStore {
	s := f.settings.with(overrides)
	password := s.inUse(pemstore.KeystorePassword)
	return keyStore{s.inUse(pemstore.Keystore), password, cmp.Or(s.inUse(pemstore.KeyPassword), password)}
}

// inUse returns the value that loadStores takes, which is empty for an unreadable password file.
func (s scope) inUse(setting string) string {
	value, _ := s.storeSetting(setting, true)
	return value
}

func (f *TLSFiles) readsListener(listener string) bool {
	return slices.ContainsFunc(f.settings.names, func(name string) bool { return normalize(name) == normalize(listener) })
}

// splitRenewalSetting returns the parts of listener.name.LISTENER.SETTING, or empty strings for a name that is no part of a renewal.
func splitRenewalSetting(name string) (listener, setting string) {
	if rest, prefixed := strings.CutPrefix(strings.ToLower(name), listenerPrefix); prefixed {
		for _, setting := range slices.Concat(changeableSettings, repeatableSettings, formatSettings) {
			if listener, found := strings.CutSuffix(rest, "."+setting); found {
				return listener, setting
			}
		}
	}
	return "", ""
}

// IsRenewalSetting reports whether a broker setting is one for KeyStores.Alter.
func IsRenewalSetting(name string) bool {
	_, setting := splitRenewalSetting(name)
	return setting != ""
}

// Check rejects overrides that KeyStores would not have stored.
func (o KeyStoreOverrides) Check() error {
	for name := range o {
		if _, setting := splitRenewalSetting(name); !slices.Contains(changeableSettings, setting) {
			return fmt.Errorf("%q is not a key store setting of a listener", name)
		}
	}
	return nil
}

// KeyStores changes the key stores of a node's ports. It is safe for concurrent use.
type KeyStores struct {
	// Overrides must be set before the ports are configured. After that only Alter replaces it.
	Overrides KeyStoreOverrides
	// Save stores the overrides durably. It must be set before the first call of Alter.
	Save func(KeyStoreOverrides) error

	ports []*TLSFiles // fixed once they are configured
	mu    sync.Mutex  // guards Overrides; held during Alter
}

// Describe returns the overrides in name order. k may be nil.
func (k *KeyStores) Describe() (values []meta.ConfigValue) {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(k.Overrides)) {
		d, _ := Find(name)
		key := &meta.ConfigKey{Name: name, Type: meta.ConfigPassword, NoDefault: true, Dynamic: true, Sensitive: true, Documentation: d.Documentation}
		value := meta.ConfigValue{Key: key, Source: meta.ConfigSourceBrokerDynamic}
		if !IsSecret(name) {
			key.Type, key.Sensitive, value.Value = meta.ConfigString, false, k.Overrides[name]
		}
		value.Synonyms = []meta.ConfigSynonymValue{{Name: name, Value: value.Value, Source: value.Source}}
		values = append(values, value)
	}
	return values
}

// Alter applies changes whose names pass IsRenewalSetting, to all ports or to none. When it returns nil, they are durable
// and new connections get the new certificate.
func (k *KeyStores) Alter(image *meta.Image, a *meta.ConfigAlteration, validateOnly bool) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	next, err := k.overridesAfter(a)
	if err != nil {
		return err
	}
	changed := !maps.Equal(next, k.Overrides)
	if changed && len(next) > 0 {
		if err := image.RequireFeature(meta.FeatureKeyStores); err != nil {
			return fmt.Errorf("%w; until then, replace the file at its present path", err)
		}
	}
	renewed := map[*TLSFiles]*tls.Config{}
	for _, f := range k.ports {
		named := slices.ContainsFunc(a.Changes, func(c meta.ConfigChange) bool {
			listener, _ := splitRenewalSetting(c.Name)
			return f.readsListener(listener)
		})
		if named || f.keyStore(next) != f.keyStore(k.Overrides) {
			if renewed[f], err = f.tryOverrides(next); err != nil {
				return &meta.ConfigError{Name: listenerPrefix + strings.ToLower(f.port) + "." + pemstore.Keystore, Value: hiddenValue, Reason: err.Error()}
			}
		}
	}
	if validateOnly {
		return nil
	}
	if changed {
		if err := k.Save(next); err != nil {
			return fmt.Errorf("cannot store the key store settings: %w", err)
		}
	}
	k.Overrides = next
	for f, config := range renewed {
		f.adoptOverrides(next, config)
	}
	return nil
}

// overridesAfter checks the names and values of an alteration. It reads no stores.
func (k *KeyStores) overridesAfter(a *meta.ConfigAlteration) (KeyStoreOverrides, error) {
	next := KeyStoreOverrides{}
	if !a.Replace {
		maps.Copy(next, k.Overrides)
	}
	for _, change := range a.Changes {
		if reason := k.checkChange(change); reason != "" {
			return nil, &meta.ConfigError{Name: change.Name, Value: hiddenValue, Reason: reason}
		}
		maps.DeleteFunc(next, func(name, _ string) bool { return normalize(name) == normalize(change.Name) })
		if _, setting := splitRenewalSetting(change.Name); change.Value != "" && slices.Contains(changeableSettings, setting) {
			next[strings.ToLower(change.Name)] = change.Value
		}
	}
	for _, change := range a.Changes {
		if _, stored := next[strings.ToLower(change.Name)]; stored && !k.takesEffect(change, next) {
			return nil, &meta.ConfigError{Name: change.Name, Value: hiddenValue,
				Reason: "no port of this node would use it, because the setting of another listener takes precedence; change that one"}
		}
	}
	for _, change := range a.Changes {
		without := maps.Clone(next)
		delete(without, strings.ToLower(change.Name))
		if !slices.ContainsFunc(k.ports, func(f *TLSFiles) bool { return f.keyStore(without) != f.keyStore(next) }) {
			next = without
		}
	}
	return next, nil
}

// takesEffect reports whether some port would use the value of a change. A port may read several listeners, and the first wins.
func (k *KeyStores) takesEffect(change meta.ConfigChange, overrides KeyStoreOverrides) bool {
	listener, setting := splitRenewalSetting(change.Name)
	return slices.ContainsFunc(k.ports, func(f *TLSFiles) bool {
		return f.readsListener(listener) && f.settings.with(overrides).get(setting) == change.Value
	})
}

// checkChange returns why a change is invalid, or "".
func (k *KeyStores) checkChange(change meta.ConfigChange) string {
	listener, setting := splitRenewalSetting(change.Name)
	at := slices.IndexFunc(k.ports, func(f *TLSFiles) bool { return f.readsListener(listener) })
	switch {
	case change.Op == meta.ConfigDelete:
		return ""
	case change.Op != meta.ConfigSet:
		return "it is not a list"
	case at < 0:
		return "this node has no listener of that name with TLS"
	case len(change.Value) > keyStoreSettingBytes:
		return fmt.Sprintf("it is longer than %d bytes", keyStoreSettingBytes)
	case !utf8.ValidString(change.Value): // JSON would store another value
		return "it is not valid UTF-8"
	case setting == pemstore.Keystore && (change.Value == "" || strings.Contains(change.Value, "-----BEGIN")):
		return "it must be the path of a file on the broker"
	case slices.Contains(repeatableSettings, setting):
		inUse := scope{k.ports[at].settings.settings, []string{listener}}.inUse(setting)
		if subtle.ConstantTimeCompare([]byte(change.Value), []byte(inUse)) == 0 {
			return "it cannot change while the broker runs: replace the trust store at its present path, or change the broker's file or flags and restart it"
		}
	}
	return ""
}

// tryOverrides returns the configuration that the port would have. Its error is fit for a client.
func (f *TLSFiles) tryOverrides(overrides KeyStoreOverrides) (*tls.Config, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	reject := func(reason, cause error) (*tls.Config, error) {
		f.log.Warn("key store change rejected", "listener", f.port, "error", cause)
		return nil, reason
	}
	// The node's own settings are trusted, and the file at the present path is reloaded whatever its subject.
	store := f.keyStore(overrides)
	chosenByClient := store != f.keyStore(nil) && store != f.keyStore(f.overrides)
	if chosenByClient && store.path != f.keyStore(nil).path {
		if err := checkStoreFile(store.path); err != nil {
			return reject(errUnusableStore, err)
		}
	}
	next, err := f.load(overrides)
	if err != nil {
		return reject(errUnusableStore, err)
	}
	current, now := f.current.Load(), time.Now()
	if chosenByClient {
		if err := f.settings.checkIdentity(current.Certificates, next.Certificates); err != nil {
			return reject(err, err)
		}
	}
	if err := f.inspect(next, now).beyond(f.inspect(current, now)); err != nil {
		return reject(errDefectiveStore, err)
	}
	return next, nil
}

func (f *TLSFiles) adoptOverrides(overrides KeyStoreOverrides, config *tls.Config) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.overrides = overrides
	f.adopt(config, time.Now())
}

// checkStoreFile keeps a pipe, a device or a log segment from being read while handshakes wait.
func checkStoreFile(path string) error {
	info, err := os.Stat(path)
	if err == nil && (!info.Mode().IsRegular() || info.Size() == 0 || info.Size() > keyStoreBytesMax) {
		return fmt.Errorf("%s is not a regular file of 1 to %d bytes", path, keyStoreBytesMax)
	}
	return err
}

// checkIdentity is Kafka's rule for a new key store, applied to each certificate that a handshake may choose. ACLs name
// the subject, and clients verify the names.
func (s scope) checkIdentity(inUse, next []tls.Certificate) error {
	allows := func(setting string) bool { return strings.EqualFold(s.get(setting), "true") }
	for _, pair := range next {
		predecessors := slices.DeleteFunc(slices.Clone(inUse), func(old tls.Certificate) bool {
			return !allows(allowSubjectChanges) && !sameSubject(old.Leaf, pair.Leaf)
		})
		if len(predecessors) == 0 {
			return errOtherSubject
		}
		if !allows(allowNameChanges) && !slices.ContainsFunc(predecessors, func(old tls.Certificate) bool { return keepsNames(old.Leaf, pair.Leaf) }) {
			return errFewerNames
		}
	}
	return nil
}

// sameSubject ignores the string types, which differ between tools.
func sameSubject(a, b *x509.Certificate) bool {
	name := subjectOf(a).java
	return bytes.Equal(a.RawSubject, b.RawSubject) || name != "" && name == subjectOf(b).java
}

func keepsNames(old, next *x509.Certificate) bool {
	kept := alternativeNames(next)
	return !slices.ContainsFunc(alternativeNames(old), func(name string) bool { return !slices.Contains(kept, name) })
}

func alternativeNames(c *x509.Certificate) (names []string) {
	for _, name := range c.DNSNames {
		names = append(names, "DNS:"+strings.ToLower(name))
	}
	for _, address := range c.IPAddresses {
		names = append(names, "IP:"+address.String())
	}
	for _, uri := range c.URIs {
		names = append(names, "URI:"+uri.String())
	}
	for _, address := range c.EmailAddresses {
		names = append(names, "email:"+address)
	}
	return names
}
