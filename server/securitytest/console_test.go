package securitytest

import (
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/admin/console"
	"ringlog/frontend/security"
	"ringlog/meta"
	"ringlog/test/kit/ringlogtest"
)

// consoleRole is ordered: each may do what the earlier ones may.
type consoleRole int

const (
	anonymousRole consoleRole = iota
	noACLsRole
	describeRole
	readRole
	superRole
)

// consolePages has each route's parameters and the least role that may use it.
var consolePages = map[string]struct {
	parameters string
	role       consoleRole
}{
	"GET broker": {"", describeRole}, "GET mirrors": {"", describeRole}, "GET overview": {"", describeRole}, "GET latency": {"", describeRole}, "GET users": {"", describeRole}, "GET acls": {"", describeRole}, "GET quotas": {"", superRole}, "GET clients": {"", superRole},
	"GET topics": {"", noACLsRole}, "GET groups": {"", noACLsRole}, "GET transactions": {"", noACLsRole}, "GET planner": {"", noACLsRole}, "GET salvage": {"", noACLsRole},
	"GET topic": {"topic=payroll", describeRole}, "GET topic-config": {"topic=payroll", superRole}, "GET group": {"group=payroll", describeRole},
	"GET hot-keys": {"topic=payroll", readRole}, "GET records": {"topic=payroll", readRole}, "GET record": {"topic=payroll&offset=0", readRole},
	"GET schemas": {"", noACLsRole}, "GET schema": {"subject=payroll-value", readRole}, "GET records-export": {"topic=payroll", readRole},
	"GET record-data":  {"topic=payroll&offset=0", readRole},
	"GET create-topic": {"", noACLsRole}, "GET alter-topic": {"", noACLsRole}, "GET delete-topic": {"", noACLsRole}, "GET produce": {"", noACLsRole},
	"GET reset-offsets":  {"group=payroll&to=start", describeRole},
	"POST reset-offsets": {"group=payroll&offsets=payroll:0:0", readRole},
	"GET queues":         {"", noACLsRole}, "GET queue": {"group=payroll", describeRole}, "GET redrive": {"group=payroll", describeRole},
	"POST redrive":      {"group=payroll&source=payroll:0:0", readRole},
	"POST produce":      {"topic=payroll&value=salary", superRole},
	"POST alter-topic":  {"topic=payroll&config=retention.ms=9d", superRole},
	"POST create-topic": {"topic=made-PREFIX", superRole},
	"POST delete-topic": {"topic=made-PREFIX&confirm=made-PREFIX", superRole},
}

// console sends a request as a user, or anonymously for "".
func (f *fixture) console(client *http.Client, user, method, address, parameters string) (status int, text string) {
	request := must(http.NewRequest(method, address+"?"+parameters, nil))
	if user != "" {
		request.SetBasicAuth(user, password)
	}
	response := must(client.Do(request))
	defer response.Body.Close()
	return response.StatusCode, response.Header.Get("Location") + string(must(io.ReadAll(response.Body)))
}

func consoleClient(t testing.TB, config *tls.Config) *http.Client {
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	t.Cleanup(client.CloseIdleConnections)
	return client
}

// seedConsole gives the topics payroll and "hidden" a record, a group that reads both, and an open transaction.
func (f *fixture) seedConsole(client *http.Client, base string) {
	admin := kadm.NewClient(f.admin)
	must(admin.CreateTopic(f.ctx, 1, 1, nil, "hidden"))
	var offsets kadm.Offsets
	for _, topic := range []string{name, "hidden"} {
		check(f.admin.ProduceSync(f.ctx, &kgo.Record{Topic: topic, Key: []byte("salary"), Value: []byte("salary")}).FirstErr())
		offsets.AddOffset(topic, 0, 0, -1)
		writer := f.client(f.sasl, f.as("admin"), kgo.TransactionalID(topic), kgo.TransactionTimeout(10*time.Minute))
		check(writer.BeginTransaction())
		check(writer.ProduceSync(f.ctx, &kgo.Record{Topic: "hidden"}).FirstErr())
	}
	check(admin.CommitAllOffsets(f.ctx, name, offsets))
	check(admin.CommitAllOffsets(f.ctx, "hidden", offsets))
	for poll := time.Tick(20 * time.Millisecond); f.ctx.Err() == nil; <-poll {
		_, groups := f.console(client, "admin", "GET", base+"/v1/console/groups", "")
		_, record := f.console(client, "admin", "GET", base+"/v1/console/record", "topic=payroll")
		if strings.Count(groups, `"topics":["hidden","payroll"]`) == 2 && strings.Contains(record, `"group_count":2`) {
			return
		}
	}
	f.Fatal("the groups were not sampled")
}

