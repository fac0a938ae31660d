package securitytest

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/auth/clientauth"
	"ringlog/internal/auth/jaas"
	"ringlog/internal/base/porttest"
	"ringlog/server"
	kit "ringlog/test/kit/kerberostest"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// startKerberos starts a broker in dir with GSSAPI and tokens, and without TLS or an authorizer.
func startKerberos(t *testing.T, dir string, settings ...string) *fixture {
	ports := porttest.Take(t, 2)
	f := &fixture{TB: t, ctx: t.Context(), dir: dir, sasl: fmt.Sprint("127.0.0.1:", ports[0]), open: fmt.Sprint("127.0.0.1:", ports[1])}
	f.config = must(server.Sources{Environment: []string{"KRB5_CONFIG=" + kit.WriteFile(t, kit.Config)}, Overrides: append([]string{
		"log.dirs=" + f.path("data"), "memory=256MiB", "admin-addr=off", "listeners=SASL_PLAINTEXT://" + f.sasl + ",PLAINTEXT://" + f.open,
		enableTokens, "sasl.enabled.mechanisms=GSSAPI,SCRAM-SHA-512",
		fmt.Sprintf("listener.name.sasl_plaintext.gssapi.sasl.jaas.config=%s required useKeyTab=true keyTab=%q principal=%q;", jaas.KerberosModule, kit.WriteFile(t, kit.Keytab(t, 1)), kit.Service),
	}, settings...)}.Load())
	f.config.Logger = slog.New(slog.DiscardHandler)
	f.server = must(server.Start(f.ctx, f.config))
	t.Cleanup(func() { check(f.server.Shutdown(context.Background())) })
	return f
}

// kerberosLogIn returns nil if the login fails.
func (f *fixture) kerberosLogIn(messages [][]byte) net.Conn {
	conn := must(f.dial(f.sasl, clientauth.Config{}))
	must(ringlogtest.Exchange[kmsg.Response](conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "GSSAPI"}))
	for _, message := range messages {
		if r, err := ringlogtest.Exchange[*kmsg.SASLAuthenticateResponse](conn, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message}); err != nil || r.ErrorCode != 0 {
			return nil
		}
	}
	return conn
}

func TestDelegationTokenOfKerberosUser(t *testing.T) {
	t.Parallel()
	f := startKerberos(t, t.TempDir())
	if !slices.ContainsFunc(f.config.Warnings(f.ctx), func(w server.SettingWarning) bool { return w.Setting == "delegation.token.secret.key" }) {
		t.Error("no warning about the weak key")
	}
	producer := f.client(f.open, clientauth.Config{})
	must(kadm.NewClient(producer).CreateTopic(f.ctx, 1, 1, nil, name))
	check(producer.ProduceSync(f.ctx, kgo.StringRecord("while valid")).FirstErr())
	alice := f.kerberosLogIn(kit.NewLogin(t, "alice/host@"+kit.Realm).Messages(t))
	token := must(ringlogtest.Exchange[*kmsg.CreateDelegationTokenResponse](alice, &kmsg.CreateDelegationTokenRequest{Version: 1}))
	if token.ErrorCode != 0 || token.PrincipalName != "alice" {
		t.Fatalf("error %d, owner %q", token.ErrorCode, token.PrincipalName)
	}
	worker := must(f.dial(f.sasl, withToken(clientauth.Config{}, kadm.DelegationToken{TokenID: token.TokenID, HMAC: token.HMAC})))
	fetch := func(offset int64, meanwhile func()) string {
		must(worker.Write(kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MinBytes: 1, MaxBytes: 1024, MaxWaitMillis: fiveMinutes,
			Topics: []kmsg.FetchRequestTopic{{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 1024}}}}}, 1)))
		meanwhile()
		var size int32
		_ = binary.Read(worker, binary.BigEndian, &size) // the connection closes if the revocation came first
		return string(must(io.ReadAll(io.LimitReader(worker, int64(size)))))
	}
	before := fetch(0, func() {})
	after := fetch(1, func() {
		must(ringlogtest.Exchange[kmsg.Response](alice, &kmsg.ExpireDelegationTokenRequest{Version: 1, HMAC: token.HMAC, ExpiryPeriodMillis: -1}))
		check(producer.ProduceSync(f.ctx, kgo.StringRecord("once revoked")).FirstErr())
	})
	if !strings.Contains(before, "while valid") || strings.Contains(after, "once revoked") {
		t.Errorf("fetched %q before the revocation and %q after it", before, after)
	}
}

