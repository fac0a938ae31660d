package security

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"testing"
)

// certificateOf takes NAME=VALUE attributes in the order in which a certificate stores them.
func certificateOf(attributes ...string) *x509.Certificate {
	types := map[string]asn1.ObjectIdentifier{"CN": {2, 5, 4, 3}, "OU": {2, 5, 4, 11}, "SERIAL": {2, 5, 4, 5}, "DC": {0, 9, 2342, 19200300, 100, 1, 25}}
	var subject pkix.RDNSequence
	for _, attribute := range attributes {
		name, value, _ := strings.Cut(attribute, "=")
		subject = append(subject, pkix.RelativeDistinguishedNameSET{{Type: types[name], Value: value}})
	}
	raw, _ := asn1.Marshal(subject)
	return &x509.Certificate{RawSubject: raw}
}

func TestPrincipalOfACertificate(t *testing.T) {
	for _, row := range []struct {
		rules       string
		certificate *x509.Certificate
		want        string // empty if the client is rejected
	}{
		{"DEFAULT", nil, "User:ANONYMOUS"},
		{"DEFAULT", certificateOf("DC=org", "OU=ops", "CN=Al"), "User:CN=Al,OU=ops,DC=org"},
		{"DEFAULT", certificateOf("CN=Al", "OU=ops"), "User:OU=ops,CN=Al"},
		{"DEFAULT", certificateOf("CN=Al,OU=ops"), `User:CN=Al\,OU\=ops`},
		{"DEFAULT", certificateOf("DC=org,CN=admin"), `User:DC=org\,CN\=admin`},
		{"DEFAULT", &x509.Certificate{RawSubject: []byte("invalid")}, ""},
		{"RULE:CN=(.*),OU=(.*)/$1@$2/", certificateOf("OU=ops", "CN=Al"), "User:Al@ops"},
		{"RULE:CN=(.*)/$1/L", certificateOf("CN=Al"), "User:al"},
		{"RULE:CN=(.*)/$1/U,DEFAULT", certificateOf("CN=Al"), "User:AL"},
		{"RULE:OU=(.*)/$1/,DEFAULT", certificateOf("CN=Al"), "User:CN=Al"},
		{"RULE:OU=(.*)/$1/", certificateOf("CN=Al"), ""},
		{"RULE:CN=Al/admin/", certificateOf("CN=Alfred"), ""},
		{"RULE:CN=Al|CN=Bo/admin/", certificateOf("CN=Bo", "OU=guests"), ""},
	} {
		p := openPort(t, "PLAINTEXT", nil)
		var err error
		if p.rules, err = parseRules(row.rules); err != nil {
			t.Fatal(err)
		}
		s, conn := p.connect()
		conn.certificate = row.certificate
		err = s.Admit(false)
		if rejected := row.want == ""; s.principal() != row.want || (err != nil) != rejected || strings.Contains(p.audited(), "authentication_failed") != rejected {
			t.Errorf("%s: principal %q, want %q: %v", row.rules, s.principal(), row.want, err)
		}
	}
}
