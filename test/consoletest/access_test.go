package consoletest

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ringlog/internal/auth/clientauth"
	"ringlog/test/kit/ringlogtest"
	"ringlog/test/kit/testenv"
)

// accessRig is a browser on a standalone broker.
type accessRig struct {
	*browser
	s *single
}

func (a accessRig) tick(selector string) {
	a.value("document.querySelector(" + quoted(selector) + ").click()")
}

// follow clicks a link in the first row that has all the texts.
func (a accessRig) follow(label string, texts ...string) {
	a.t.Helper()
	a.value(fmt.Sprintf("window.target = [...[...document.querySelectorAll('tbody tr')].find(r => %s.every(t => r.innerText.includes(t))).querySelectorAll('a')].find(e => e.innerText === %q); target.tagName", quoted(texts), label))
	a.navigate("target.click()")
}

// check examines the page on a narrow screen.
func (a accessRig) check() {
	a.t.Helper()
	if *screenshots != "" {
		a.resize(1280, 800)
		a.sound()
		a.resize(390, 800)
		a.value("document.documentElement.dataset.theme = 'dark'")
	}
	a.sound()
}

// submit runs the form's command, undoes it, and submits the form. The output of list must change in the same way.
func (a accessRig) submit(button, inCommand, undo, list string) string {
	a.t.Helper()
	states := strings.Split(a.s.shell(fmt.Sprintf("%[1]s; echo @; { %s; } >/dev/null; %[1]s; echo @; { %[3]s; } >/dev/null 2>&1; %[1]s", list, a.command(inCommand), undo)), "@\n")
	a.check()
	a.click(button)
	a.await("!!document.querySelector('.notice.good')")
	a.check()
	got := a.s.shell(list)
	if states[0] == states[1] || states[0] != states[2] || got != states[1] {
		a.t.Errorf("%s: before, after the command and after undoing it: %q; after the form: %q", button, states, got)
	}
	return got
}

func (a accessRig) expectStatus(want int, page, form string) {
	a.t.Helper()
	a.value(fmt.Sprintf("window.code = 0; fetch(%q, {method: 'POST', body: new URLSearchParams(%q)}).then(r => window.code = r.status); 0", "/v1/console/"+page, form))
	if a.await("window.code > 0"); a.value("window.code") != fmt.Sprint(want) {
		a.t.Errorf("%s %s: status %s, want %d", page, form, a.value("window.code"), want)
	}
}

func TestAccessAdministration(t *testing.T) {
	t.Parallel()
	b := startBrowser(t)
	b.resize(390, 800)
	b.tolerated = "status of 4"
	for _, secured := range testenv.Volume([]bool{true}, []bool{false, true}) {
		audit := filepath.Join(t.TempDir(), "audit")
		a, setting := accessRig{browser: b}, "ringlog.audit.log.file="+audit
		if secured {
			a.s = startSecured(t, setting)
			a.logIn(a.s.ui(""), "admin")
		} else {
			a.s = startStandalone(t, setting)
		}
		a.testUsers()
		a.testQuotas()
		a.testSettings()
		a.testLetters()
		a.testGroupDeletion()
		entries := []string{"set SCRAM-SHA-512 credential of -eve", "delete SCRAM-SHA-512 credential of -eve", "Key:producer_byte_rate Value:2e+06", "all brokers: SET log.retention.ms=172800000", "Delete Group:billing"}
		if secured {
			a.testACLs()
			a.testPermissions()
			entries = append(entries, "create ACL {", "delete ACL {")
		} else {
			a.expectStatus(409, "create-acl", "principal=alice&preset=producer&topic=t")
		}
		written, err := os.ReadFile(audit)
		must(t, err)
		for _, entry := range entries {
			for _, byKafka := range []bool{false, true} {
				if !slices.ContainsFunc(strings.Split(string(written), "\n"), func(line string) bool {
					return strings.Contains(line, entry) && strings.Contains(line, `"PLAINTEXT"`) == byKafka
				}) {
					t.Errorf("no audit entry %q (Kafka listener: %t)", entry, byKafka)
				}
			}
		}
		if strings.Contains(string(written)+a.s.Log(), testPassword) {
			t.Error("a log has the password")
		}
		a.open("about:blank")
	}
}