func TestEveryConsoleRouteChecksACLs(t *testing.T) {
	t.Parallel()
	f := start(t, "ringlog.lag.interval.ms=100")
	client, base := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()
	f.seedConsole(client, base)
	f.seedIdleGroups()
	var patterns []string
	for _, route := range new(console.Console).Routes(new(security.Web)) {
		patterns = append(patterns, route.Pattern)
	}
	open := map[string]int{"GET /ui/assets/{name}": 200, "GET /ui/login": 200, "POST /ui/login": 401, "POST /ui/logout": 303, "GET /ui/": 303}
	for role, user := range []string{"", "alice", "alice", "alice", "admin"} {
		role := consoleRole(role)
		f.grant(map[consoleRole]rights{describeRole: describeRights, readRole: readRights}[role])
		for _, pattern := range patterns {
			method, path, _ := strings.Cut(pattern, " ")
			form, isCommand := strings.CutSuffix(path, "/command")
			slash := strings.LastIndexByte(form, '/')
			page, listed := consolePages[method+" "+form[slash+1:]]
			if isCommand { // it only repeats the parameters
				page.role = noACLsRole
			}
			isUI, want := strings.HasPrefix(path, "/ui/"), http.StatusOK
			switch {
			case open[pattern] != 0:
				want = open[pattern]
			case !listed:
				t.Fatalf("%s is missing from consolePages", pattern)
			case role >= page.role && (strings.HasSuffix(path, "/queue") || strings.HasSuffix(path, "/redrive")):
				want = http.StatusNotFound // permitted, but the group is no queue
			case role >= page.role && consoleRejections[method+" "+path[slash+1:]] != 0:
				want = consoleRejections[method+" "+path[slash+1:]]
			case role == anonymousRole && isUI, role >= page.role && isUI && method == "POST":
				want = http.StatusSeeOther
			case role == anonymousRole:
				want = http.StatusUnauthorized
			case role < page.role:
				want = http.StatusForbidden
			}
			status, text := f.console(client, user, method, base+strings.Replace(path, "{name}", "console.css", 1), strings.ReplaceAll(page.parameters, "PREFIX", path[1:3]))
			if status != want || listed && strings.HasPrefix(text, "/ui/login") != (role == anonymousRole && isUI) {
				t.Errorf("role %d, %s: %d, want %d: %.3000s", role, pattern, status, want, text)
			}
			text = strings.NewReplacer(" hidden>", "", `-hidden="`, "", `"hidden" name`, "").Replace(text) // attributes
			for secret, least := range map[string]consoleRole{"hidden": superRole, "salary": readRole, name: describeRole} {
				if role < least && listed && !strings.Contains(page.parameters, secret) && strings.Contains(text, secret) {
					t.Errorf("role %d, %s reveals %q: %s", role, pattern, secret, text)
				}
			}
		}
	}
	audit := string(must(os.ReadFile(f.path("audit"))))
	for _, entry := range [][3]string{{"denied", "alice", "Read Topic:payroll"}, {"accessed", "alice", "Read Topic:payroll"}, {"authorized", "alice", "Read Group:payroll"},
		{"denied", "alice", "Write Topic:payroll"}, {"authorized", "admin", "Write Topic:payroll"}, {"authorized", "admin", "Delete Topic:made-ui"}, {"accessed", "alice", "HTTP GET /ui/topics"}} {
		if !slices.ContainsFunc(strings.Split(audit, "\n"), func(line string) bool {
			return strings.Contains(line, fmt.Sprintf(`"event":%q,"principal":"User:%s"`, entry[0], entry[1])) && strings.Contains(line, `"ADMIN","detail":"`+entry[2]+`"`)
		}) {
			t.Errorf("the audit log lacks %q", entry)
		}
	}

	// An offset reset needs Read on both the group and the topic, and adding partitions more than AlterConfigs.
	for resource := range readRights {
		partial := maps.Clone(readRights)
		if partial[resource] == describeRights[resource] {
			continue
		}
		partial[resource] = describeRights[resource]
		f.grant(partial)
		if status, text := f.console(client, "alice", "POST", base+"/v1/console/reset-offsets", "group=payroll&offsets=payroll:0:1"); status != http.StatusForbidden {
			t.Errorf("a reset without Read on the %s: %d %s", resource, status, text)
		}
		if status, text := f.console(client, "alice", "POST", base+"/v1/console/redrive", "group=payroll&source=payroll:0:1"); status != http.StatusForbidden {
			t.Errorf("a re-drive without Read on the %s: %d %s", resource, status, text)
		}
	}
	f.grant(rights{meta.ACLTopic: meta.OpAlterConfigs})
	if status, text := f.console(client, "alice", "POST", base+"/v1/console/alter-topic", "topic=payroll&partitions=2&config=retention.ms=8d&accept_deletion=true"); status != http.StatusForbidden {
		t.Errorf("adding partitions without Alter: %d %s", status, text)
	}

	f.grant(readRights)
	if status, text := f.console(client, "alice", "GET", base+"/v1/console/reset-offsets", "group=payroll&topic=hidden&to=end"); status != http.StatusForbidden {
		t.Errorf("the preview of a reset without Describe on the topic: %d %s", status, text)
	}
	f.setQuota("user", "alice", security.FetchRate, 1)
	for _, want := range []int{http.StatusOK, http.StatusTooManyRequests} {
		if status, text := f.console(client, "alice", "GET", base+"/v1/console/records", "topic=payroll"); status != want {
			t.Errorf("under a fetch quota: %d, want %d: %s", status, want, text)
		}
	}
}

