package kerberos

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	kit "ringlog/test/kit/kerberostest"
)

func TestConfigWithIncludes(t *testing.T) {
	included := kit.WriteFile(t, "\ufeff[libdefaults]\r\n default_realm = \"A.TEST\"\r\n permitted_enctypes = DEFAULT, -aes128-cts rc4\r\n")
	check(t, os.WriteFile(included+".rpmsave", []byte("[libdefaults]\nclockskew = 1"), 0o600))
	path := kit.WriteFile(t, "includedir "+filepath.Dir(included)+`
[libdefaults]
 B.TEST = {
  clockskew = 2
 }
 default_realm = B.TEST
 clockskew = 60 # seconds
 dns_lookup_kdc = no
 dns_canonicalize_hostname = fallback
[realms]
 A.TEST =
 {
  kdc = [::1]
  auth_to_local_names = {
   kdc = nobody
  }
  kdc = 127.0.0.1:750
 }
[domain_realm]
 .B.test = B.TEST`)
	c, err := EnvironmentOf([]string{"KRB5_CONFIG=/missing", "KAFKA_OPTS=-Djava.security.krb5.conf=" + path}).load()
	check(t, err)
	library, kdcs := c.forLibrary(), map[string][]string{}
	for _, realm := range library.Realms {
		kdcs[realm.Realm] = realm.KDC
	}
	got := fmt.Sprintln(c.defaultRealm, c.skew, c.ciphers, kdcs["A.TEST"], library.ResolveRealm("x.b.test"), library.LibDefaults.DNSLookupKDC)
	if got != "A.TEST 1m0s [18 20 19] [[::1]:88 127.0.0.1:750] B.TEST false\n" {
		t.Error(got)
	}
	for _, text := range []string{"include " + path, "include /missing", "[libdefaults]\nword", "[libdefaults]\nclockskew=x", "[libdefaults]\npermitted_enctypes=rc4"} {
		check(t, os.WriteFile(path, []byte(text), 0o600))
		if _, err := (Environment{files: path}).load(); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestInvalidRules(t *testing.T) {
	for _, text := range []string{"default", "DEFAULT DEFAULT", "RULE:[1:$2]", "RULE:[1:$]", "RULE:[1:$1]((a|b))", "RULE:[1:$1](a{1,2})",
		"RULE:[1:$1]([a-z&&[^b]])", "RULE:[1:$1]s/a/$1/", "RULE:[1:$1]s/a(?=b)//", "RULE:[1:$1]s/a)(b//"} {
		if _, err := ParseRules(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestAmbiguousPrincipalsGetNoUser(t *testing.T) {
	rules, err := ParseRules("RULE:[1:$1@$0](.*@A.*)s/@.*//,DEFAULT")
	check(t, err)
	for _, components := range [][]string{nil, {""}, {"admin@A"}, {"admin", "a/b"}, {"admin\n"}} {
		if user, err := rules.user(principal{components, "B"}, "B"); err == nil {
			t.Errorf("%q became %q", components, user)
		}
	}
}
