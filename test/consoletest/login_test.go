package consoletest

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"software.sslmate.com/src/go-pkcs12"

	"ringlog/internal/auth/devcert"
	"ringlog/test/kit/ringlogtest"
)

const noNSSTools = "certutil is not installed; `make tools` installs it on Debian, where these tests run"

var aclSettings = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:admin;User:CN=admin"}

// tokenIssuer signs OAuth tokens.
type tokenIssuer struct {
	t   *testing.T
	key ed25519.PrivateKey
}

func newTokenIssuer(t *testing.T) tokenIssuer {
	_, key, err := ed25519.GenerateKey(nil)
	must(t, err)
	return tokenIssuer{t, key}
}

func (i tokenIssuer) token(user string, expires time.Time) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: i.key}, nil)
	must(i.t, err)
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Subject: user, Issuer: "tests", Audience: jwt.Audience{"ringlog"}, Expiry: jwt.NewNumericDate(expires)}).Serialize()
	must(i.t, err)
	return token
}

// startBroker starts a broker with ACLs that accepts only this issuer's tokens.
func (i tokenIssuer) startBroker() *single {
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: i.key.Public(), Use: "sig"}}})
	must(i.t, err)
	path := filepath.Join(i.t.TempDir(), "keys.json")
	must(i.t, os.WriteFile(path, keys, 0o600))
	return startSingle(i.t, append([]string{"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT", "sasl.enabled.mechanisms=OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url=file://" + path, "sasl.oauthbearer.allowed.algorithms=EdDSA", "sasl.oauthbearer.clock.skew.seconds=0",
		"sasl.oauthbearer.expected.issuer=tests", "sasl.oauthbearer.expected.audience=ringlog"}, aclSettings...))
}

func (b *browser) submitToken(token string) {
	b.t.Helper()
	b.fill("token", token)
	b.click("Log in with a token")
}

func (b *browser) expectAbsent(selector string) {
	b.t.Helper()
	if found := b.value("document.querySelector(" + quoted(selector) + ")?.outerHTML ?? ''"); found != "" {
		b.t.Errorf("the page has %s", found)
	}
}

func TestOAuthLogin(t *testing.T) {
	t.Parallel()
	b, issuer, later := startBrowser(t), newTokenIssuer(t), time.Now().Add(time.Hour)
	s := issuer.startBroker()
	b.tolerated = "status of 40"

	b.open(s.ui("create-topic?topic=orders"))
	b.expect("OAuth token")
	b.expectAbsent("[name=password], .notice")
	for _, token := range []string{"nonsense", issuer.token("admin", time.Now().Add(-time.Hour)), newTokenIssuer(t).token("admin", later)} {
		b.submitToken(token)
		b.expect("Authentication failed")
		if strings.Contains(b.value("location.href + document.documentElement.outerHTML"), token) {
			t.Error("the page or its address has the token")
		}
	}
	token := issuer.token("admin", later)
	b.submitToken(" Bearer " + token + " ") // as copied from a request header
	b.expect("User:admin")
	b.command("topic create orders")
	b.click("Create topic")
	b.expect("The topic was created")

	b.click("Log out")
	b.open(s.ui("topics"))
	b.expectAbsent(".notice")
	b.submitToken(issuer.token("alice", later))
	b.expect("User:alice", "No topics")
	b.open(s.ui("records?topic=orders"))
	b.expect("Not permitted")
	if strings.Contains(s.Log(), token) {
		t.Error("the log has the token")
	}
}

func TestSessionExpiresWithItsToken(t *testing.T) {
	t.Parallel()
	b, issuer := startBrowser(t), newTokenIssuer(t)
	s := issuer.startBroker()
	b.tolerated = "status of 401"
	for lifetime := 3 * time.Second; ; lifetime *= 2 { // a busy machine may need longer to log in
		b.open(s.ui("topics?q=ord"))
		b.submitToken(issuer.token("admin", time.Now().Add(lifetime)))
		if b.value("document.body.innerText.includes('User:admin')") == "true" {
			break
		}
	}
	b.expect("Your session has ended") // the page's own refresh finds out
	b.submitToken(issuer.token("admin", time.Now().Add(time.Hour)))
	b.await("location.href === " + quoted(s.ui("topics?q=ord")))
}

// A new password ends a session at a chosen moment, and in the same way as its idle timeout.
func TestEndedSessionLeadsBackToItsPage(t *testing.T) {
	t.Parallel()
	b, s := startBrowser(t), startSecured(t, "super.users=User:admin;User:ops")
	b.tolerated = "status of 401"
	s.shell("ringlog topic create orders; echo first | ringlog produce orders")
	logInAgain := func(notice string) {
		t.Helper()
		b.expect(notice)
		b.fill("user", "ops", "password", testPassword)
		b.click("Log in")
	}
	s.addUser("ops")
	b.logIn(s.ui(""), "ops")

	b.open(s.ui("create-topic?topic=payments"))
	s.addUser("ops")
	b.click("Create topic")
	logInAgain("Your session has ended, so the change was not made")
	b.command("topic create payments")
	if topics := s.shell("ringlog topic list"); strings.Contains(topics, "payments") {
		t.Errorf("a form without a session created its topic: %s", topics)
	}

	b.visit(s.ui("records?topic=orders"), "first")
	b.click("Live tail")
	s.addUser("ops")
	logInAgain("Your session has ended.")
	s.shell("echo tailed | ringlog produce orders")
	b.expect("tailed")
}

