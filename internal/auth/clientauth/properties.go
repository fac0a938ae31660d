package clientauth

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/pemstore"
	"ringlog/internal/auth/tlsconn"
	"ringlog/internal/base/kafkaconf"
	"ringlog/internal/base/textfile"
)

const (
	protocolKey  = "security.protocol"
	mechanismKey = "sasl.mechanism"
	userKey      = "sasl.username"
	passwordKey  = "sasl.password"
	tokenKey     = "sasl.oauthbearer.token"
	jaasKey      = "sasl.jaas.config"
	tokenAuthKey = "sasl.tokenauth"
	hostCheckKey = "ssl.endpoint.identification.algorithm"
)

var keys = []string{protocolKey, mechanismKey, userKey, passwordKey, tokenKey, jaasKey, hostCheckKey,
	tokenAuthKey, pemstore.Keystore, pemstore.KeyFile, pemstore.Key, pemstore.Chain, pemstore.Truststore, pemstore.Certificates}

var protocols = []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}

// storeKeys do not turn TLS on. The types are accepted and not needed.
var storeKeys = []string{pemstore.KeystorePassword, pemstore.KeyPassword, pemstore.TruststorePassword, "ssl.keystore.type", "ssl.truststore.type"}

// aliases are the names that librdkafka and rpk use.
var aliases = map[string]string{
	"sasl.mechanisms": mechanismKey, "ssl.ca.location": pemstore.Truststore, "ssl.certificate.location": pemstore.Keystore,
	"user": userKey, "pass": passwordKey, "tls.ca": pemstore.Truststore, "tls.cert": pemstore.Keystore, "tls.key": pemstore.KeyFile,
}

// Load reads an optional client.properties, whose other keys it leaves to Setting, and then name=value overrides.
// environment is in the form of os.Environ, for config providers and the JAAS file.
func Load(path string, overrides []string, environment ...string) (Config, error) {
	return LoadWith(nil, path, overrides, environment...)
}

// LoadWith is Load for a caller that reads further settings, whose names the overrides may then have too.
func LoadWith(further []string, path string, overrides []string, environment ...string) (Config, error) {
	values := map[string]string{}
	var isLibrdkafka bool
	if path != "" {
		var file []kafkaconf.Property
		var err error
		file, isLibrdkafka, err = readFile(path, environment)
		if err != nil {
			return Config{}, err
		}
		allQuoted := quotesProtocol(file, overrides)
		for _, property := range file {
			if allQuoted { // no other client accepts this file, so the quotes of its credentials are not literal either
				property.Value = textfile.Unquote(property.Value)
			}
			set(values, property.Name, strings.TrimSpace(property.Value))
		}
	}
	for _, override := range overrides {
		if name, value, found := strings.Cut(override, "="); !found || !set(values, name, value) && !slices.Contains(further, name) {
			return Config{}, fmt.Errorf("-X takes name=value with one of: %s", strings.Join(slices.Concat(further, slices.Sorted(maps.Keys(aliases)), keys, storeKeys, kerberosKeys), ", "))
		}
	}
	if err := checkLayers(values[protocolKey], overrides); err != nil {
		return Config{}, err
	}
	ownLogin := values[jaasKey]
	if err := addLoginFile(values, environment); err != nil {
		return Config{}, err
	}
	c, err := configOf(values, environment)
	c.Ambient = c.Ambient || usesKerberos(values) && values[jaasKey] != ownLogin
	c.values, c.Librdkafka = values, isLibrdkafka
	return c, err
}

// checkLayers rejects an override for TLS or SASL if the protocol turns that off. In a file, as in Kafka, such a setting is unused.
func checkLayers(protocol string, overrides []string) error {
	protocol = strings.ToUpper(protocol)
	for _, override := range overrides {
		name, value, _ := strings.Cut(override, "=")
		layer, _, _ := strings.Cut(strings.ToUpper(cmp.Or(aliases[name], name)), ".")
		if value != "" && (layer == "SSL" || layer == "SASL") && slices.Contains(protocols, protocol) && !strings.Contains(protocol, layer) {
			return fmt.Errorf("-X %s has no effect, because %s is %s; use a protocol with %s", name, protocolKey, protocol, layer)
		}
	}
	return nil
}

// Names returns the settings for TLS and SASL that Java and librdkafka read.
func Names() []string {
	return slices.Concat(keys, storeKeys, kerberosKeys, []string{"sasl.mechanisms", "ssl.ca.location", "ssl.certificate.location"})
}

