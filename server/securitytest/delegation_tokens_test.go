package securitytest

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/admin/drill/devcluster"
	"ringlog/client"
	"ringlog/internal/auth/clientauth"
	"ringlog/internal/base/fsinfo"
	"ringlog/meta"
	"ringlog/server"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

const (
	tokenKey     = "key-of-all-tokens"
	enableTokens = "delegation.token.secret.key=" + tokenKey
)

func withToken(auth clientauth.Config, token kadm.DelegationToken) clientauth.Config {
	return clientauth.Config{TLS: auth.TLS, SASL: scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}.AsSha512Mechanism()}
}

// expectNoSecrets searches texts, by their source, and all files under dir.
func expectNoSecrets(t *testing.T, token kadm.DelegationToken, dir string, texts map[string]string) {
	check(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			texts[path] = string(must(os.ReadFile(path)))
		}
		return err
	}))
	for source, text := range texts {
		for _, secret := range []string{tokenKey, string(token.HMAC), base64.StdEncoding.EncodeToString(token.HMAC)[:12], hex.EncodeToString(token.HMAC)} {
			if strings.Contains(text, secret) {
				t.Errorf("%s contains %q", source, secret)
			}
		}
	}
}

func TestDelegationTokenOfCertificateUser(t *testing.T) {
	t.Parallel()
	f := start(t, enableTokens, "delegation.token.expiry.check.interval.ms=10", "ssl.client.auth=requested", "profiling=true")
	if _, err := kadm.NewClient(f.client(f.mutual, clientauth.Config{TLS: f.tls()})).CreateDelegationToken(f.ctx, kadm.CreateDelegationToken{}); !errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
		t.Errorf("without a certificate: %v", err)
	}
	alice := kadm.NewClient(f.client(f.mutual, clientauth.Config{TLS: f.tls(f.issue("alice", tomorrow, f.ca))}))
	token := must(alice.CreateDelegationToken(f.ctx, kadm.CreateDelegationToken{}))
	must(alice.CreateDelegationToken(f.ctx, kadm.CreateDelegationToken{MaxLifetime: time.Millisecond}))
	check(devcluster.Await(f.ctx, "removal of the expired token", func(ctx context.Context) error {
		if count := len(must(alice.DescribeDelegationTokens(ctx))); count != 1 {
			return fmt.Errorf("%d tokens", count)
		}
		return nil
	}))
	f.grant(rights{topic: meta.OpRead})
	texts := map[string]string{"flags": server.RedactSetting(enableTokens), "DescribeConfigs": responseText(must(f.dial(f.sasl, f.as("admin"))),
		&kmsg.DescribeConfigsRequest{Version: 4, IncludeSynonyms: true, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"}}})}
	for _, path := range []string{"/debug/pprof/cmdline", "/debug/pprof/goroutine?debug=2", "/metrics", "/v1/broker", "/v1/console/broker", "/ui/users"} {
		response := must(clientauth.Config{TLS: f.tls()}.Do(must(http.NewRequest("GET", "https://admin:"+password+"@"+f.server.AdminAddr().String()+path, nil))))
		texts[path] = string(must(io.ReadAll(response.Body)))
		if check(response.Body.Close()); response.StatusCode != http.StatusOK {
			t.Errorf("%s: %s", path, response.Status)
		}
	}
	check(f.server.Shutdown(f.ctx))
	texts["dump"] = string(must(exec.Command(ringlogtest.Binary(t), "dump", "--json", f.path("data/metadata.db")).Output()))
	expectNoSecrets(t, token, f.dir, texts)

	f.server = must(server.Start(f.ctx, f.config))
	native := must(client.Dial(f.ctx, client.Config{Brokers: []string{f.server.NativeAddr()}, TLS: f.tls(), SASL: withToken(f.as(""), token).SASL}))
	defer native.Close()
	must(native.NewConsumer(f.ctx, client.ConsumerConfig{Topics: []string{name}}))
}

func TestDelegationTokenCommands(t *testing.T) {
	t.Parallel()
	f := start(t, enableTokens)
	f.addUser("bob")
	f.addUser("eve")
	f.grant(rights{topic: meta.OpRead})
	run := func(login, arguments, want string) string {
		t.Helper()
		check(os.WriteFile(f.path("client"), []byte("ssl.truststore.location="+f.path("ca")+"\n"+login), 0o600))
		output, _ := exec.Command(ringlogtest.Binary(t), append(strings.Fields(arguments), "--brokers", f.sasl, "--command-config", f.path("client"))...).CombinedOutput()
		if !regexp.MustCompile(want).Match(output) {
			t.Fatalf("%s does not print %q:\n%s", arguments, want, output)
		}
		return string(output)
	}
	const as = "sasl.password=" + password + "\nsasl.username="
	run(as+"admin", "acl create --allow-principal bob --operation create-tokens --user-principal alice", "User:alice")
	token := run(as+"bob", "token create --owner alice --renewer carol", "tokenauth")
	login := regexp.MustCompile(`username="(.*?)" password="(.*?)"`).FindStringSubmatch(token)
	run(token, "topic list", name)
	run(token, "token list", "not with a delegation token")
	if strings.Contains(run(as+"alice", "token list --json", `"requester": ?"User:bob"`), login[2]) {
		t.Error("the list has the HMAC")
	}
	run(as+"alice", "token renew "+login[1], "expires at")
	run(as+"admin", "token renew "+login[1], "OWNER_MISMATCH")
	run(as+"eve", "token expire "+login[1], "OWNER_MISMATCH")
	run(as+"admin", "token expire "+login[1], "expired at")
	run(as+"admin", "token expire "+login[1], "no such")
}

func TestDelegationTokensInCluster(t *testing.T) {
	t.Parallel()
	c := startSecureCluster(t, enableTokens)
	alice := kadm.NewClient(c.client(c.Nodes[0].Kafka, c.asAlice))
	for _, node := range c.Nodes {
		token := must(alice.CreateDelegationToken(c.ctx, kadm.CreateDelegationToken{}))
		conn := must(c.dial(node.Kafka, withToken(c.asAlice, token)))
		if text := responseText(conn, new(kmsg.MetadataRequest)); !strings.Contains(text, name) {
			t.Errorf("the token lacks its owner's rights: %s", text)
		}
		must(alice.ExpireDelegationToken(c.ctx, token.HMAC, -time.Millisecond))
		if text := responseText(must(c.dial(node.Kafka, c.asAlice)), &kmsg.DescribeDelegationTokenRequest{Version: 3}); strings.Contains(text, token.TokenID) {
			t.Errorf("node %d lists a revoked token", node.ID)
		}
		if _, err := ringlogtest.Exchange[kmsg.Response](conn, new(kmsg.MetadataRequest)); err == nil {
			t.Errorf("node %d serves a revoked token", node.ID)
		}
		for _, node := range c.Nodes {
			expectNoSecrets(t, token, t.TempDir(), map[string]string{"the log": node.LogTail(10_000)})
		}
	}
}

// awaitLogin waits until a login has the outcome want.
func (c secureCluster) awaitLogin(node *devcluster.Node, token kadm.DelegationToken, want error) {
	check(devcluster.Await(c.ctx, "the outcome of a token login", func(context.Context) error {
		if _, err := c.dial(node.Kafka, withToken(c.asAlice, token)); !errors.Is(err, want) {
			return fmt.Errorf("got %v, want %v", err, want)
		}
		return nil
	}))
}

func TestDelegationTokenLoginWaitsForDedicatedController(t *testing.T) {
	testenv.SoakOnly(t)
	t.Parallel()
	c := startWithControllers(t, 1, enableTokens)
	admin := kadm.NewClient(c.admin)
	token := must(admin.CreateDelegationToken(c.ctx, kadm.CreateDelegationToken{}))
	for _, node := range c.Nodes {
		must(c.dial(node.Kafka, withToken(c.asAlice, token)))
	}
	c.Controllers[0].Pause()
	c.awaitLogin(c.Nodes[0], token, io.EOF)
	c.Controllers[0].Resume()
	c.awaitLogin(c.Nodes[0], token, nil)
}

func TestDelegationTokenStaysRevokedUnderRestoredQuorum(t *testing.T) {
	t.Parallel()
	if fsinfo.MediumOf(t.TempDir()) == "" {
		t.Skip(needsFileIdentity)
	}
	c := startSecureCluster(t, enableTokens)
	admin, backups := kadm.NewClient(c.admin), []string{t.TempDir(), t.TempDir()}
	other := must(admin.CreateDelegationToken(c.ctx, kadm.CreateDelegationToken{}))
	revoked := must(admin.CreateDelegationToken(c.ctx, kadm.CreateDelegationToken{}))
	c.Kill()
	for i, backup := range backups {
		check(os.CopyFS(backup, os.DirFS(c.Nodes[i].DataDir)))
	}
	check(c.Start(c.ctx))
	must(kadm.NewClient(c.client(c.Nodes[2].Kafka, c.asAdmin)).ExpireDelegationToken(c.ctx, revoked.HMAC, -time.Millisecond))
	c.awaitLogin(c.Nodes[2], revoked, kerr.SaslAuthenticationFailed)
	c.Kill()
	for i, backup := range backups {
		check(os.RemoveAll(c.Nodes[i].DataDir))
		check(os.CopyFS(c.Nodes[i].DataDir, os.DirFS(backup)))
		c.Nodes[i].Argv = append(c.Nodes[i].Argv, "--set", "broker.session.timeout.ms=2000") // shortens the wait for the third voter
		check(c.Nodes[i].Launch())
	}
	for _, node := range c.Nodes[:2] {
		c.awaitLogin(node, revoked, kerr.SaslAuthenticationFailed)
		c.awaitLogin(node, other, kerr.SaslAuthenticationFailed)
	}
	c.awaitLog(c.Nodes, "all delegation tokens revoked")
}
