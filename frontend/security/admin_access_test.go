package security

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ringlog/meta"
)

type credentials func(*http.Request)

func noCredentials(*http.Request) {}

func byPassword(user, password string) credentials {
	return func(r *http.Request) { r.SetBasicAuth(user, password) }
}

func byToken(token string) credentials {
	return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }
}

// get returns the status of a request and whether the response has the protected content.
func (p *testPort) get(path string, with credentials, ready bool) (status int, admitted bool) {
	p.FailureDelay = 0
	content := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "content") })
	request, response := httptest.NewRequest("GET", path, nil), httptest.NewRecorder()
	with(request)
	p.Protect(content, func() bool { return ready }).ServeHTTP(response, request)
	return response.Code, strings.Contains(response.Body.String(), "content")
}

func (p *testPort) expectStatus(label, path string, with credentials, want int) {
	p.t.Helper()
	if status, admitted := p.get(path, with, true); status != want || admitted != (want == http.StatusOK) {
		p.t.Errorf("%s: status %d, content %t, want %d", label, status, admitted, want)
	}
}

func TestAdminAPINeedsToDescribeEverything(t *testing.T) {
	const describe = meta.OpDescribe
	alice := byPassword("alice", secret)
	all := []meta.ACL{allow(describe, cluster, meta.ClusterResourceName), allow(describe, topic, "*"), allow(describe, group, "*")}
	p := enforcingPort(t, all...)
	p.addUser("alice", "salt", 4096)
	p.addUser("admin", "salt", 4096)
	p.expectStatus("all rights", "/metrics", alice, 200)
	p.expectStatus("no credentials", "/metrics", noCredentials, 401)
	p.expectStatus("profile", "/debug/pprof/heap", alice, 403)
	if log := p.audited(); strings.Count(log, "denied") != 2 || !strings.Contains(log, "/debug/pprof/heap") {
		t.Errorf("audit log: %s", log)
	}
	p.expectStatus("profile as super user", "/debug/pprof/heap", byPassword("admin", secret), 200)
	for i, acl := range all {
		p.alter(meta.AlterAccess{RemoveACLs: all[i : i+1]})
		p.expectStatus("without "+acl.Resource.String(), "/v1/topics", alice, 403)
		p.alter(meta.AlterAccess{AddACLs: all[i : i+1]})
	}
	for _, exception := range []meta.ACL{deny(describe, topic, "t"), deny(describe, topic, "t..."), deny(meta.OpAll, group, "g")} {
		p.alter(meta.AlterAccess{AddACLs: []meta.ACL{exception}})
		p.expectStatus("except "+exception.Name, "/v1/topics", alice, 403)
		p.alter(meta.AlterAccess{RemoveACLs: []meta.ACL{exception}})
	}
	if status, admitted := p.get("/metrics", alice, false); status != 503 || admitted {
		t.Errorf("before the ACLs are loaded: status %d, content %t", status, admitted)
	}
	for _, path := range []string{"/livez", "/readyz", "/healthz"} {
		if status, admitted := p.get(path, noCredentials, true); status != 200 || admitted {
			t.Errorf("%s without credentials: status %d, content %t", path, status, admitted)
		}
	}
}

func TestAdminAPIAuthenticatesWithoutACLs(t *testing.T) {
	key := newSigningKey("one")
	p := openPort(t, "SASL_PLAINTEXT", passwordSettings())
	p.expectStatus("password", "/metrics", byPassword("alice", secret), 200)
	p.expectStatus("wrong password", "/metrics", byPassword("alice", "guess"), 401)
	p.expectStatus("no credentials", "/metrics", noCredentials, 401)
	p.expectStatus("token without OAUTHBEARER", "/metrics", byToken(key.sign(nil)), 401)

	p = openTokenPort(t, key, nil)
	p.addUser("alice", "salt", 4096)
	p.expectStatus("token", "/metrics", byToken(key.sign(nil)), 200)
	p.expectStatus("token of another issuer", "/metrics", byToken(key.sign(claims{"iss": "other"})), 401)
	p.expectStatus("password with only OAUTHBEARER", "/metrics", byPassword("alice", secret), 401)

	p = openPort(t, "PLAINTEXT", nil)
	p.TLS = new(tls.Config)
	p.rules, _ = parseRules("RULE:CN=alice/alice/")
	for subject, want := range map[string]int{"CN=alice": 200, "CN=unmapped": 401} {
		p.expectStatus(subject, "/metrics", func(r *http.Request) {
			r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{certificateOf(subject)}}}
		}, want)
	}
}
