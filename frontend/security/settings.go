package security

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ringlog/internal/auth/pemstore"
)

// Settings that the server reads itself.
const (
	AuditFile           = "ringlog.audit.log.file"
	InterBrokerProtocol = "security.inter.broker.protocol"
	InterBrokerListener = "inter.broker.listener.name"
	KerberosMutual      = "ringlog.kerberos.mutual.only"
)

const (
	authorizer       = "authorizer.class.name"
	superUsers       = "super.users"
	allowEveryone    = "allow.everyone.if.no.acl.found"
	bootstrapUser    = "ringlog.bootstrap.user"
	peerPrincipals   = "ringlog.peer.principals"
	clientAuth       = "ssl.client.auth"
	tlsVersions      = "ssl.enabled.protocols"
	cipherSuites     = "ssl.cipher.suites"
	hostCheck        = "ssl.endpoint.identification.algorithm"
	mappingRules     = "ssl.principal.mapping.rules"
	saslMechanisms   = "sasl.enabled.mechanisms"
	jaasConfig       = "sasl.jaas.config"
	reauthMillis     = "connections.max.reauth.ms"
	oauthKeys        = "sasl.oauthbearer.jwks.endpoint.url"
	oauthRefresh     = "sasl.oauthbearer.jwks.endpoint.refresh.ms"
	oauthIssuer      = "sasl.oauthbearer.expected.issuer"
	oauthAudience    = "sasl.oauthbearer.expected.audience"
	oauthSubject     = "sasl.oauthbearer.sub.claim.name"
	oauthSkew        = "sasl.oauthbearer.clock.skew.seconds"
	oauthAlgorithms  = "sasl.oauthbearer.allowed.algorithms"
	oauthAnyIssuer   = "sasl.oauthbearer.allow.unverified.issuer"
	oauthAnyAudience = "sasl.oauthbearer.allow.unverified.audience"
	oauthValidator   = "sasl.oauthbearer.jwt.validator.class"

	listenerPrefix     = "listener.name."
	standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	oauthPackage       = "org.apache.kafka.common.security.oauthbearer."
)

// Definition describes one setting.
type Definition struct {
	Name, Default, Documentation string
	choices                      string // comma-separated; empty allows anything
}

// Definitions lists the security settings.
var Definitions = slices.Concat(primary, auxiliary)

var primary = []Definition{
	{authorizer, "", "Kafka's StandardAuthorizer, by its full class name, turns ACLs on.", standardAuthorizer + ",kafka.security.authorizer.AclAuthorizer"},
	{superUsers, "", "Principals that bypass ACLs, separated by semicolons.", ""},
	{allowEveryone, "false", "Allow access to resources that have no ACL.", "true,false"},
	{bootstrapUser, "", "NAME:PASSWORD of a SCRAM user to create if the cluster never had one.", ""},
	{tokenSecretKey, "", "Turns delegation tokens on. It must be random, secret and the same on every broker.", ""},
	{AuditFile, "", "File for the audit log as JSON lines, instead of the broker's log.", ""},
	{InterBrokerProtocol, "", "SSL secures the peer port with mutual TLS.", "PLAINTEXT,SSL,SASL_PLAINTEXT,SASL_SSL"},
	{InterBrokerListener, "", "Listener whose protocol and TLS settings the peer port uses.", ""},
	{peerPrincipals, "", "Certificate subjects admitted to the peer port, separated by semicolons.", ""},
	{pemstore.Keystore, "", "PKCS12, JKS or PEM file with the certificate chain and private key.", ""},
	{pemstore.KeyFile, "", "PEM file with the private key, if it is separate.", ""},
	{pemstore.Chain, "", "The certificate chain as PEM text.", ""},
	{pemstore.Key, "", "The private key as PEM text.", ""},
	{pemstore.Truststore, "", "PKCS12, JKS or PEM file with the CAs of client and peer certificates.", ""},
	{pemstore.Certificates, "", "Those CAs as PEM text.", ""},
	{clientAuth, "none", "Client certificates: none, requested or required.", "none,requested,required"},
	{tlsVersions, "TLSv1.2,TLSv1.3", "TLS versions. Older ones are never enabled.", ""},
	{cipherSuites, "", "Allowed cipher suites, by their standard names; empty for Go's defaults.", ""},
	{mappingRules, "DEFAULT", "Rules that map a certificate subject to a user name.", ""},
	{saslMechanisms, "SCRAM-SHA-256,SCRAM-SHA-512", "Any of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER and GSSAPI.", ""},
	{jaasConfig, "", "Kafka's PlainLoginModule entry, whose user_NAME options add PLAIN users, or the Krb5LoginModule entry with the keytab for GSSAPI.", ""},
	{reauthMillis, "0", "Lifetime of a SASL session; 0 is unlimited.", ""},
	{oauthKeys, "", "URL (https, http or file) of the keys that sign tokens.", ""},
	{oauthRefresh, "3600000", "Age at which those keys are fetched again.", ""},
	{oauthIssuer, "", "Required issuer of tokens.", ""},
	{oauthAudience, "", "Audiences, one of which a token must have.", ""},
	{oauthSubject, "sub", "Claim that holds the user name.", ""},
	{oauthSkew, "30", "Tolerance for the times in a token.", ""},
	{oauthAlgorithms, signatureAlgorithms, "Allowed signature algorithms.", ""},
}

