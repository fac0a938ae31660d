package server

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/internal/auth/devcert"
	"ringlog/meta"
)

const withACLs = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer "

// applySettings sets space-separated NAME=VALUE pairs.
func applySettings(config *Config, settings string) error {
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		if err := config.Set(name, value); err != nil {
			return err
		}
	}
	return nil
}

func resolveSettings(settings string) (*resolved, error) {
	var config Config
	if err := applySettings(&config, settings); err != nil {
		return nil, err
	}
	config.EnsureDefaults()
	return config.resolve()
}

// certificateSettings returns the settings of a keystore for CN=broker and of its truststore.
func certificateSettings(t *testing.T, lifetime time.Duration) (keystore, truststore string) {
	dir := t.TempDir()
	ca, err := devcert.Issue(filepath.Join(dir, "ca"), "ca", time.Now().AddDate(1, 0, 0), nil)
	if err == nil {
		_, err = devcert.Issue(filepath.Join(dir, "broker"), "broker", time.Now().Add(lifetime), ca)
	}
	if err != nil {
		t.Fatal(err)
	}
	return "ssl.keystore.location=" + filepath.Join(dir, "broker") + " ", "ssl.truststore.location=" + filepath.Join(dir, "ca") + " "
}

func TestUnsafeSecuritySettingsAreRejected(t *testing.T) {
	keystore, truststore := certificateSettings(t, 24*time.Hour)
	expired, _ := certificateSettings(t, -time.Hour)
	const (
		ssl      = "listeners=SSL://127.0.0.1:1 "
		sasl     = "listeners=SASL_PLAINTEXT://127.0.0.1:1 "
		oauth    = sasl + "sasl.enabled.mechanisms=OAUTHBEARER "
		keys     = "sasl.oauthbearer.jwks.endpoint.url=file:///keys "
		issuer   = "sasl.oauthbearer.expected.issuer=i "
		audience = "sasl.oauthbearer.expected.audience=a "
		unsigned = oauth + "sasl.oauthbearer.allowed.algorithms=none "
		peer     = "peer-addr=127.0.0.1:2 "
	)
	for _, row := range [][2]string{
		{"authorizer.class.name=com.example.Authorizer", "not supported"},
		{"allow.everyone.if.no.acl.found=false", "authorizer.class.name"},
		{withACLs + "super.users=admin", "User:NAME"},
		{withACLs + "super.users=User:a,User:b", "semicolons"},
		{"ringlog.bootstrap.user=admin", "NAME:PASSWORD"},
		{"ringlog.bootstrap.user=:password", "NAME:PASSWORD"},
		{sasl + "listener.name.sasl_plaintext.connections.max.reauth.ms=-1", "not an integer"},
		{sasl + "sasl.enabled.mechanisms=,", "is empty"},
		{sasl + `sasl.jaas.config=user_a="${file:/password}"`, "config providers"},

		{oauth + "sasl.oauthbearer.jwks.endpoint.url=keys " + issuer + audience, "OAUTHBEARER needs"},
		{oauth + keys + issuer, "OAUTHBEARER needs"},
		{oauth + keys + audience, "OAUTHBEARER needs"},
		{oauth + keys + issuer + audience + "sasl.oauthbearer.allowed.algorithms=HS256", "is not one of"},
		{unsigned + keys + issuer + audience, "is not one of"},
		{unsigned + "native-addr=192.0.2.1:1", "loopback"},
		{unsigned + "admin-allow-remote=true listener.security.protocol.map=ADMIN:SASL_PLAINTEXT", "loopback"},

		{ssl, "PEM certificate"},
		{ssl + keystore + "ssl.cipher.suites=TLS_DHE_RSA_WITH_AES_256_GCM_SHA384", "no supported suite"},
		{"ssl.cipher.suites=TLS_AES_256_GCM_SHA384", "no effect"},
		{"sasl.oauthbearer.jwt.validator.class=com.example.Validator", "not supported"},
		{ssl + expired, "expired"},
		{ssl + keystore + "ssl.client.auth=requested", "ssl.truststore.location"},
		{ssl + keystore + truststore + "ssl.client.auth=yes", "not supported"},
		{ssl + keystore + "ssl.enabled.protocols=TLSv1.1", "TLSv1.2 or TLSv1.3"},
		{ssl + keystore + "ssl.principal.mapping.rules=RULE:(/x/", "ssl.principal.mapping.rules"},
		{ssl + keystore + "sasl.enabled.mechanisms=PLAIN", "no effect"},
		{sasl + "ssl.client.auth=required", "no effect"},

		{withACLs + "peer-addr=192.0.2.1:1", "PEER:SSL"},
		{peer + "security.inter.broker.protocol=SASL_SSL", "by certificate"},
		{peer + "controller.listener.names=C listener.security.protocol.map=C:SSL", "ringlog.peer.principals must list"},
		{peer + "security.inter.broker.protocol=SSL ringlog.peer.principals=CN=other " + keystore + truststore, "not in ringlog.peer.principals"},
	} {
		if _, err := resolveSettings(row[0]); err == nil || !strings.Contains(err.Error(), row[1]) {
			t.Errorf("%s: got %v, want %q", row[0], err, row[1])
		}
	}
}

