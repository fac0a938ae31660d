package securitytest

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/admin/drill/devcluster"
	"ringlog/extension"
	"ringlog/internal/adminwire"
	"ringlog/internal/auth/clientauth"
	wire "ringlog/internal/nativewire"
	"ringlog/meta"
	"ringlog/server"
	"ringlog/test/kit/ringlogtest"
)

func (f *fixture) deleteUser(user string) {
	check(must(kadm.NewClient(f.admin).AlterUserSCRAMs(f.ctx, []kadm.DeleteSCRAM{{User: user, Mechanism: kadm.ScramSha256}}, nil)).Error())
}

func expectClosed(t *testing.T, conns map[string]net.Conn) {
	t.Helper()
	deadline := time.Now().Add(devcluster.Timeout)
	for label, conn := range conns {
		check(conn.SetReadDeadline(deadline))
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: the connection is still open", label)
		}
		_ = conn.Close()
	}
}

// getAsAlice returns the connection once the response has begun.
func (f *fixture) getAsAlice(address net.Addr, path string) net.Conn {
	conn := must(tls.Dial("tcp", address.String(), f.tls()))
	request := must(http.NewRequest(http.MethodGet, "https://"+address.String()+path, nil))
	request.SetBasicAuth("alice", password)
	check(request.Write(conn))
	if response := must(http.ReadResponse(bufio.NewReader(conn), request)); response.StatusCode != http.StatusOK {
		f.Fatalf("%s: %s", path, response.Status)
	}
	return conn
}

// connectEverywhere logs in as alice on every kind of connection, and returns them by the setting that opens their port.
func (f *fixture) connectEverywhere() map[string]net.Conn {
	fetching := must(f.dial(f.sasl, f.as("alice")))
	must(fetching.Write(kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxWaitMillis: fiveMinutes, MinBytes: 1 << 20, MaxBytes: 1 << 20,
		Topics: []kmsg.FetchRequestTopic{{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 20}}}}}, 1)))
	subscribed := must(f.as("alice").Native(new(net.Dialer).DialContext)(f.ctx, "tcp", f.server.NativeAddr()))
	subscription := &wire.Subscribe{Credit: 1 << 30, Positions: []wire.Position{{Partition: wire.Partition{Topic: f.topicID}}}}
	must(subscribed.Write(append(nativeHello(""), nativeFrame(wire.KindSubscribe, subscription)...)))
	token := must(kadm.NewClient(f.client(f.sasl, f.as("alice"))).CreateDelegationToken(f.ctx, kadm.CreateDelegationToken{}))
	conns := map[string]net.Conn{
		"kafka-addr": must(f.dial(f.sasl, f.as("alice"))), "kafka-addr, long fetch": fetching, "native-addr": subscribed,
		"kafka-addr, delegation token": must(f.dial(f.sasl, withToken(f.as("alice"), token))),
		"http-addr":                    f.getAsAlice(f.server.FrontendAddr("HTTP"), "/v1/topics"),
		"http-addr, tail":              f.getAsAlice(f.server.FrontendAddr("HTTP"), "/v1/topics/"+name+"/partitions/0/tail"),
		"custom frontend":              f.getAsAlice(f.server.FrontendAddr(plugged.Name), "/?op=produce&count=1&topic="+name),
	}
	// The admin port checks each request, and the peer port has a test of its own below.
	elsewhere := []string{"admin-addr", "peer-addr"}
	for _, setting := range server.Settings() {
		opensPort := strings.HasSuffix(setting.Name, "-addr") && !strings.Contains(setting.Name, "advertised")
		if opensPort && conns[setting.Name] == nil && !slices.Contains(elsewhere, setting.Name) {
			f.Errorf("no connection to the port of %s", setting.Name)
		}
	}
	return conns
}