var (
	describeRights = rights{meta.ACLCluster: meta.OpDescribe, meta.ACLTopic: meta.OpDescribe, meta.ACLGroup: meta.OpDescribe, meta.ACLTransactionalID: meta.OpDescribe}
	readRights     = rights{meta.ACLCluster: meta.OpDescribe, meta.ACLTopic: meta.OpRead, meta.ACLGroup: meta.OpRead, meta.ACLTransactionalID: meta.OpDescribe}
)

// admin-tls-proxy marks the port as reachable from other machines, although it listens on loopback.
func TestExposedConsoleWithoutLoginHasNoRecordsOrChanges(t *testing.T) {
	t.Parallel()
	for _, allowed := range []bool{false, true} {
		broker := ringlogtest.Start(t, ringlogtest.Options{Flags: []string{"--admin-tls-proxy", fmt.Sprint("--admin-allow-anyone=", allowed)}})
		f, client := &fixture{TB: t}, consoleClient(t, nil)
		for route, page := range consolePages {
			method, path, _ := strings.Cut(route, " ")
			for _, prefix := range []string{"/ui/", "/v1/console/"} {
				status, text := f.console(client, "", method, "http://"+broker.AdminAddress+prefix+path, page.parameters)
				readsSalvage := path == "salvage-entry" || prefix+path == "/v1/console/export-salvage"
				off := !allowed && (method == "POST" || page.role == readRole || readsSalvage) && prefix+path != "/ui/record-data" && prefix+path != "/ui/records-export"
				if (status == http.StatusForbidden) != off || off && !strings.Contains(text, "admin-allow-anyone") {
					t.Errorf("allowed=%v, %s %s%s: %d %.300s", allowed, method, prefix, path, status, text)
				}
			}
		}
	}
}

func TestOtherSitesCannotStartRecordScans(t *testing.T) {
	t.Parallel()
	base, client := "http://"+ringlogtest.Start(t, ringlogtest.Options{}).AdminAddress, consoleClient(t, nil)
	get := func(path, header, value string) (status int, text string) {
		request := must(http.NewRequest(http.MethodGet, base+path, nil))
		request.Header = http.Header{"Accept": {"text/html"}, "Accept-Language": {"en"}, header: {value}}
		response := must(client.Do(request))
		defer response.Body.Close()
		return response.StatusCode, string(must(io.ReadAll(response.Body)))
	}
	const query = "?group=g&to=start&topic=t"
	for _, path := range []string{"/ui/records", "/ui/record", "/ui/hot-keys", "/ui/redrive", "/ui/reset-offsets", "/v1/console/records", "/v1/console/record-data"} {
		link := `href="` + path + strings.ReplaceAll(query, "&", "&amp;") + `">Continue`
		for header, value := range map[string]string{"Sec-Fetch-Site": "cross-site", "Referer": ""} { // over plain HTTP, a page can hide its origin
			if status, text := get(path+query, header, value); status != http.StatusForbidden || strings.Contains(text, link) != strings.HasPrefix(path, "/ui/") {
				t.Errorf("%s with %s %q: %d %.100s", path, header, value, status, text)
			}
		}
		if status, text := get(path+query, "Referer", base+path); status == http.StatusForbidden {
			t.Errorf("%s from the console: %d %.100s", path, status, text)
		}
	}
}