// certificates is a directory with a CA and the certificate of a broker.
type certificates struct {
	t   *testing.T
	dir string
	ca  *tls.Certificate
}

func newCertificates(t *testing.T) *certificates {
	c := &certificates{t: t, dir: t.TempDir()}
	c.ca = c.issue("ca")
	c.issue("broker")
	return c
}

func (c *certificates) path(name string) string { return filepath.Join(c.dir, name+".pem") }

func (c *certificates) issue(name string) *tls.Certificate {
	certificate, err := devcert.Issue(c.path(name), name, time.Now().AddDate(0, 0, 1), c.ca)
	must(c.t, err)
	return certificate
}

// startBroker returns the address of a console with ACLs whose port asks for a client certificate.
func (c *certificates) startBroker(settings ...string) string {
	settings = append(settings, "listener.security.protocol.map=ADMIN:SSL", "listener.name.admin.ssl.client.auth=requested",
		"ssl.keystore.type=PEM", "ssl.keystore.location="+c.path("broker"), "ssl.truststore.type=PEM", "ssl.truststore.location="+c.path("ca"))
	var flags []string
	for _, setting := range append(settings, aclSettings...) {
		flags = append(flags, "--set", setting)
	}
	broker := ringlogtest.New(c.t, ringlogtest.Options{Flags: flags})
	broker.Launch()
	trusted := x509.NewCertPool()
	trusted.AddCert(c.ca.Leaf)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}, DisableKeepAlives: true}}
	(&site{t: c.t}).await("the broker", func() error {
		_, err := body(client.Get("https://" + broker.AdminAddress + "/healthz"))
		return err
	})
	return "https://" + broker.AdminAddress + "/ui/"
}

// startBrowser starts a browser that trusts the CA. Unless user is empty, it presents that user's certificate without asking.
func (c *certificates) startBrowser(user string) *browser {
	return startBrowser(c.t, func(profile string) {
		store := filepath.Join(profile, ".pki", "nssdb")
		must(c.t, os.MkdirAll(store, 0o700))
		run := func(program string, arguments ...string) {
			if output, err := exec.CommandContext(c.t.Context(), program, append(arguments, "-d", "sql:"+store)...).CombinedOutput(); err != nil {
				c.t.Fatalf("%s: %v: %s", program, err, output)
			}
		}
		run("certutil", "-N", "--empty-password")
		run("certutil", "-A", "-n", "ca", "-t", "C,,", "-i", c.path("ca"))
		if user == "" {
			return
		}
		certificate, bundle := c.issue(user), filepath.Join(c.dir, user+".p12")
		encoded, err := pkcs12.Modern2023.Encode(certificate.PrivateKey, certificate.Leaf, nil, testPassword)
		must(c.t, err)
		must(c.t, os.WriteFile(bundle, encoded, 0o600))
		run("pk12util", "-i", bundle, "-W", testPassword)
		must(c.t, os.Mkdir(filepath.Join(profile, "Default"), 0o700))
		must(c.t, os.WriteFile(filepath.Join(profile, "Default", "Preferences"), fmt.Appendf(nil,
			`{"profile": {"content_settings": {"exceptions": {"auto_select_certificate": {%q: {"setting": {"filters": [{}]}}}}}}}`, "https://127.0.0.1:*,*"), 0o600))
	})
}

func TestCertificateLogin(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("certutil"); err != nil {
		t.Skip(noNSSTools)
	}
	c := newCertificates(t)
	console, strict := c.startBroker("ringlog.bootstrap.user=ops:"+testPassword), c.startBroker("admin-strict=true", "admin-require-cert=true")

	b := c.startBrowser("admin")
	for _, address := range []string{console, strict} {
		b.open(address + "create-topic?topic=orders")
		b.expect("User:CN=admin")
		b.expectAbsent("[action$=logout]")
		b.command("topic create orders")
		b.click("Create topic")
		b.expect("The topic was created")
	}

	b.logIn(console, "ops") // a session takes precedence
	b.expect("No topics")
	b.click("Log out")
	b.open(console + "topics")
	b.expect("User:CN=admin", "orders")

	b = c.startBrowser("")
	b.tolerated = "status of 403"
	b.open(console + "topics")
	b.expect("A client certificate installed in the browser logs you in")
	b.open(strict + "topics")
	b.expect("requires a client certificate")
	b.expectAbsent("form")
}