// expectOpen first waits until a login that was ended later has been closed.
func (f *fixture) expectOpen(t *testing.T, conns map[string]net.Conn) {
	f.addUser("bob")
	later := must(f.dial(f.sasl, f.as("bob")))
	f.deleteUser("bob")
	expectClosed(t, map[string]net.Conn{"deleted user": later})
	for label, conn := range conns {
		check(conn.SetReadDeadline(time.Now().Add(20 * time.Millisecond)))
		if _, err := io.Copy(io.Discard, conn); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: the connection was closed: %v", label, err)
		}
		_ = conn.Close()
	}
}

// setPasswordByCommand runs `ringlog user create`.
func (f *fixture) setPasswordByCommand(t *testing.T, as, user, newPassword string, flags ...string) {
	command := exec.CommandContext(f.ctx, ringlogtest.Binary(t), append([]string{"user", "create", user, "--password-stdin", "-b", f.sasl, "-X", "security.protocol=SASL_SSL",
		"-X", "ssl.ca.location=" + f.path("ca"), "-X", "sasl.mechanism=SCRAM-SHA-256", "-X", "user=" + as, "-X", "pass=" + password}, flags...)...)
	command.Stdin = strings.NewReader(newPassword)
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("user create: %v\n%s", err, output)
	}
}

func TestEveryChangeOfAUserOnEveryFrontend(t *testing.T) {
	t.Parallel()
	type userChange func(*testing.T, *fixture)
	byCommand := func(as, newPassword string, flags ...string) userChange {
		return func(t *testing.T, f *fixture) { f.setPasswordByCommand(t, as, "alice", newPassword, flags...) }
	}
	inConsole := func(page, form string) userChange {
		return func(t *testing.T, f *fixture) {
			address := "https://admin:" + password + "@" + f.server.AdminAddr().String() + "/v1/console/" + page
			response := must(f.scraper.Post(address, "application/x-www-form-urlencoded", strings.NewReader("user=alice&"+form)))
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				t.Fatalf("%s: %s %s", page, response.Status, must(io.ReadAll(response.Body)))
			}
		}
	}
	byKafka := func(newPassword string) userChange {
		return func(_ *testing.T, f *fixture) {
			user := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: newPassword}
			check(must(kadm.NewClient(f.admin).AlterUserSCRAMs(f.ctx, nil, []kadm.UpsertSCRAM{user})).Error())
		}
	}
	for label, c := range map[string]struct {
		change                   userChange
		connections, consoleEnds bool // whether they end
		next                     string
	}{
		"command":                      {byCommand("admin", "new"), true, true, "new"},
		"command, own password":        {byCommand("alice", "new"), true, true, "new"},
		"command, other mechanism":     {byCommand("admin", "new", "--mechanism=SCRAM-SHA-512"), true, true, "new"},
		"command, same password":       {byCommand("admin", password), false, false, password},
		"command, mechanism added":     {byCommand("admin", password, "--mechanism=SCRAM-SHA-512"), false, false, password},
		"command, planned rotation":    {byCommand("admin", "new", "--planned-rotation"), false, true, "new"},
		"console":                      {inConsole("set-user", "existing=true&password=new"), true, true, "new"},
		"console, as a new user":       {inConsole("set-user", "password=new&mechanism=SCRAM-SHA-512"), true, true, "new"},
		"console, same password":       {inConsole("set-user", "existing=true&password="+password), false, false, password},
		"console, planned rotation":    {inConsole("set-user", "existing=true&password=new&planned_rotation=true"), false, true, "new"},
		"console, deletion":            {inConsole("delete-user", "confirm=alice"), true, true, ""},
		"Kafka":                        {byKafka("new"), false, true, "new"},
		"Kafka, same password":         {byKafka(password), false, true, password},
		"Kafka, deleted and recreated": {func(_ *testing.T, f *fixture) { f.deleteUser("alice"); f.addUser("alice") }, true, true, password},
	} {
		t.Run(label, func(t *testing.T) {
			t.Parallel()
			f := startWith(t, []extension.Frontend{plugged}, "http-addr=127.0.0.1:0", enableTokens)
			f.grant(rights{topic: meta.OpAll, meta.ACLCluster: meta.OpAll})
			conns, other := f.connectEverywhere(), must(f.dial(f.sasl, f.as("admin")))
			browser, base := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()
			browser.Jar = must(cookiejar.New(nil))
			check(must(browser.PostForm(base+"/ui/login", url.Values{"user": {"alice"}, "password": {password}})).Body.Close())

			c.change(t, f)
			if status, _ := f.console(browser, "", http.MethodGet, base+"/v1/console/topics", ""); (status != http.StatusOK) != c.consoleEnds {
				t.Errorf("the console session gets status %d", status)
			}
			if c.connections {
				expectClosed(t, conns)
			} else {
				f.expectOpen(t, conns)
			}
			responseText(other, new(kmsg.MetadataRequest))
			if c.next != "" {
				login := clientauth.Config{TLS: f.tls(), SASL: scram.Auth{User: "alice", Pass: c.next}.AsSha256Mechanism()}
				responseText(must(f.dial(f.sasl, login)), new(kmsg.MetadataRequest))
			}
		})
	}
}

