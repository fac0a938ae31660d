package securitytest

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ringlog/meta"
)

// The forms of these changes show nothing from the cluster to a user who may not submit them.
func init() {
	add := func(route, parameters string, role consoleRole) {
		page := consolePages[route]
		page.parameters, page.role = parameters, role
		consolePages[route] = page
	}
	const (
		acl     = "principal=User:PREFIX&host=*&operation=Read&resource_type=Topic&resource_name=made"
		quota   = "user=PREFIX&key=producer_byte_rate"
		setting = "broker=all&name=log.retention.ms"
	)
	add("GET broker-config", "", superRole)
	for page, parameters := range map[string]string{
		"create-acl": acl, "delete-acl": acl, "set-quota": quota + "&value=1MB", "delete-quota": quota, "set-broker-config": setting + "&value=9d", "reset-broker-config": setting,
		"set-user": "user=PREFIX&password=unused", "delete-user": "user=PREFIX&confirm=PREFIX", "delete-group": "group=idle-PREFIX&confirm=idle-PREFIX",
	} {
		add("GET "+page, "", noACLsRole)
		add("POST "+page, parameters, superRole)
	}
}

// seedIdleGroups creates the groups that delete-group deletes.
func (f *fixture) seedIdleGroups() {
	var offsets kadm.Offsets
	offsets.AddOffset("hidden", 0, 0, -1)
	for _, id := range []string{"idle-ui", "idle-v1"} {
		check(kadm.NewClient(f.admin).CommitAllOffsets(f.ctx, id, offsets))
	}
}

func TestConsoleChangesOnlyWhatItShows(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.grant(rights{meta.ACLCluster: meta.OpAlter})
	client, base := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()
	for _, user := range []string{"alice ", "*"} { // only Kafka's API creates such names
		check(must(kadm.NewClient(f.admin).AlterUserSCRAMs(f.ctx, nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "p"}})).Error())
	}
	const own = "principal=User:alice&host=*&resource_type=Cluster&operation=Alter"
	for _, step := range []struct {
		user, page, parameters string
		status                 int
		text                   string
	}{
		{"admin", "create-acl", "principal=alice+&preset=producer&topic=t", 400, "blank"},
		{"admin", "create-acl", "principal=alice&preset=consumer&topic=t&group=team+&prefixed=true", 400, "blank"},
		{"admin", "set-user", "user=alice+&password=p", 400, "blank"},
		{"admin", "set-quota", "user=alice+&key=producer_byte_rate&value=1MB", 400, "blank"},
		{"admin", "set-quota", "user=alice&key=producer_bytes_rate&value=5MB", 400, "did you mean producer_byte_rate"},
		{"admin", "set-quota", "client-id=a,b&key=producer_byte_rate&value=5MB", 400, "not a list"},
		{"admin", "create-acl", "principal=a,b&preset=consumer&topic=t&group=g", 400, "not a list"},
		{"admin", "create-acl", "principal=bob&preset=consumer&topic=t&group=a,b&deny=true", 400, "not a list"},
		{"admin", "delete-acl/command", "principal=User:bob&host=*&operation=Read&resource_type=Group&resource_name=a,b", 200, `--group '\"a,b\"'`},
		{"admin", "delete-quota", "user=alice&key=producer_byte_rate", 404, "no such quota"},
		{"admin", "set-user", "user=alice+&password=p&existing=true", 200, ""},
		{"admin", "set-user", "user=ali%0Ace&password=p", 200, ""},
		{"admin", "set-user", "user=shopp&password=p", 200, `{"data":{"created":true,`},
		{"admin", "set-user", "user=shopp&password=q", 200, `{"data":{"command":`},
		{"admin", "set-user", "user=*&password=p", 400, "not a wildcard"},
		{"admin", "delete-user", "user=alice+&confirm=alice", 400, "to confirm"},
		{"admin", "delete-group", "group=g", 400, "to confirm"},
		{"admin", "delete-acl", own + "&operation=All", 400, "one operation"},
		{"admin", "delete-acl/command", own, 200, "ringlog acl delete"},
		{"admin", "delete-acl/command", own + "&operation=All", 200, "invalid"},
		{"admin", "create-acl/command", own + "&resource_name=orders", 200, "invalid"},
		{"admin", "create-acl/command", own + "&deny=yes", 400, "true or false"},
		{"admin", "redrive/command", "group=g&source=t:0:1:id,t:0:2", 200, `'\"t:0:1:id,t:0:2\"'`},
		{"alice", "delete-acl", own, 409, "lock you out"},
		{"alice", "create-acl", own + "&deny=true", 409, "lock you out"},
		{"alice", "delete-user", "user=alice&confirm=alice", 409, "lock you out"},
		{"alice", "delete-acl", own + "&accept_lockout=true", 200, ""},
	} {
		if status, text := f.console(client, step.user, "POST", base+"/v1/console/"+step.page, step.parameters); status != step.status || !strings.Contains(text, step.text) {
			t.Errorf("%v: %d %s", step, status, text)
		}
	}
	for user, last := range map[string]bool{"admin": true, "shopp": false} {
		if _, text := f.console(client, "admin", "GET", base+"/ui/delete-user", "user="+user); strings.Contains(text, "only user that can change") != last {
			t.Errorf("the form that deletes %s: %s", user, text)
		}
	}
	_, users := f.console(client, "admin", "GET", base+"/ui/users", "")
	if ungrantable := strings.Count(users, ">Delete user<") - strings.Count(users, ">Grant<"); ungrantable != 3 {
		t.Errorf("%d users lack a Grant link, want 3", ungrantable)
	}
	for page, parameters := range map[string]string{"set-user": "existing=true&user=a+", "delete-user": "user=a+&confirm=a+&accept_lockout=true",
		"delete-acl": "principal=a+&accept_lockout=true", "delete-quota": "existing=true&user=a+", "delete-group": "group=a+&confirm=a+"} {
		_, text := f.console(client, "admin", "GET", base+"/ui/"+page, parameters)
		if !strings.Contains(text, "<b>&#34;a &#34;</b>") || strings.Contains(text, "confirm=") || strings.Contains(text, "accept_lockout") {
			t.Errorf("%s hides the blank, or takes a confirmation from its address: %s", page, text)
		}
	}
}