func (a accessRig) testUsers() {
	a.open(a.s.ui("users"))
	a.click("Create user")
	a.fill("user", "-eve", "mechanism", "SCRAM-SHA-512", "password", testPassword, "repeat", testPassword+"!")
	a.click("Create user")
	a.expect("passwords differ")
	a.fill("password", testPassword, "repeat", testPassword)
	a.command("-eve")
	if strings.Contains(a.value("location.href + document.documentElement.outerHTML"), testPassword) {
		a.t.Error("the page has the password")
	}
	a.submit("Create user", "-eve", "ringlog user delete -- -eve", "cd "+a.t.TempDir()+"; echo other > password.txt; ringlog user list")
	a.expectStatus(400, "set-user", "user=x&password=")
	a.expectStatus(400, "set-user", "user=-eve&password=p&mechanism=PLAIN")
	a.expectStatus(400, "delete-user", "user=-eve&confirm=eve")
	a.expectStatus(404, "delete-user", "user=x&confirm=x")
	a.follow("Delete user", "-eve")
	a.fill("confirm", "-eve")
	a.submit("Delete user", "-eve", "echo p | ringlog user create --password-stdin --mechanism SCRAM-SHA-512 -- -eve", "ringlog user list")
}

func (a accessRig) testQuotas() {
	const entity, list = " --default user --client-id '<app>' producer_byte_rate", "ringlog quota list --json"
	a.open(a.s.ui("set-quota"))
	a.tick("[name=default][value=user]")
	a.fill("client-id", "<app>", "value", "2MB/s")
	a.submit("Set quota", "2MB", "ringlog quota delete"+entity, list)
	a.follow("Change", "2 MB/s")
	a.fill("value", "3MB")
	a.click("Set quota")
	a.follow("Remove", "3 MB/s")
	a.submit("Remove quota", "delete", "ringlog quota set"+entity+"=3MB", list)
	a.expectStatus(400, "set-quota", "ip=10.0.0.1&key=producer_byte_rate&value=1")
	a.expectStatus(400, "set-quota", "user=x&key=producer_byte_rate&value=0")
}

func (a accessRig) testSettings() {
	const list = "ringlog config get broker 1 log.retention.ms"
	a.open(a.s.ui("broker-config?broker=all&q=log.retention"))
	a.follow("Change", "log.retention.ms\n")
	a.fill("value", "2d")
	a.submit("Change setting", "=2d", "ringlog config set broker all --unset log.retention.ms", list)
	a.expectStatus(200, "set-broker-config", "broker=1&name=log.retention.ms&value=3d")
	a.visit(a.s.ui("broker-config"), "259200000", "cluster: 172800000", "static")
	a.check()
	a.follow("Reset", "259200000")
	a.submit("Reset setting", "--unset", "ringlog config set broker 1 log.retention.ms=3d", list)
	a.expectStatus(400, "reset-broker-config", "broker=1&name=log.retention.mss")
	a.expectStatus(400, "set-broker-config", "broker=1&name=log.retention.ms&value=soon")
	a.expectStatus(404, "set-broker-config", "broker=9&name=log.retention.ms&value=1d")
}

func (a accessRig) testLetters() {
	queue := strings.Repeat("q", 300) // longer than the headers that a scan returns
	a.s.shell(`ringlog topic create jobs --partitions 1; ringlog topic create dlq.jobs --partitions 1 --config errors.deadletterqueue.group.enable=true
		ringlog config set group ` + queue + ` share.auto.offset.reset=earliest errors.deadletterqueue.topic.name=dlq.jobs; seq 4 | ringlog produce jobs`)
	worker, err := kgo.NewClient(append(slices.Clip(a.s.kafka.Opts()), kgo.ShareGroup(queue), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100*time.Millisecond))...)
	must(a.t, err)
	defer worker.Close()
	for range 4 {
		(&site{t: a.t}).finish(worker, kgo.AckReject)
	}
	a.expectStatus(409, "delete-group", "group="+queue+"&confirm="+queue)
	worker.Close()
	expectStates := func(newestFirst string) {
		a.t.Helper()
		a.visit(a.s.ui("redrive?group="+queue), "jobs 0 · 3")
		a.await("[...document.querySelectorAll('#letters td:nth-child(2)')].map(e => e.innerText).join() === " + quoted(newestFirst))
	}
	expectStates("dead,dead,dead,dead")
	a.tick("[name=source][value^='jobs:0:2:']")
	a.s.shell(fmt.Sprintf("%s; ! %[1]s", a.command("jobs:0:2")))
	expectStates("dead,re-driven,dead,dead")
	a.tick("#letters .select-all")
	a.await("document.querySelector('#letters .command code')?.textContent.includes('jobs:0:0')")
	a.check()
	a.click("Re-drive selected letters")
	a.expect("available to the queue again")
	expectStates("re-driven,re-driven,re-driven,re-driven")
	a.visit(a.s.ui("queues"), "Delete")
	a.check()
	a.follow("Delete", "qqq")
	a.fill("confirm", queue)
	a.click("Delete queue")
	a.expect("was deleted", "No queues")
}