// auxiliary settings turn no protection on, so they may be set without a listener that reads them.
var auxiliary = []Definition{
	{pemstore.KeystorePassword, "", "Password of a PKCS12 or JKS key store.", ""},
	{pemstore.KeyPassword, "", "Password of the private key, if it differs from that of the key store.", ""},
	{pemstore.TruststorePassword, "", "Password of a PKCS12 or JKS trust store.", ""},
	{keystoreType, "", "Not needed: the format is detected from the content.", ""},
	{truststoreType, "", "Not needed: the format is detected from the content.", ""},
	{keystoreFilename, "", "Key store in " + secretsDirectory + ", as in Kafka's container images.", ""},
	{keystoreCredentials, "", "File there with the password of the key store.", ""},
	{keyCredentials, "", "File there with the password of the private key.", ""},
	{truststoreFilename, "", "Trust store there.", ""},
	{truststoreCredentials, "", "File there with the password of the trust store.", ""},
	{allowSubjectChanges, "false", "Whether a key store that is set dynamically may have another subject.", ""},
	{allowNameChanges, "false", "Whether a key store that is set dynamically may lack alternative names of the previous one.", ""},
	{hostCheck, "https", "If empty, brokers do not check the host name in each other's certificates.", ""},
	{tokenMaxLifetime, "604800000", "Age beyond which a delegation token cannot be renewed.", ""},
	{tokenExpiryTime, "86400000", "How long a delegation token is valid after its creation or renewal.", ""},
	{tokenCheckPeriod, "3600000", "How often expired delegation tokens are removed.", ""},
	{kerberosService, "", "Service name that Kerberos clients use: the first part of the broker's principal.", ""},
	{kerberosRules, "DEFAULT", "Rules that map a Kerberos principal to a user name.", ""},
	{KerberosMutual, "", "Whether to reject Kerberos logins without mutual authentication: true or false. Required for GSSAPI without TLS, except on loopback.", "true,false"},
	{oauthAnyIssuer, "false", "Accept tokens of any issuer if none is expected.", ""},
	{oauthAnyAudience, "false", "Accept tokens for any audience if none is expected.", ""},
	{oauthValidator, "", "Kafka's DefaultJwtValidator or BrokerJwtValidator, by its full class name. Both mean the built-in checks.",
		oauthPackage + "DefaultJwtValidator," + oauthPackage + "BrokerJwtValidator"},
}

