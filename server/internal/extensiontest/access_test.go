package extensiontest

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/extension"
	"ringlog/internal/auth/devcert"
)

const (
	password = "correct-horse"
	withACLs = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer|"
	withSASL = "listeners=SASL_PLAINTEXT://127.0.0.1:0|ringlog.bootstrap.user=admin:" + password + "|connection.failed.authentication.delay.ms=1|"
)

func basic(user, password string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func (f *fixture) admin() *kadm.Client {
	return kadm.NewClient(f.kafka(kgo.SASL(scram.Auth{User: "admin", Pass: password}.AsSha256Mechanism())))
}

func setQuota(ctx context.Context, admin *kadm.Client, user, key string, value float64) {
	check(must(admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}}, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value}},
	}}))[0].Err)
}

func TestEveryHTTPRouteNeedsLoginAndACLs(t *testing.T) {
	t.Parallel()
	f := start(t, withSASL+withACLs+"super.users=User:admin")
	admin, alice := f.admin(), basic("alice", password)
	setPassword := func(password string) {
		check(must(admin.AlterUserSCRAMs(f.ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})).Error())
	}
	setPassword(password)
	must(f.log.Append(f.ctx, "t", 0, extension.Record{Value: []byte("secret")}))
	grant := func(topicOp, groupOp kadm.ACLOperation) {
		must(admin.DeleteACLs(f.ctx, kadm.NewACLs().AnyResource().Allow().AllowHosts().Operations().ResourcePatternType(kadm.ACLPatternAny)))
		must(admin.CreateACLs(f.ctx, kadm.NewACLs().Topics("t", "new").Allow("User:alice").Operations(topicOp).ResourcePatternType(kadm.ACLPatternLiteral)))
		must(admin.CreateACLs(f.ctx, kadm.NewACLs().Groups("g").Allow("User:alice").Operations(groupOp).ResourcePatternType(kadm.ACLPatternLiteral)))
	}
	const none, commit = kadm.OpDescribeConfigs, `{"offsets":[{"partition":0,"offset":1}]}`
	for _, row := range []struct {
		request, body    string
		topicOp, groupOp kadm.ACLOperation
		lesser           kadm.ACLOperation
	}{
		{produce, `[{"value":1}]`, kadm.OpWrite, none, kadm.OpRead},
		{consume, "", kadm.OpRead, none, kadm.OpWrite},
		{consume + "/0", "", kadm.OpRead, none, kadm.OpWrite},
		{"GET /v1/topics/t/partitions/0/tail", "", kadm.OpRead, none, kadm.OpWrite},
		{"GET /v1/topics/t", "", kadm.OpDescribe, none, none},
		{"POST /v1/topics", `{"name":"new"}`, kadm.OpCreate, none, kadm.OpWrite},
		{"POST /v1/groups/g/topics/t/offsets", commit, kadm.OpRead, kadm.OpRead, kadm.OpDescribe},
		{"GET /v1/groups/g/topics/t/offsets", "", kadm.OpDescribe, kadm.OpDescribe, none},
	} {
		status := func(headers ...string) int {
			response := f.open(row.request, strings.NewReader(row.body), headers...)
			check(response.Body.Close())
			return response.StatusCode
		}
		grant(row.lesser, kadm.OpAll)
		got := []int{status(alice)}
		if grant(kadm.OpAll, row.lesser); row.groupOp != none {
			got[0] = min(got[0], status(alice))
		}
		grant(row.topicOp, row.groupOp)
		if got = append(got, status(), status(basic("alice", "wrong")), status(alice)/100); fmt.Sprint(got) != "[403 401 401 2]" {
			t.Errorf("%s: got %v without the ACL, without a login, with a wrong password and with all", row.request, got)
		}
	}

	grant(kadm.OpWrite, none)
	f.expect(`200 {"topics":["new","t"]}`, "GET /v1/topics", "", alice)
	// The connection is the same for these.
	if header := f.expect(failure(401, "unauthenticated"), "GET /v1/topics", ""); header.Get("WWW-Authenticate") == "" {
		t.Error("401 without a challenge")
	}
	f.expect(failure(401, "unauthenticated"), "GET /v1/topics", "", basic("admin", "wrong"))
	f.expect(failure(403, "denied"), "GET /v1/topics/missing", "", alice)
	check(must(admin.DeleteTopic(f.ctx, "new")).Err)
	f.expect(failure(404, "not_found"), "POST /v1/topics/new/records", `[{"value":1}]`, alice) // Write does not allow Create
	grant(none, none)
	f.expect(`200 {"topics":[]}`, "GET /v1/topics", "", alice)
	setPassword("changed")
	f.expect(failure(401, "unauthenticated"), "GET /v1/topics", "", alice)
	setPassword(password)

	grant(kadm.OpRead, none)
	tail := f.open("GET /v1/topics/t/partitions/0/tail", nil, alice)
	defer tail.Body.Close()
	grant(none, none)
	must(f.log.Append(f.ctx, "t", 0, extension.Record{Value: []byte("secret")}))
	if events := string(must(io.ReadAll(tail.Body))); strings.Contains(events, "secret") || !strings.Contains(events, `"denied"`) {
		t.Errorf("a tail after its ACL was revoked: %s", events)
	}
}

