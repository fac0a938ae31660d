package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	krbconfig "github.com/oiweiwei/gokrb5.fork/v9/config"
	"github.com/oiweiwei/gokrb5.fork/v9/iana/etypeID"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/base/kafkaconf"
)

const systemConfig = "/etc/krb5.conf"

// supportedCiphers are in order of preference, with their names in krb5.conf.
var supportedCiphers = []struct {
	id    int32
	names string
}{
	{etypeID.AES256_CTS_HMAC_SHA1_96, "aes256-cts-hmac-sha1-96 aes256-cts aes256-sha1 aes-sha1"},
	{etypeID.AES128_CTS_HMAC_SHA1_96, "aes128-cts-hmac-sha1-96 aes128-cts aes128-sha1 aes-sha1"},
	{etypeID.AES256_CTS_HMAC_SHA384_192, "aes256-cts-hmac-sha384-192 aes256-sha2 aes-sha2"},
	{etypeID.AES128_CTS_HMAC_SHA256_128, "aes128-cts-hmac-sha256-128 aes128-sha2 aes-sha2"},
}

// Environment says where the Kerberos configuration is. The zero value stands for the system's.
type Environment struct{ files, realm, kdcs, cache string }

// EnvironmentOf reads MIT's variables and Java's system properties from a list in the form of os.Environ.
func EnvironmentOf(environment []string) Environment {
	variables, properties := kafkaconf.Variables(environment), jaas.SystemProperties(environment)
	return Environment{
		files: cmp.Or(properties["java.security.krb5.conf"], variables["KRB5_CONFIG"]),
		realm: properties["java.security.krb5.realm"], kdcs: properties["java.security.krb5.kdc"], cache: variables["KRB5CCNAME"],
	}
}

type config struct {
	profile                    profile
	defaultRealm, defaultCache string
	skew                       time.Duration
	ciphers                    []int32
}

func (e Environment) load() (_ *config, err error) {
	p := profile{}
	if _, err := os.Stat(systemConfig); e.files == "" && !errors.Is(err, os.ErrNotExist) {
		e.files = systemConfig
	}
	for _, path := range filepath.SplitList(e.files) {
		if err := p.read(path, 0); err != nil {
			return nil, fmt.Errorf("cannot read krb5.conf: %w", err)
		}
	}
	c := &config{profile: p, defaultRealm: cmp.Or(e.realm, p.setting("default_realm")), ciphers: parseCiphers(cmp.Or(p.setting("permitted_enctypes"), "default"))}
	if len(c.ciphers) == 0 {
		return nil, errors.New("permitted_enctypes in krb5.conf has no AES type")
	}
	if e.kdcs != "" {
		p[relation{"realms", c.defaultRealm, "kdc"}] = strings.Split(e.kdcs, ":")
	}
	c.defaultCache = strings.NewReplacer("%{uid}", strconv.Itoa(os.Getuid()), "%{euid}", strconv.Itoa(os.Geteuid()), "%{TEMP}", os.TempDir()).
		Replace(cmp.Or(e.cache, p.setting("default_ccache_name"), "/tmp/krb5cc_%{uid}"))
	skew := cmp.Or(p.setting("clockskew"), "300")
	if _, err := strconv.Atoi(skew); err == nil {
		skew += "s"
	}
	if c.skew, err = time.ParseDuration(skew); err != nil || c.skew < 0 {
		return nil, fmt.Errorf("clockskew in krb5.conf: %q is not a number of seconds", skew)
	}
	return c, nil
}

func parseCiphers(list string) (ids []int32) {
	for _, cipher := range supportedCiphers {
		permitted := false
		for word := range strings.FieldsSeq(strings.ToLower(strings.ReplaceAll(list, ",", " "))) {
			if slices.Contains(strings.Fields(cipher.names+" aes default"), strings.TrimLeft(word, "+-")) {
				permitted = word[0] != '-'
			}
		}
		if permitted {
			ids = append(ids, cipher.id)
		}
	}
	return ids
}

func (c *config) permit(ciphers ...int32) error {
	for _, id := range ciphers {
		if !slices.Contains(c.ciphers, id) {
			return fmt.Errorf("%w: %d; use an AES type that permitted_enctypes allows", errCipher, id)
		}
	}
	return nil
}

// forLibrary returns what the library needs to reach a KDC.
func (c *config) forLibrary() *krbconfig.Config {
	library := krbconfig.New()
	d := &library.LibDefaults
	d.DefaultRealm, d.Clockskew, d.DefaultTktEnctypeIDs, d.DefaultTGSEnctypeIDs = c.defaultRealm, c.skew, c.ciphers, c.ciphers
	lookup := cmp.Or(c.profile.setting("dns_lookup_kdc"), c.profile.setting("dns_fallback"), "true")
	d.DNSLookupKDC = slices.Contains([]string{"true", "t", "yes", "y", "on", "1"}, strings.ToLower(lookup))
	if limit, err := strconv.Atoi(c.profile.setting("udp_preference_limit")); err == nil {
		d.UDPPreferenceLimit = max(limit, 1)
	}
	for key, values := range c.profile {
		switch {
		case key.section == "domain_realm":
			library.DomainRealm[key.name] = values[0]
		case key.section == "realms" && key.name == "kdc":
			realm := krbconfig.Realm{Realm: key.group}
			for address := range strings.FieldsSeq(strings.Join(values, " ")) {
				if _, _, err := net.SplitHostPort(address); err != nil {
					address = net.JoinHostPort(strings.Trim(address, "[]"), "88")
				}
				realm.KDC = append(realm.KDC, address)
			}
			library.Realms = append(library.Realms, realm)
		}
	}
	return library
}