func TestConsoleSaysWhetherTheUserIsNew(t *testing.T) {
	t.Parallel()
	f := start(t)
	client, base := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()
	for _, want := range []string{"A new user was created", "for the existing user"} {
		status, location := f.console(client, "admin", "POST", base+"/ui/set-user", "user=shopp&password=p")
		path, parameters, _ := strings.Cut(location, "?")
		if status != 303 {
			t.Fatalf("%d %s", status, location)
		}
		if _, page := f.console(client, "admin", "GET", base+path, parameters); !strings.Contains(page, want) {
			t.Errorf("%s lacks %q", location, want)
		}
	}
}

// A token selects only the node that remembers the form. The change runs with the rights of the user who sends it.
func TestFormTokenGivesNoRightsAndNoResultOfAnotherUser(t *testing.T) {
	t.Parallel()
	f := start(t)
	f.addUser("bob")
	client, address := consoleClient(t, f.tls()), "https://"+f.server.AdminAddr().String()+"/ui/delete-user"
	_, form := f.console(client, "admin", "GET", address, "user=bob")
	token := regexp.MustCompile(`name="submission" value="(\d+)-(\d+)"`).FindStringSubmatch(form)
	if token == nil {
		t.Fatalf("the form has no token: %s", form)
	}
	node, serial := token[1], token[2]
	expect := func(user, node string, want int) {
		t.Helper()
		if status, text := f.console(client, user, "POST", address, "user=bob&confirm=bob&submission="+node+"-"+serial); status != want {
			t.Fatalf("%s with a token of node %s: got %d, want %d: %s", user, node, status, want, text)
		}
	}
	expect("alice", node, http.StatusForbidden)
	expect("admin", "99", http.StatusConflict)
	expect("admin", "-1", http.StatusConflict)
	expect("admin", node, http.StatusSeeOther)
	expect("admin", node, http.StatusSeeOther) // the first result again
	expect("alice", node, http.StatusForbidden)
	f.grant(rights{meta.ACLCluster: meta.OpAll})
	expect("alice", node, http.StatusNotFound)
}