func TestKerberosMutualHintNeedsValidLogin(t *testing.T) {
	t.Parallel()
	f := startKerberos(t, t.TempDir(), "ringlog.kerberos.mutual.only=true")
	stale := kit.NewLogin(t, "alice@"+kit.Realm)
	stale.Authenticator.CTime = stale.Authenticator.CTime.Add(-time.Hour)
	for kind, message := range map[string][]byte{"valid": loginAhead(t)[0], "stale": stale.Messages(t)[0], "malformed": {1}} {
		r := must(ringlogtest.Exchange[*kmsg.SASLAuthenticateResponse](f.kerberosLogIn(nil), &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message}))
		if r.ErrorCode != kerr.SaslAuthenticationFailed.Code {
			t.Fatalf("%s login: error %d", kind, r.ErrorCode)
		}
		if strings.Contains(*r.ErrorMessage, "javax.security.sasl.server.authentication=true") != (kind == "valid") {
			t.Errorf("%s login: %s", kind, *r.ErrorMessage)
		}
	}
}

func TestKerberosOnRemoteControllerListenerIsMutual(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	for choice, accepted := range map[string]bool{"": false, "false": true} {
		port := porttest.Take(t, 1)[0]
		at := fmt.Sprint("127.0.0.1:", port)
		f := startKerberos(t, t.TempDir(), "ringlog.kerberos.mutual.only="+choice, "journal-bytes=4MiB", "node.id=1", "peers=1@"+at,
			fmt.Sprint("peer-addr=0.0.0.0:", port), "peer-advertise="+at, "controller.listener.names=C", "listener.security.protocol.map=C:SASL_PLAINTEXT,PEER:PLAINTEXT",
			fmt.Sprintf("listener.name.c.gssapi.sasl.jaas.config=%s required useKeyTab=true keyTab=%q principal=%q;", jaas.KerberosModule, kit.WriteFile(t, kit.Keytab(t, 1)), kit.Service))
		if f.kerberosLogIn(loginAhead(t)) == nil {
			t.Errorf("%q: the loopback listener rejected the login", choice)
		}
		if f.sasl = at; (f.kerberosLogIn(loginAhead(t)) != nil) != accepted {
			t.Errorf("%q: the controller listener accepted the login: %t", choice, !accepted)
		}
	}
}

// A new node of release 952a6aa that cannot find its cluster removes its identity and leaves these files.
func TestKerberosReplayFileAloneIsNoData(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	check(os.Mkdir(dir+"/data", 0o700))
	check(os.WriteFile(dir+"/data/kerberos.replay", nil, 0o600))
	check(os.WriteFile(dir+"/data/kerberos.replay.state", nil, 0o600))
	if startKerberos(t, dir).kerberosLogIn(kit.NewLogin(t, "alice@"+kit.Realm).Messages(t)) == nil {
		t.Error("the login failed")
	}
}

// loginAhead returns a login of a client whose clock is fast, so that no time of startup rules it out.
func loginAhead(t *testing.T) [][]byte {
	login := kit.NewLogin(t, "alice@"+kit.Realm)
	login.Authenticator.CTime = login.Authenticator.CTime.Add(2 * time.Minute)
	return login.Messages(t)
}

func TestKerberosLoginOnCopiedDirectory(t *testing.T) {
	t.Parallel()
	f, copied := startKerberos(t, t.TempDir(), "journal-bytes=4MiB"), t.TempDir()
	recorded := kit.NewLogin(t, "alice@"+kit.Realm).Messages(t)
	if first, second := f.kerberosLogIn(recorded), f.kerberosLogIn(recorded); first == nil || second != nil {
		t.Errorf("login accepted: %t; replay accepted: %t", first != nil, second != nil)
	}
	check(f.server.Shutdown(f.ctx))
	check(os.CopyFS(copied, os.DirFS(f.dir)))
	f = startKerberos(t, copied, "journal-bytes=4MiB")
	if fresh, replay := f.kerberosLogIn(kit.NewLogin(t, "alice@"+kit.Realm).Messages(t)), f.kerberosLogIn(recorded); fresh == nil || replay != nil {
		t.Errorf("on the copy, login accepted: %t; replay accepted: %t", fresh != nil, replay != nil)
	}
}
