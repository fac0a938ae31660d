package server

import (
	"strings"
	"testing"
)

func TestAdminWarnings(t *testing.T) {
	const (
		remote = "admin-addr=:1 admin-allow-remote=true "
		sasl   = "listeners=SASL_PLAINTEXT://127.0.0.1:2 "
	)
	for settings, want := range map[string][]string{
		"":                                      nil,
		withACLs:                                nil,
		sasl + "admin-addr=off":                 nil,
		sasl + "admin-strict=true":              nil,
		remote + "admin-strict=true":            nil,
		remote:                                  {"DNS rebinding"},
		sasl:                                    nil,
		remote + sasl:                           {"DNS rebinding", "cannot log in"},
		remote + withACLs:                       {"DNS rebinding", "passwords unencrypted"},
		remote + withACLs + "admin-strict=true": {"cannot log in"},
		remote + withACLs + "admin-strict=true admin-tls-proxy=true": nil,
		withACLs + "admin-allow-anyone=true":                         {"no effect"},
		remote + "admin-strict=true admin-allow-anyone=true":         {"delete topics"},
	} {
		r, err := resolveSettings(settings)
		if err != nil {
			t.Fatal(err)
		}
		got := r.warnings(t.Context())
		var text string
		for _, w := range got {
			text += w.Problem + ": " + w.Consequence + "\n"
		}
		if requireParts(t, text, want...); len(got) != len(want) {
			t.Errorf("%s: want %q, got:\n%s", settings, want, text)
		}
	}
}

func TestAdminHosts(t *testing.T) {
	r, err := resolveSettings("admin-allow-remote=true admin-hosts=ui.example,*.svc.example advertised-addr=broker.example:1")
	if err != nil {
		t.Fatal(err)
	}
	requireParts(t, strings.Join(r.adminHosts(), " "), "ui.example", "*.svc.example", "broker.example")
	for _, host := range []string{"*", "ui.example:9644", "https://ui.example", "a.*.example"} {
		if _, err := resolveSettings("admin-hosts=" + host); err == nil || !strings.Contains(err.Error(), "is not a host name") {
			t.Errorf("%s: %v", host, err)
		}
	}
}
