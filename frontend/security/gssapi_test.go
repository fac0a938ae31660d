package security

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ringlog/internal/auth/jaas"
	"ringlog/internal/auth/kerberos"
	"ringlog/meta"
	kit "ringlog/test/kit/kerberostest"
)

func TestKerberosSettings(t *testing.T) {
	login := fmt.Sprintf(`%s required useKeyTab=true keyTab=%q principal=%q serviceName=kafka;`, jaas.KerberosModule, kit.WriteFile(t, kit.Keytab(t, 1)), kit.Service)
	a := &Authority{Kerberos: kerberos.EnvironmentOf([]string{"KRB5_CONFIG=" + kit.WriteFile(t, kit.Config)})}
	for _, row := range []struct{ name, value, want string }{
		{kerberosService, "kafka", "<nil>"},
		{kerberosService, "other", "serviceName differs"},
		{jaasConfig, "", "without a keytab"},
		{jaasConfig, strings.Replace(login, "=true", "=false", 1), "without a keytab"},
		{loginSetting("a", "gssapi"), strings.Replace(login, "kafka/", "other/", 1), "no permitted AES key for other/localhost@" + kit.Realm},
		{"listener.name.a." + kerberosRules, "RULE", "expected DEFAULT"},
		{"listener.name.b." + kerberosRules, "RULE", "<nil>"},
	} {
		settings := Settings{saslMechanisms: "GSSAPI", jaasConfig: login}
		settings[row.name] = row.value
		if _, err := settings.NewListener(a, slog.Default(), "SASL_PLAINTEXT", "A"); !strings.Contains(fmt.Sprint(err), row.want) {
			t.Errorf("%s=%s: %v", row.name, row.value, err)
		}
	}
	strict := Settings{saslMechanisms: "GSSAPI", jaasConfig: login, KerberosMutual: "true"}
	if l, err := strict.NewListener(a, slog.Default(), "SASL_PLAINTEXT", "A"); err != nil || !l.kerberos.RequireMutual || l.ExposesKerberosLogins() {
		t.Errorf("%s has no effect: %v", KerberosMutual, err)
	}
	if unused := (Settings{saslMechanisms: "GSSAPI", kerberosService: "kafka", kerberosRules: "x"}).Unused(map[string]string{"A": "PLAINTEXT"}); unused != nil {
		t.Errorf("%v would stop a broker without SASL", unused)
	}
}

func TestKerberosListenerRejectsPasswords(t *testing.T) {
	for mechanisms, want := range map[string]error{"GSSAPI": ErrAuthentication, "GSSAPI,OAUTHBEARER": ErrAuthentication, "GSSAPI,PLAIN": nil} {
		l := &Listener{authority: &Authority{Image: func() *meta.Image { return new(meta.Image) }}, mechanisms: split(mechanisms, ","), passwords: map[string]string{"alice": "secret"}}
		if err := l.sessionFrom("127.0.0.1:1").Login(t.Context(), "alice", "secret", ""); err != want {
			t.Errorf("%s: %v", mechanisms, err)
		}
		console := NewWeb(WebOptions{Port: l})
		if err := console.verify(t.Context(), l.sessionFrom("127.0.0.1:1"), Credentials{User: "alice", Password: "secret"}); err != want {
			t.Errorf("%s in the console: %v", mechanisms, err)
		}
		request := httptest.NewRequest("GET", "/", nil)
		request.SetBasicAuth("alice", "secret")
		if err := l.sessionFrom("127.0.0.1:1").authenticateHTTP(request); (err == nil) != (want == nil) {
			t.Errorf("%s over HTTP: %v", mechanisms, err)
		}
	}
}

func TestDelegationTokenNeedsUnexpiredTicket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openIssuingPort(t)
		p.mechanisms = append(p.mechanisms, kerberos.Mechanism)
		p.authority.Kerberos = kerberos.EnvironmentOf([]string{"KRB5_CONFIG=" + kit.WriteFile(t, kit.Config)})
		login := fmt.Sprintf(`%s required useKeyTab=true keyTab=%q principal=%q;`, jaas.KerberosModule, kit.WriteFile(t, kit.Keytab(t, 1)), kit.Service)
		if err := p.configureKerberos(scope{settings: Settings{jaasConfig: login}}, slog.Default()); err != nil {
			t.Fatal(err)
		}
		s, conn := p.connect()
		messages := kit.NewLogin(t, "bob@"+kit.Realm).Messages(t)
		_, firstErr := p.login(s, kerberos.Mechanism, string(messages[0]))
		_, _, lastErr := s.Step(t.Context(), messages[1])
		_, err := s.CreateToken(t.Context(), "User:bob", nil, -1)
		if err := errors.Join(firstErr, lastErr, err); err != nil {
			t.Fatal(err)
		}
		advance(2 * time.Hour)
		if _, err := s.CreateToken(t.Context(), "User:bob", nil, -1); err == nil || conn.closeReason() == nil {
			t.Errorf("after the ticket expired: %v, closed by %v", err, conn.closeReason())
		}
	})
}
