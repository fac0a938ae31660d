package server

import (
	"fmt"
	"strings"

	"ringlog/internal/base/httpguard"
	"ringlog/internal/base/textfile"
)

const adminPublicURLSetting = "admin-public-url"

// parseAdminProxy also takes the address of the console, which ends with /ui/.
func (c *Config) parseAdminProxy() (httpguard.Proxy, error) {
	proxy, err := httpguard.ParseProxy(textfile.Unquote(c.AdminPublicURL))
	proxy.Prefix = strings.TrimSuffix(proxy.Prefix, "/ui")
	for _, own := range []string{"/ui/", "/v1/", "/debug/"} {
		if strings.HasPrefix(proxy.Prefix+"/", own) {
			err = fmt.Errorf("the path must not begin with %s, which the admin port serves itself", own)
		}
	}
	return proxy, inSetting(adminPublicURLSetting, err)
}

func (c *Config) checkAdminProxy() error {
	_, err := c.parseAdminProxy()
	return err
}

func (r *resolved) adminProxy() httpguard.Proxy {
	proxy, _ := r.parseAdminProxy() // resolve has checked it
	return proxy
}

func (r *resolved) adminPublicURL() string {
	if proxy := r.adminProxy(); proxy.Host != "" {
		return proxy.String()
	}
	return ""
}

// adminIsExposed reports whether other machines can reach the admin port, directly or through a proxy.
func (r *resolved) adminIsExposed() bool {
	return r.adminIsRemote() || r.AdminTLSProxy || r.adminProxy().Remote()
}

// adminProxyWarnings applies to a console with a login.
func (r *resolved) adminProxyWarnings() []SettingWarning {
	switch proxy := r.adminProxy(); {
	case proxy.Scheme == "http" && proxy.Remote():
		return []SettingWarning{{Setting: adminPublicURLSetting, Problem: "the console needs a login, but its public address has no TLS",
			Consequence: "browsers send passwords to the proxy unencrypted", Remedy: "let the proxy terminate TLS, and set " + adminProxySetting}}
	case proxy.Scheme == "https" && r.adminSecurity.TLS == nil && !r.AdminTLSProxy:
		return []SettingWarning{{Setting: adminPublicURLSetting, Problem: "the public address has TLS, but " + adminProxySetting + " is not set",
			Consequence: "the session cookie is not restricted to HTTPS", Remedy: "set " + adminProxySetting}}
	}
	return nil
}
