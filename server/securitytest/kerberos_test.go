package securitytest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/internal/base/fsinfo"
	"ringlog/internal/drill/devcluster"
	"ringlog/internal/security/clientauth"
	"ringlog/internal/security/jaas"
	kit "ringlog/internal/testkit/kerberostest"
	"ringlog/internal/testkit/porttest"
	"ringlog/internal/testkit/ringlogtest"
	"ringlog/internal/testkit/testenv"
	"ringlog/server"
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

func TestKerberosReplayAfterMetadataMove(t *testing.T) {
	t.Parallel()
	f, ahead := startKerberos(t, t.TempDir()), kit.NewLogin(t, "alice@"+kit.Realm)
	ahead.Authenticator.CTime = ahead.Authenticator.CTime.Add(4 * time.Minute)
	recorded := ahead.Messages(t)
	first := f.kerberosLogIn(recorded)
	check(f.server.Shutdown(f.ctx))
	f = startKerberos(t, f.dir, "metadata.log.dir="+f.path("moved"))
	must(os.Stat(f.path("moved/metadata.db")))
	if second := f.kerberosLogIn(recorded); first == nil || second != nil {
		t.Errorf("login accepted: %t; replay accepted: %t", first != nil, second != nil)
	}
}

// A new node that cannot find its cluster removes its identity and leaves this file.
func TestKerberosReplayFileAloneIsNoData(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	check(os.Mkdir(dir+"/data", 0o700))
	check(os.WriteFile(dir+"/data/kerberos.replay", nil, 0o600))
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

func TestKerberosReplayAfterRestore(t *testing.T) {
	t.Parallel()
	f, restored, recorded := startKerberos(t, t.TempDir(), "journal-bytes=4MiB"), t.TempDir(), loginAhead(t)
	if fsinfo.MediumOf(restored) == "" {
		const noFileIdentity = "this file system cannot tell a copy; the test runs on Linux with ext4, XFS or tmpfs"
		t.Skip(noFileIdentity)
	}
	first := f.kerberosLogIn(recorded)
	check(f.server.Shutdown(f.ctx))
	check(errors.Join(os.Remove(f.path("data/kerberos.replay")), os.Remove(f.path("data/kerberos.replay.state")))) // the backup predates Kerberos
	check(os.CopyFS(restored, os.DirFS(f.dir)))
	if second := startKerberos(t, restored, "journal-bytes=4MiB").kerberosLogIn(recorded); first == nil || second != nil {
		t.Errorf("login accepted: %t; replay accepted: %t", first != nil, second != nil)
	}
}

// Nodes 1 and 2 have the same key. Node 3 is a dedicated controller without Kerberos settings. All three vote.
func TestKerberosReplayInCluster(t *testing.T) {
	t.Parallel()
	ports := porttest.Take(t, 3)
	settings := func(id int, roles string) []string {
		return []string{fmt.Sprint("node.id=", id), "process.roles=" + roles, fmt.Sprint("peer-addr=127.0.0.1:", ports[id-1]), "broker.session.timeout.ms=3000",
			fmt.Sprintf("peers=127.0.0.1:%d,127.0.0.1:%d,127.0.0.1:%d", ports[0], ports[1], ports[2])}
	}
	startBroker := func(id int) *fixture {
		return startKerberos(t, t.TempDir(), append(settings(id, "broker,controller"), "journal-bytes=4MiB")...)
	}
	config := must(server.Sources{Overrides: append(settings(3, "controller"), "log.dirs="+t.TempDir(), "admin-addr=off")}.Load())
	config.Logger = slog.New(slog.DiscardHandler)
	var a, b *fixture
	var starting sync.WaitGroup
	starting.Go(func() { a = startBroker(1) })
	starting.Go(func() { b = startBroker(2) })
	controller := must(server.Start(t.Context(), config))
	starting.Wait()
	stop := func(s *server.Server) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second) // without a quorum there is no handover
		defer cancel()
		check(s.Shutdown(ctx))
	}
	defer func() { stop(a.server); stop(b.server); stop(controller) }()
	logIn := func(f *fixture) (recorded [][]byte) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		check(devcluster.Await(ctx, "a login", func(context.Context) error {
			if recorded = loginAhead(t); f.kerberosLogIn(recorded) == nil {
				return errors.New("rejected")
			}
			return nil
		}))
		return recorded
	}
	if b.kerberosLogIn(logIn(a)) != nil {
		t.Error("another broker accepted a replay")
	}
	stop(b.server)
	recorded := logIn(a)
	b = startBroker(2) // with an empty directory
	if b.kerberosLogIn(recorded) != nil {
		t.Error("a replacement accepted a replay")
	}
	logIn(b)
	stop(controller)
	if a.kerberosLogIn(loginAhead(t)) != nil || b.kerberosLogIn(loginAhead(t)) != nil {
		t.Error("the vote of a replacement counted")
	}
}

