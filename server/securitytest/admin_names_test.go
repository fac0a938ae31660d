package securitytest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/admin/drill/devcluster"
	"ringlog/internal/auth/clientauth"
	"ringlog/internal/base/porttest"
	"ringlog/test/kit/ringlogtest"
)

func TestAdminPortNamesNothingWithoutALogin(t *testing.T) {
	t.Parallel()
	f := start(t, "authorizer.class.name=", "super.users=", "listener.security.protocol.map=PEER:SSL", "profiling=true", "ringlog.lag.interval.ms=100")
	check(must(kadm.NewClient(f.admin).CommitOffsets(f.ctx, name, kadm.Offsets{name: {0: {Topic: name, LeaderEpoch: -1}}})).Error())
	base, client := "http://"+f.server.AdminAddr().String(), consoleClient(t, nil)
	get := func(user, path string) (int, string) { return f.console(client, user, http.MethodGet, base+path, "") }
	check(devcluster.Await(f.ctx, "the series of topics and groups", func(context.Context) error {
		if _, text := get("alice", "/metrics"); !strings.Contains(text, `{group="`+name) || !strings.Contains(text, `{topic="`+name) {
			return errors.New("not in /metrics")
		}
		return nil
	}))
	for _, path := range []string{"/v1/topics", "/v1/groups", "/v1/lag", "/debug/pprof/"} {
		if status, _ := get("", path); status != http.StatusUnauthorized {
			t.Errorf("%s without a login: %d", path, status)
		}
		if status, text := get("alice", path); status != http.StatusOK {
			t.Errorf("%s with a login: %d %s", path, status, text)
		}
	}

	run := func(arguments ...string) string {
		login := []string{"--brokers", f.sasl, "-X", "tls.ca=" + f.path("ca"), "-X", "user=alice", "-X", "pass=" + password}
		output, _ := exec.Command(ringlogtest.Binary(t), append(arguments, login...)...).CombinedOutput()
		return string(output)
	}
	if output := run("cluster", "status"); !strings.Contains(output, "names no topics or groups") {
		t.Errorf("cluster status: %s", output)
	}
	if output := run("group", "describe", name, "--json", "--admin", base); !strings.Contains(output, `"seen_at"`) {
		t.Errorf("group describe lacks the admin port's details: %s", output)
	}
	foreign := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Errorf("another server has received the login at %s", r.URL)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer foreign.Close()
	run("lag", "--interval", "10ms", "--admin", foreign.URL)
	run("perf", "produce", "--count", "1", "--metrics", foreign.URL+"/metrics")

	var index struct{ Paths []string }
	_, text := get("", "/")
	check(json.Unmarshal([]byte(text), &index))
	public := map[string]string{"/metrics": "ringlog_healthy 1", "/v1/broker": "serving", "/livez": "serving", "/readyz": "serving", "/healthz": "serving", "/restartz": "with one replica", "/insyncz": "in sync", "/stopz": "no node to wait for"}
	for _, user := range []string{"", "unknown"} {
		for _, path := range index.Paths {
			status, text := get(user, path)
			want, isPublic := public[path]
			if (status == http.StatusOK) != isPublic || !strings.Contains(text, want) || strings.Contains(text, name) {
				t.Errorf("%s as %q: %d %.300s", path, user, status, text)
			}
		}
	}
}

func TestAllowEveryoneNamesNothingWithoutALogin(t *testing.T) {
	t.Parallel()
	f := start(t, "allow.everyone.if.no.acl.found=true", "listener.security.protocol.map=PEER:SSL")
	base, client := "http://"+f.server.AdminAddr().String(), consoleClient(t, nil)
	expect := func(user, path string, wantStatus int, wantName bool) {
		t.Helper()
		status, text := f.console(client, user, http.MethodGet, base+path, "")
		if status != wantStatus || strings.Contains(text, name) != wantName {
			t.Errorf("%s as %q: %d %.300s", path, user, status, text)
		}
	}
	expect("", "/v1/topics", http.StatusUnauthorized, false)
	expect("", "/metrics", http.StatusOK, false)
	expect("alice", "/v1/topics", http.StatusOK, true)

	grant := kadm.NewACLs().Allow("User:ANONYMOUS").AllowHosts().Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe)
	check(must(kadm.NewClient(f.admin).CreateACLs(f.ctx, grant))[0].Err)
	expect("", "/v1/topics", http.StatusOK, true)
}

func TestPerfLogsInForMetrics(t *testing.T) {
	t.Parallel()
	f := start(t)
	output, err := exec.Command(ringlogtest.Binary(t), "perf", "produce", "--count", "10", "--topic", name, "--metrics", "https://"+f.server.AdminAddr().String()+"/metrics",
		"--brokers", f.sasl, "-X", "tls.ca="+f.path("ca"), "-X", "user=admin", "-X", "pass="+password).CombinedOutput()
	if err != nil {
		t.Errorf("%v: %s", err, output)
	}
}

func TestControllerOfSecuredBrokersNamesNoTopic(t *testing.T) {
	t.Parallel()
	ports := porttest.Take(t, 4)
	at := func(i int) string { return fmt.Sprint("127.0.0.1:", ports[i]) }
	f := &fixture{TB: t, ctx: t.Context()}
	startKept(t, "", "data-dir="+t.TempDir(), "node-id=9", "process.roles=controller", "peer-addr="+at(0), "peers=9@"+at(0), "admin-addr="+at(1))
	startKept(t, "", "data-dir="+t.TempDir(), "node-id=1", "process.roles=broker", "peer-addr="+at(2), "peers=9@"+at(0),
		"listeners=SASL_PLAINTEXT://"+at(3), "ringlog.bootstrap.user=admin:"+password)
	must(kadm.NewClient(f.client(at(3), clientauth.Config{SASL: scramUser("admin")})).CreateTopic(f.ctx, 1, 1, nil, name))
	check(devcluster.Await(f.ctx, "the topic's limit in /restartz", func(context.Context) error {
		_, text := f.console(consoleClient(t, nil), "", http.MethodGet, "http://"+at(1)+"/restartz", "")
		if strings.Contains(text, name) {
			t.Errorf("/restartz: %s", text)
		}
		if !strings.Contains(text, "with one replica") {
			return errors.New(text)
		}
		return nil
	}))
}