func TestEndedLoginsAreDisconnectedOnEveryBroker(t *testing.T) {
	t.Parallel()
	c := startSecureCluster(t)
	c.addUser("bob")
	conns := map[string]net.Conn{}
	for _, node := range c.Nodes {
		conns["deleted, on "+node.Kafka] = must(c.dial(node.Kafka, c.asAlice))
		check(devcluster.Await(c.ctx, "bob's login", func(context.Context) (err error) {
			conns["new password, on "+node.Kafka], err = c.dial(node.Kafka, clientauth.Config{TLS: c.asAdmin.TLS, SASL: scramUser("bob")})
			return err
		}))
	}
	c.deleteUser("alice")
	command := exec.CommandContext(c.ctx, ringlogtest.Binary(t), "user", "create", "bob", "--password-stdin", "-b", c.Nodes[1].Kafka, "--command-config", c.ClientConfig)
	command.Stdin = strings.NewReader("new")
	if output, err := command.CombinedOutput(); err != nil || !strings.Contains(string(output), "are being closed") || strings.Contains(string(output), "Warning") {
		t.Fatalf("user create: %v\n%s", err, output)
	}
	expectClosed(t, conns)
}

func TestEndedLoginsAreDisconnectedFromADedicatedController(t *testing.T) {
	t.Parallel()
	f := startRoles(t, "bitnami")
	f.admin = f.client(f.sasl, f.byPassword("admin"))
	conns := map[string]net.Conn{}
	for _, user := range []string{"bob", "carol"} {
		f.addUser(user)
		conns[user] = must(f.dial(f.peer, f.byPassword(user)))
	}
	f.deleteUser("bob")
	request := kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: "carol", Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: []byte("new")},
	}}
	for body, want := range map[string]error{"not JSON": kerr.InvalidRequest, "{}": nil} {
		request.UnknownTags.Set(adminwire.PasswordTag, []byte(body))
		if got := kerr.ErrorForCode(must(request.RequestWith(f.ctx, f.admin)).Results[0].ErrorCode); !errors.Is(got, want) {
			t.Errorf("a password change with %q: %v", body, got)
		}
	}
	expectClosed(t, conns)
}

// Tokens are revoked for one user only, and a deletion is no change of a password.
func TestPasswordChangeSetsTheCredentialsOfOneUser(t *testing.T) {
	t.Parallel()
	f := start(t)
	upsertion := func(user string) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
		return kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: user, Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: []byte("new")}
	}
	for label, request := range map[string]*kmsg.AlterUserSCRAMCredentialsRequest{
		"two users":  {Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{upsertion("alice"), upsertion("bob")}},
		"a deletion": {Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "alice", Mechanism: 1}}},
	} {
		request.UnknownTags.Set(adminwire.PasswordTag, []byte("{}"))
		if err := kerr.ErrorForCode(must(request.RequestWith(f.ctx, f.admin)).Results[0].ErrorCode); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("%s: %v", label, err)
		}
	}
	responseText(must(f.dial(f.sasl, f.as("alice"))), new(kmsg.MetadataRequest))
}
