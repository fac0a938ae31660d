package clientauth

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/kerberos"
)

const (
	serviceKey   = "sasl.kerberos.service.name"
	principalKey = "sasl.kerberos.principal"
	keytabKey    = "sasl.kerberos.keytab"
)

// kerberosKeys do not turn SASL on.
var kerberosKeys = []string{serviceKey, principalKey, keytabKey}

// ErrNoTicket is the failure to get a Kerberos ticket.
var ErrNoTicket = kerberos.ErrNoTicket

// usesKerberos also recognizes files that rely on GSSAPI being the default of Java and librdkafka.
func usesKerberos(values map[string]string) bool {
	if name := values[mechanismKey]; name != "" {
		return strings.EqualFold(name, kerberos.Mechanism)
	}
	return values[userKey]+values[tokenKey] == "" &&
		(values[serviceKey]+values[principalKey]+values[keytabKey] != "" || strings.Contains(values[jaasKey], jaas.KerberosModule))
}

// addKerberosLogin takes the Kerberos entry of a JAAS file, unless values have other credentials or another mechanism.
func addKerberosLogin(values map[string]string, file jaas.File) {
	entry, found := jaas.Merge(file.ClientSection(), jaas.KerberosModule)
	if found && values[jaasKey]+values[principalKey]+values[keytabKey] == "" && (values[mechanismKey] == "" || usesKerberos(values)) {
		set(values, jaasKey, entry.Text())
	}
}

// setKerberos leaves c.password empty: a Kerberos password must never reach the admin API.
func (c *Config) setKerberos(values map[string]string, environment []string) (err error) {
	login := jaas.KerberosLogin{Service: values[serviceKey], UseCache: true}
	if values[jaasKey] != "" {
		if login, err = jaas.ParseKerberos(values[jaasKey], values[serviceKey]); err != nil {
			return fmt.Errorf("%s for GSSAPI: %w", jaasKey, err)
		}
	}
	from := kerberos.Credentials{Principal: cmp.Or(values[principalKey], values[userKey], login.Principal), Keytab: values[keytabKey], Password: values[passwordKey]}
	if from.Keytab+from.Password == "" {
		from.Keytab, from.UseCache, from.Cache = login.Keytab, login.UseCache, login.Cache
	}
	if from.Keytab+from.Password == "" && !from.UseCache {
		return errors.New("GSSAPI needs useKeyTab=true with keyTab, useTicketCache=true, or " + passwordKey)
	}
	c.Ambient = from.UseCache && from.Cache == ""
	c.SASL, err = kerberos.NewMechanism(kerberos.EnvironmentOf(environment), from, cmp.Or(login.Service, "kafka"))
	return err
}