func TestAdminAPIIsClosedUntilTheACLsAreLoaded(t *testing.T) {
	r, err := resolveSettings(withACLs + "super.users=User:ANONYMOUS")
	if err != nil {
		t.Fatal(err)
	}
	response := httptest.NewRecorder()
	(&Server{config: r}).protectAdmin(http.NotFoundHandler()).ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
	if response.Code != http.StatusServiceUnavailable {
		t.Errorf("status %d during startup", response.Code)
	}
}

func TestSecurityAcrossRestarts(t *testing.T) {
	t.Parallel()
	dir, logs := t.TempDir(), t.TempDir()
	log, err := os.Create(filepath.Join(logs, "broker"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	configure := func(settings string) Config {
		config := testConfig(t, dir)
		config.Logger = slog.New(slog.NewTextHandler(log, nil))
		if err := applySettings(&config, settings); err != nil {
			t.Fatal(err)
		}
		return config
	}
	expectLog := func(want string) {
		t.Helper()
		if text, _ := os.ReadFile(log.Name()); !strings.Contains(string(text), want) {
			t.Errorf("the log lacks %q:\n%s", want, text)
		}
	}

	s := start(t, configure(withACLs+"ringlog.bootstrap.user=admin:first"))
	if _, err := kadm.NewClient(client(t, s)).CreateTopic(t.Context(), 1, 1, nil, "orders"); err == nil {
		t.Error("an anonymous client created a topic")
	}
	expectLog("event=denied")
	acl := meta.ACL{ACLPattern: meta.ACLPattern{Resource: meta.ACLTopic, Name: "orders"}, Principal: "User:admin", Host: "*", Operation: meta.OpAll}
	if err := s.broker.AlterAccess(t.Context(), meta.AlterAccess{AddACLs: []meta.ACL{acl}}); err != nil {
		t.Fatal(err)
	}
	first := s.broker.Image().Access().Credentials[0]
	stop(t, s)

	audit := filepath.Join(logs, "audit")
	s = start(t, configure("ringlog.remove.security=sasl:1 ringlog.bootstrap.user=admin:second ringlog.audit.log.file="+audit))
	expectLog("does not enforce")
	if s.broker.Image().Access().Credentials[0] != first {
		t.Error("the bootstrap setting replaced a password")
	}
	if info, err := os.Stat(audit); err != nil || info.Mode().Perm()&0o077 != 0 {
		t.Errorf("the audit log is not private: %v", err)
	}
	for _, host := range []string{"rebound.example", "192.0.2.1"} {
		request, _ := http.NewRequestWithContext(t.Context(), "GET", "http://"+s.AdminAddr().String()+"/metrics", nil)
		request.Host, request.Close = host, true
		if response, err := http.DefaultClient.Do(request); err != nil || response.Body.Close() != nil || response.StatusCode != http.StatusMisdirectedRequest {
			t.Errorf("Host header %s got %+v: %v", host, response, err)
		}
	}
	stop(t, s)

	s, err = Start(t.Context(), configure("listeners=SASL_PLAINTEXT://127.0.0.1:0 sasl.enabled.mechanisms=OAUTHBEARER sasl.oauthbearer.expected.issuer=i "+
		"sasl.oauthbearer.expected.audience=a sasl.oauthbearer.jwks.endpoint.url=file://"+filepath.Join(logs, "missing")))
	if err == nil {
		t.Error("the broker started without its token keys:", s.Shutdown(context.Background()))
	} else if !strings.Contains(err.Error(), "jwks") {
		t.Error(err)
	}
}