func (a accessRig) testGroupDeletion() {
	const create = "ringlog group reset billing --topic jobs --to start --execute"
	a.s.shell(create)
	a.expectStatus(400, "delete-group", "group=billing")
	a.visit(a.s.ui("group?group=billing"), "Delete")
	a.click("Delete")
	a.fill("confirm", "billing")
	a.submit("Delete group", "billing", create, "ringlog group list")
	a.expectStatus(404, "delete-group", "group=billing&confirm=billing")
}

func (a accessRig) testACLs() {
	const list = "ringlog acl list"
	for _, preset := range [][3]string{{"producer", "transactional_id", "5"}, {"consumer", "group", "3"}} {
		a.open(a.s.ui("create-acl?preset=" + preset[0]))
		a.fill("principal", preset[0], "topic", "orders", preset[1], markup, "prefixed", "true")
		if got := a.submit("Create ACLs", "prefixed", "ringlog acl delete --allow-principal "+preset[0], list); fmt.Sprint(strings.Count(got, preset[0])) != preset[2] {
			a.t.Errorf("%s: %s", preset[0], got)
		}
	}
	const binding = `ringlog acl create --allow-principal bob --operation read --group '"a,b"'`
	_, err := a.s.admin.CreateACLs(a.t.Context(), kadm.NewACLs().Deny("User:bob").DenyHosts("*").Groups("a,b").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))
	must(a.t, err)
	a.s.shell(binding + " --operation write --topic a --host '*,10.0.0.1'; " + binding + " --resource-pattern-type prefixed")
	before := a.s.shell(list)
	a.open(a.s.ui("acls?q=bob"))
	a.follow("Delete", "a,b", "allow", "Read", "*")
	if after := a.submit("Delete ACL", "bob", binding, list); strings.Count(before, "\n")-strings.Count(after, "\n") != 1 {
		a.t.Errorf("before:\n%safter:\n%s", before, after)
	}
	a.expectStatus(404, "delete-acl", "principal=User:bob")
	a.expectStatus(400, "create-acl", "principal=bob&preset=consumer&topic=t")
	a.expectStatus(400, "create-acl", "principal=bob&preset=producer&topic=t&deny=yes")
}

func (a accessRig) testPermissions() {
	a.s.shell("echo old | ringlog user create ops --password-stdin; ringlog quota set --user x producer_byte_rate=1MB")
	a.open(a.s.ui("users"))
	a.follow("Change password", "ops")
	a.fill("mechanism", "SCRAM-SHA-512", "password", testPassword, "repeat", testPassword)
	a.click("Change password")
	if response, err := http.PostForm(a.s.ui("login"), url.Values{"user": {"ops"}, "password": {"old"}}); err != nil || response.Body.Close() != nil || response.StatusCode != 401 {
		a.t.Errorf("a login with the old password: %v, %v", response, err)
	}
	a.follow("Grant", "ops")
	a.fill("resource_type", "Cluster")
	for _, operation := range []string{"Alter", "Describe", "DescribeConfigs"} {
		a.tick("[value=" + operation + "]")
	}
	a.submit("Create ACLs", "DescribeConfigs", "ringlog acl delete --allow-principal ops", "ringlog acl list")

	a.logIn(a.s.ui(""), "ops")
	const quota, setting = "user=x&key=producer_byte_rate", "broker=1&name=log.retention.ms"
	for page, parameters := range map[string]string{"set-quota": quota + "&value=1", "delete-quota": quota, "set-broker-config": setting + "&value=1d",
		"reset-broker-config": setting, "delete-group": "group=g&confirm=g"} {
		a.expectStatus(403, page, parameters)
	}
	a.expectStatus(409, "delete-user", "user=ops&confirm=ops")
	a.expectStatus(409, "create-acl", "principal=*&deny=true&resource_type=Cluster&operation=All")
	a.open(a.s.ui("acls?q=ops"))
	a.follow("Delete", "Alter")
	a.click("Delete ACL")
	a.expect("lock you out")
	a.check()
	a.tick("[name=accept_lockout]")
	a.click("Delete ACL")
	for page, parameters := range map[string]string{"create-acl": "", "delete-acl": "", "set-user": "user=admin&password=p", "delete-user": "user=admin&confirm=admin"} {
		a.expectStatus(403, page, parameters)
	}
	for _, page := range []string{"users", "acls", "quotas", "broker-config"} {
		a.open(a.s.ui(page))
		a.await("!!document.querySelector('td') && ![...document.querySelectorAll('main a')].some(e => /(create|delete|set)-/.test(e.pathname))")
	}
	a.s.shell("ringlog acl delete --allow-principal ops --operation describe-configs")
	a.visit(a.s.ui("broker-config"), "Not permitted")
}

