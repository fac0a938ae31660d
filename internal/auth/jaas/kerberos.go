package jaas

import (
	"cmp"
	"fmt"
	"strings"
)

// KerberosModule is the JDK's login module for GSSAPI.
const KerberosModule = "com.sun.security.auth.module.Krb5LoginModule"

// KerberosLogin holds the options of KerberosModule.
type KerberosLogin struct {
	Principal, Service string
	Keytab             string // empty unless useKeyTab is true
	UseCache           bool
	Cache              string
}

// ParseKerberos reads a value of sasl.jaas.config. service is the value of sasl.kerberos.service.name.
func ParseKerberos(text, service string) (KerberosLogin, error) {
	entry, err := Parse(text)
	if err != nil {
		return KerberosLogin{}, err
	}
	if entry.Module != KerberosModule {
		return KerberosLogin{}, fmt.Errorf("the login module is not %s", KerberosModule)
	}
	o := entry.Options
	login := KerberosLogin{Principal: o["principal"], Service: cmp.Or(o["serviceName"], service), UseCache: strings.EqualFold(o["useTicketCache"], "true"), Cache: o["ticketCache"]}
	if strings.EqualFold(o["useKeyTab"], "true") {
		login.Keytab = o["keyTab"]
	}
	if service != "" && login.Service != service {
		return login, fmt.Errorf("serviceName differs from sasl.kerberos.service.name=%s", service)
	}
	return login, nil
}