func TestKerberosReplayAfterTwoVoterChanges(t *testing.T) {
	t.Parallel()
	ports := porttest.Take(t, 3)
	var nodes [3]*fixture
	var starting sync.WaitGroup
	for i := range nodes {
		starting.Go(func() {
			nodes[i] = startKerberos(t, t.TempDir(), fmt.Sprint("node.id=", i+1), fmt.Sprint("peer-addr=127.0.0.1:", ports[i]), "journal-bytes=4MiB",
				fmt.Sprintf("peers=127.0.0.1:%d,127.0.0.1:%d,127.0.0.1:%d", ports[0], ports[1], ports[2]))
		})
	}
	starting.Wait()
	a, b, c := nodes[0], nodes[1], nodes[2]
	admin := must(a.dial(a.open, clientauth.Config{}))
	await := func(what string, try func() error) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		check(devcluster.Await(ctx, what, func(context.Context) error { return try() }))
	}
	logIn := func(f *fixture, ahead time.Duration) (recorded [][]byte) {
		await("a login", func() error {
			login := kit.NewLogin(t, "alice@"+kit.Realm)
			login.Authenticator.CTime = login.Authenticator.CTime.Add(ahead)
			if recorded = login.Messages(t); f.kerberosLogIn(recorded) == nil {
				return errors.New("rejected")
			}
			return nil
		})
		return recorded
	}
	for _, id := range []int32{2, 3} {
		await("a demotion", func() error {
			return kerr.ErrorForCode(must(ringlogtest.Exchange[*kmsg.RemoveRaftVoterResponse](admin, &kmsg.RemoveRaftVoterRequest{VoterID: id})).ErrorCode)
		})
	}
	check(errors.Join(b.server.Shutdown(b.ctx), c.server.Shutdown(c.ctx)))
	recorded := logIn(a, 4*time.Minute)
	for _, f := range nodes[1:] {
		f.server = must(server.Start(f.ctx, f.config))
	}
	for _, id := range []int32{2, 3} {
		await("a promotion", func() error {
			return kerr.ErrorForCode(must(ringlogtest.Exchange[*kmsg.AddRaftVoterResponse](admin, &kmsg.AddRaftVoterRequest{VoterID: id, TimeoutMillis: fiveMinutes})).ErrorCode)
		})
	}
	check(a.server.Shutdown(a.ctx))
	logIn(b, time.Minute)
	if b.kerberosLogIn(recorded) != nil {
		t.Error("the new voters accepted a replay")
	}
}

func TestKerberosReplayAtNewVoters(t *testing.T) {
	t.Parallel()
	for _, history := range []string{"standalone", "lost records", "recovered"} {
		t.Run(history, func(t *testing.T) {
			ports, dir := porttest.Take(t, 3), t.TempDir()
			settings := func(id int) []string {
				return []string{fmt.Sprint("node.id=", id), "journal-bytes=4MiB", fmt.Sprint("peer-addr=127.0.0.1:", ports[id-1]), fmt.Sprint("peers=1@127.0.0.1:", ports[0])}
			}
			stop := func(f *fixture) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second) // without a quorum there is no handover
				defer cancel()
				check(f.server.Shutdown(ctx))
			}
			recorded := loginAhead(t)
			if history == "recovered" { // the survivor knows nothing of the login
				stop(startKerberos(t, dir, settings(1)...))
				must(server.RecoverCluster(t.Context(), dir+"/data", server.RecoverOptions{Copy: true}))
			} else {
				f := startKerberos(t, dir, settings(1)[:2]...)
				if f.kerberosLogIn(recorded) == nil {
					t.Fatal("the login failed")
				}
				stop(f)
			}
			if history == "lost records" {
				check(os.Remove(dir + "/data/kerberos.replay"))
			}
			first := startKerberos(t, dir, settings(1)...)
			defer stop(first)
			admin := must(first.dial(first.open, clientauth.Config{}))
			var last *fixture
			for _, id := range []int32{2, 3} {
				last = startKerberos(t, t.TempDir(), settings(int(id))...)
				defer stop(last)
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				check(devcluster.Await(ctx, "a promotion", func(context.Context) error {
					response := must(ringlogtest.Exchange[*kmsg.AddRaftVoterResponse](admin, &kmsg.AddRaftVoterRequest{VoterID: id, TimeoutMillis: fiveMinutes}))
					if response.ErrorCode == kerr.DuplicateVoter.Code {
						return nil
					}
					return kerr.ErrorForCode(response.ErrorCode)
				}))
			}
			if last.kerberosLogIn(recorded) != nil {
				t.Error("the new voters accepted a replay")
			}
			if history == "standalone" && last.kerberosLogIn(kit.NewLogin(t, "bob@"+kit.Realm).Messages(t)) == nil {
				t.Error("another user's login failed")
			}
		})
	}
}
