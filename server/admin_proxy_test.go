package server

import (
	"strings"
	"testing"
)

func TestPublicURLSpellings(t *testing.T) {
	for text, want := range map[string]string{
		"HTTPS://Ops.Example.com:443/a/b/": "https://ops.example.com/a/b",
		`"http://[::1]:8080/a/ui/"`:        "http://[::1]:8080/a",
		"http://ops:443/ui":                "http://ops:443",
		"ops.example.com/a":                "",
		"https://user:secret@ops/":         "",
		"https://*.example.com":            "",
		"https://ops//other.example":       "",
		"https://ops/a/../b":               "",
		`https://ops/a"b`:                  "",
		"https://ops/a,https://ops/b":      "",
		"https://ops/v1":                   "",
		"https://ops/ui/a":                 "",
	} {
		proxy, err := (&Config{AdminPublicURL: text}).parseAdminProxy()
		if err == nil && proxy.String() != want || err != nil && (want != "" || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%s: %s, %v", text, proxy, err)
		}
	}
}

func TestPublicURLExposesTheAdminPort(t *testing.T) {
	for address, want := range map[string]bool{"": false, "http://localhost:8080/a": false, "http://ops.example.com": true, "http://10.0.0.1": true} {
		if r := (&resolved{Config: Config{AdminPublicURL: address}}); r.adminIsExposed() != want || (len(r.adminProxyWarnings()) > 0) != want {
			t.Errorf("%q: exposed is %v, warnings %v", address, r.adminIsExposed(), r.adminProxyWarnings())
		}
	}
}