// SettingNames returns the names that the file and the overrides have, in order.
func (c Config) SettingNames() []string { return slices.Sorted(maps.Keys(c.values)) }

// HasSetting reports whether the file or an override has a name, even with an empty value.
func (c Config) HasSetting(name string) bool {
	_, found := c.values[cmp.Or(aliases[name], name)]
	return found
}

// Setting returns the value that the file or an override gives any name, or "".
func (c Config) Setting(name string) string { return c.values[name] }

// quotesProtocol reports whether the security.protocol that applies is a quoted value of the file.
func quotesProtocol(file []kafkaconf.Property, overrides []string) (quoted bool) {
	for _, p := range file {
		if p.Name == protocolKey {
			quoted = textfile.IsQuoted(p.Value)
		}
	}
	return quoted && !slices.ContainsFunc(overrides, func(o string) bool { return strings.HasPrefix(o, protocolKey+"=") })
}

func set(values map[string]string, name, value string) (known bool) {
	name = cmp.Or(aliases[name], name)
	if name != userKey && name != hostCheckKey && !strings.HasSuffix(name, ".password") { // other clients take their quotes literally
		value = textfile.Unquote(value)
	}
	if values[name] = value; name == jaasKey {
		login := jaas.Options(value)
		values[userKey], values[passwordKey], values[tokenAuthKey] = login["username"], login["password"], login["tokenauth"]
	}
	return slices.Contains(keys, name) || slices.Contains(storeKeys, name) || slices.Contains(kerberosKeys, name)
}

// Explain adds a likely cause to the error of a failed login.
func (c Config) Explain(err error) error {
	if errors.Is(err, kerr.SaslAuthenticationFailed) && (textfile.IsQuoted(c.user) || textfile.IsQuoted(c.password)) {
		return fmt.Errorf("%w; the quotes around %s or %s count as part of the value", err, userKey, passwordKey)
	}
	return err
}

func configOf(values map[string]string, environment []string) (c Config, err error) {
	protocol := strings.ToUpper(values[protocolKey])
	if protocol != "" && !slices.Contains(protocols, protocol) {
		return c, fmt.Errorf("%s %q is not PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", protocolKey, protocol)
	}
	uses := func(layer string) bool {
		return strings.Contains(protocol, layer) || protocol == "" &&
			slices.ContainsFunc(keys, func(key string) bool { return values[key] != "" && strings.HasPrefix(strings.ToUpper(key), layer) })
	}
	if uses("SSL") {
		if c.TLS, err = pemstore.Load(func(name string) string { return values[name] }); err != nil {
			return c, err
		}
		if check, given := values[hostCheckKey]; given && (check == "" || check == "none") {
			c.TLS = tlsconn.VerifyLikeKafka(c.TLS, false)
		}
	}
	if uses("SASL") && usesKerberos(values) {
		err = c.setKerberos(values, environment)
	} else if uses("SASL") {
		err = c.setMechanism(values)
	}
	return c, err
}

func (c *Config) setMechanism(values map[string]string) error {
	c.user, c.password = values[userKey], values[passwordKey]
	switch name := strings.ToUpper(values[mechanismKey]); {
	case values[tokenKey] != "" && (name == "" || name == "OAUTHBEARER"):
		c.token = values[tokenKey]
		c.SASL = oauth.Auth{Token: c.token}.AsMechanism()
	case name == "OAUTHBEARER":
		return errors.New("OAUTHBEARER needs a token in " + tokenKey)
	case c.user == "" || c.password == "":
		return errors.New("SASL needs sasl.username and sasl.password, or sasl.jaas.config")
	case strings.EqualFold(values[tokenAuthKey], "true"):
		return c.useDelegationToken(name)
	case name == "PLAIN":
		c.SASL = plain.Auth{User: c.user, Pass: c.password}.AsMechanism()
	case name == "" || name == "SCRAM-SHA-256":
		c.SASL = scram.Auth{User: c.user, Pass: c.password}.AsSha256Mechanism()
	case name == "SCRAM-SHA-512":
		c.SASL = scram.Auth{User: c.user, Pass: c.password}.AsSha512Mechanism()
	default:
		return fmt.Errorf("%s %q is not PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI", mechanismKey, name)
	}
	return nil
}