func TestAccessChangesReachOtherBrokers(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.create("orders", 1, nil)
	for node := range s.Nodes {
		const id = "billing\xff"
		s.commit(id, "orders", 0)
		_, err := s.post(node, "delete-group", url.Values{"group": {id}, "confirm": {id}})
		must(t, err)
	}
	_, err := s.post(0, "set-broker-config", url.Values{"broker": {"2"}, "name": {"log.retention.ms"}, "value": {"1d"}})
	must(t, err)
	for _, id := range []string{"1", "2"} {
		text, err := body(http.Get(s.api(2, "broker-config?q=log.retention.ms&broker="+id)))
		if must(t, err); strings.Contains(string(text), `{"value":"86400000","source":"broker"}`) != (id == "2") {
			t.Errorf("broker %s: %s", id, text)
		}
	}
	if _, err := s.post(0, "set-broker-config", url.Values{"broker": {"2"}, "name": {"cordoned.log.dirs"}, "value": {"/absent"}}); !strings.Contains(fmt.Sprint(err), "not in log.dirs") {
		t.Errorf("a directory that broker 2 lacks: %v", err)
	}
	for _, address := range []string{s.ui("set-broker-config"), s.api(0, "set-broker-config"), s.api(0, "set-broker-config/command")} {
		text, _ := body(http.PostForm(address, url.Values{"broker": {"2"}, "name": {"ssl.key.password"}, "value": {testPassword}}))
		if !strings.Contains(string(text), "ssl.key.password") || strings.Contains(string(text), testPassword) {
			t.Errorf("%s: %s", address, text)
		}
	}
}

// openChangePassword creates a user, and fills in the form that changes its password.
func (a accessRig) openChangePassword(user string) {
	a.s.shell("echo leaked | ringlog user create --password-stdin " + user)
	a.open(a.s.ui("users"))
	a.follow("Change password", user)
	a.fill("password", testPassword, "repeat", testPassword)
}

func TestChangePassword(t *testing.T) {
	t.Parallel()
	a := accessRig{startBrowser(t), startSecured(t)}
	a.tolerated = "status of 404"
	a.logIn(a.s.ui(""), "admin")

	a.openChangePassword("gone")
	a.s.shell("ringlog user delete gone")
	a.click("Change password")
	a.expect("there is no such user")
	if users := a.s.shell("ringlog user list"); strings.Contains(users, "gone") {
		t.Errorf("the deleted user exists again:\n%s", users)
	}

	for user, planned := range map[string]bool{"rotated": true, "robbed": false} {
		a.openChangePassword(user)
		login := clientauth.Config{SASL: scram.Auth{User: user, Pass: "leaked"}.AsSha256Mechanism()}
		conn, err := login.Kafka(new(net.Dialer).DialContext)(t.Context(), "tcp", a.s.Address)
		must(t, err)
		defer conn.Close()
		if planned {
			a.tick("[name=planned_rotation]")
			a.command("--planned-rotation")
		}
		a.check()
		a.click("Change password")
		a.expect("The password was set")
		if _, err := ringlogtest.Exchange[*kmsg.MetadataResponse](conn, kmsg.NewPtrMetadataRequest()); (err == nil) != planned {
			t.Errorf("%s: a request with the old login: %v", user, err)
		}
	}
}