func TestBearerLoginAndQuotas(t *testing.T) {
	t.Parallel()
	f := start(t, withSASL+"sasl.enabled.mechanisms=SCRAM-SHA-256,OAUTHBEARER|sasl.oauthbearer.allowed.algorithms=none")
	bearer := func(user string, lifetime time.Duration) string {
		claims := fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, user, time.Now().Add(lifetime).Unix())
		return "Authorization: Bearer e30." + base64.RawURLEncoding.EncodeToString(claims) + "."
	}
	f.expect(failure(401, "unauthenticated"), "GET /v1/topics", "", bearer("alice", -time.Hour))
	f.expect(failure(401, "unauthenticated"), "GET /v1/topics", "", "Authorization: Digest x")
	admin := f.admin()
	for _, row := range []struct {
		rate                 float64
		quota, request, body string
	}{
		{0.001, "controller_mutation_rate", "POST /v1/topics", `{"name":"t"}`},
		{1, "producer_byte_rate", produce, `[{"value":` + strings.Repeat("1", 1000) + "}]"},
		{1, "consumer_byte_rate", consume, ""},
	} {
		setQuota(f.ctx, admin, row.quota, row.quota, row.rate)
		f.expect("20", row.request, row.body, bearer(row.quota, time.Hour))
		if header := f.expect(failure(429, "throttled"), row.request, strings.Replace(row.body, `"t"`, `"other"`, 1), bearer(row.quota, time.Hour)); header.Get("Retry-After") != "30" {
			t.Errorf("%s: Retry-After is %q", row.quota, header.Get("Retry-After"))
		}
	}
	if stored := readAll(f.ctx, f.log, extension.ReadRequest{Topic: "t"}); len(stored) != 1 {
		t.Errorf("%d records are stored, want 1", len(stored))
	}
}

// listTopics is a frontend that checks nothing itself.
var listTopics = extension.Framed(extension.Framing{Delimiter: "\n"}, func(s extension.Session) extension.Handler {
	return func(ctx context.Context, _ []byte, out *bufio.Writer) error {
		names, err := s.Topics(ctx)
		fmt.Fprintln(out, names, err)
		return nil
	}
})

func TestAddedFrontendInheritsSASL(t *testing.T) {
	t.Parallel()
	f := start(t, withSASL, extension.Frontend{Name: "list", Addr: "127.0.0.1:0", Protocol: listTopics})
	conn := f.dial("LIST")
	must(io.WriteString(conn, "\n"))
	if line := must(bufio.NewReader(conn).ReadString('\n')); !strings.HasPrefix(line, "[] unauthenticated") {
		t.Errorf("without a login: %q", line)
	}
	_, _ = io.WriteString(conn, strings.Repeat("x", 100_000)+"\n") // fails if the broker has hung up
	if rest, _ := io.ReadAll(conn); len(rest) > 0 {
		t.Errorf("a large frame was served before the login: %q", rest)
	}
}

func TestClientCertificateIsThePrincipal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	issue := func(name string, ca *tls.Certificate) *tls.Certificate {
		return must(devcert.Issue(filepath.Join(dir, name), name, time.Now().AddDate(0, 0, 1), ca))
	}
	ca := issue("ca", nil)
	issue("broker", ca)
	f := start(t, withACLs+"http-allowed-origins=*|listeners=SSL://127.0.0.1:0|super.users=User:CN=alice|ssl.client.auth=requested|ssl.keystore.location="+filepath.Join(dir, "broker")+
		"|ssl.truststore.location="+filepath.Join(dir, "ca"), extension.Frontend{Name: "LIST", Addr: "127.0.0.1:0", Protocol: listTopics})
	check(f.log.CreateTopic(f.ctx, "t", extension.TopicConfig{}))
	f.url = strings.Replace(f.url, "http", "https", 1)
	for user, visible := range map[string]string{"alice": "t", "bob": ""} {
		config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1", Certificates: []tls.Certificate{*issue(user, ca)}}
		config.RootCAs.AddCert(ca.Leaf)
		f.http = &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		f.expect(strings.Replace(`200 {"topics":["`+visible+`"]}`, `""`, "", 1), "GET /v1/topics", "")
		f.expect(failure(401, "unauthenticated"), "GET /v1/topics", "", basic("alice", password))
		f.expect(failure(403, "denied"), "GET /v1/topics", "", "Origin: https://other.example")
		conn := tls.Client(f.dial("LIST"), config)
		must(io.WriteString(conn, "\n"))
		if line := must(bufio.NewReader(conn).ReadString('\n')); line != "["+visible+"] <nil>\n" {
			t.Errorf("%s: %q", user, line)
		}
	}
}

func TestLargeFrameWaitsForAPipelinedLogin(t *testing.T) {
	t.Parallel()
	f := start(t, withSASL, lines(func(ctx context.Context, c *extension.Client, line string, out *bufio.Writer) {
		if given, ok := strings.CutPrefix(line, "login "); ok {
			fmt.Fprintln(out, c.Login(ctx, extension.Credentials{User: "admin", Password: given}) == nil)
		} else {
			fmt.Fprintln(out, len(line))
		}
	}))
	for _, size := range []int{70_000, 1 << 20} {
		for given, want := range map[string]string{password: fmt.Sprintf("1\ntrue\n%d\n", size), "wrong": "1\nfalse\n"} {
			conn := f.dial("HELD")
			_, _ = io.WriteString(conn, "x\nlogin "+given+"\n"+strings.Repeat("x", size)+"\n") // fails if the broker has hung up
			_ = conn.(*net.TCPConn).CloseWrite()
			got, _ := io.ReadAll(conn)
			wasReset := given != password && strings.HasPrefix(want, string(got)) // that can discard responses
			if string(got) != want && !wasReset {
				t.Errorf("%d bytes after the password %q: got %q, want %q", size, given, got, want)
			}
		}
	}
}