// IsAuxiliary reports whether a setting only supplements others.
func IsAuxiliary(name string) bool {
	d, _ := Find(name)
	return slices.Contains(auxiliary, d)
}

// IsPassword reports whether a setting is the password of a store or key, in which quotes are ordinary characters.
func IsPassword(name string) bool {
	d, _ := Find(name)
	return passwordFiles[d.Name] != ""
}

// IsSecret reports whether the value of a setting is or contains a password or a private key.
func IsSecret(name string) bool {
	d, _ := Find(name)
	return IsPassword(name) || slices.Contains([]string{bootstrapUser, tokenSecretKey, jaasConfig, pemstore.Key, pemstore.Chain}, d.Name) // one PEM text may hold chain and key
}

// MayBeEmpty reports whether an empty value differs from the default.
func MayBeEmpty(name string) bool {
	d, _ := Find(name)
	return d.Name == hostCheck
}

// Settings holds values by normalized name. Some are secrets.
type Settings map[string]string

// normalize makes names from files and from environment variables equal.
func normalize(name string) string {
	return strings.NewReplacer("_", ".", "-", ".").Replace(strings.ToLower(name))
}

// Find returns the definition of a name, which may have a listener prefix.
func Find(name string) (Definition, bool) {
	name = normalize(name)
	for _, d := range Definitions {
		perListener := strings.HasPrefix(d.Name, "ssl.") || strings.HasPrefix(d.Name, "sasl.") || d.Name == reauthMillis ||
			d.Name == KerberosMutual // so that Set rejects the prefix
		if name == d.Name || perListener && strings.HasPrefix(name, listenerPrefix) && strings.HasSuffix(name, "."+d.Name) {
			return d, true
		}
	}
	return Definition{}, false
}

// Set checks and stores a value. REQUIRES: Find knows the name.
func (s Settings) Set(name, value string) error {
	d, _ := Find(name)
	if d.Name == KerberosMutual && normalize(name) != d.Name {
		return fmt.Errorf("this setting cannot be limited to a listener; set %s instead", d.Name)
	}
	if choices := split(d.choices, ","); len(choices) > 0 && value != "" {
		at := slices.IndexFunc(choices, func(choice string) bool { return strings.EqualFold(choice, value) })
		if at < 0 {
			return fmt.Errorf("%q is not supported; use %s", value, strings.Join(choices, " or "))
		}
		value = choices[at]
	}
	if _, err := strconv.ParseUint(value, 10, 33); err != nil && slices.Contains([]string{reauthMillis, oauthRefresh, oauthSkew}, d.Name) {
		return fmt.Errorf("%q is not an integer between 0 and 2^33", value)
	}
	s[normalize(name)] = value
	return nil
}

// scope is the settings as seen under listener prefixes, the first of which wins.
type scope struct {
	settings Settings
	names    []string
}

func (s scope) override(setting string) string {
	for _, name := range s.names {
		if value := s.settings[normalize(listenerPrefix+name+"."+setting)]; value != "" {
			return value
		}
	}
	return ""
}

func (s scope) get(setting string) string {
	d, _ := Find(setting)
	return cmp.Or(s.override(setting), s.settings[setting], d.Default)
}

// clearable is get for a setting whose empty value overrides others.
func (s scope) clearable(setting string) string {
	for _, name := range s.names {
		if value, given := s.settings[normalize(listenerPrefix+name+"."+setting)]; given {
			return value
		}
	}
	if value, given := s.settings[setting]; given {
		return value
	}
	return s.get(setting)
}

func (s scope) forMechanism(mechanism string) scope {
	var names []string
	for _, name := range s.names {
		names = append(names, name+"."+mechanism, name)
	}
	return scope{s.settings, names}
}

func (s scope) duration(setting string, unit time.Duration) time.Duration {
	n, _ := strconv.ParseInt(s.get(setting), 10, 64) // checked by Set
	return time.Duration(n) * unit
}

func split(text, separator string) (items []string) {
	for item := range strings.SplitSeq(text, separator) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}
