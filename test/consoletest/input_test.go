package consoletest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ringlog/test/kit/ringlogtest"
)

// send returns the status and the body of a response. A POST has its parameters in the address.
func send(t testing.TB, method, address string, body ...string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(strings.Join(body, "")))
	must(t, err)
	request.Header.Set("Content-Type", "application/json")
	request.SetBasicAuth("admin", testPassword)
	response, err := http.DefaultTransport.RoundTrip(request)
	must(t, err)
	defer response.Body.Close()
	if strings.Contains(response.Header.Get("Content-Type"), "event-stream") {
		return response.StatusCode, ""
	}
	text, err := io.ReadAll(response.Body)
	must(t, err)
	return response.StatusCode, string(text)
}

// The routes come from the index of the admin port and from the HTTP frontend's specification.
func TestEveryRouteRejectsUnknownParameters(t *testing.T) {
	t.Parallel()
	frontend := fmt.Sprint("127.0.0.1:", ringlogtest.ClusterPorts(t))
	s := startSecured(t, "http-addr="+frontend)
	s.shell("ringlog topic create t")
	var addresses []string
	var index struct{ Paths []string }
	_, text := send(t, http.MethodGet, "http://"+s.AdminAddress+"/v1/")
	must(t, json.Unmarshal([]byte(text), &index))
	monitored := []string{"/metrics", "/livez", "/readyz", "/healthz"} // these ignore what a monitor adds
	for _, path := range append(index.Paths, "/v1/") {
		if path != "/ui/" && !slices.Contains(monitored, path) {
			addresses = append(addresses, "http://"+s.AdminAddress+path)
		}
		if page, found := strings.CutPrefix(path, "/v1/console/"); found {
			addresses = append(addresses, s.ui(page))
		}
	}
	_, text = send(t, http.MethodGet, "http://"+frontend+"/v1/openapi.yaml")
	for _, path := range regexp.MustCompile(`(?m)^  (/\S+):$`).FindAllStringSubmatch(text, -1) {
		addresses = append(addresses, "http://"+frontend+strings.NewReplacer("{topic}", "t", "{group}", "g", "{partition}", "0", "{offset}", "0").Replace(path[1]))
	}
	routes := 0
	for _, address := range addresses {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			status, text := send(t, method, address+"?no-such-name=true")
			if status == http.StatusMethodNotAllowed || status == http.StatusNotFound && (strings.Contains(address, "/ui/") && (method == http.MethodPost || strings.Contains(text, "no such page")) || strings.Contains(text, "are listed at")) {
				continue
			}
			routes++
			if status != http.StatusBadRequest || !strings.Contains(text, "no-such-name") {
				t.Errorf("%s %s: status %d, which ignores the parameter", method, address, status)
			}
			if method != http.MethodGet {
				continue
			}
			if status, text := send(t, method, address, "limit=1"); status != http.StatusBadRequest || !strings.Contains(text, "not in a body") {
				t.Errorf("GET %s: status %d, which ignores the body", address, status)
			}
		}
	}
	if routes < 200 {
		t.Errorf("found only %d routes", routes)
	}
	t.Log(routes, "routes")

	if status, text := send(t, http.MethodPost, "http://"+frontend+"/v1/topics", `{"name": "a", "name": "b"}`); status != http.StatusBadRequest || !strings.Contains(text, "repeated") {
		t.Errorf("a repeated field: status %d, %s", status, text)
	}
	for body, want := range map[string]int{
		`{"offsets": [{"partition": 0, "offset": 0, "Offset": 1}]}`:   http.StatusBadRequest,
		`{"offsets": [{"partition": 0, "offset": 0, "offſet": 1}]}`:   http.StatusBadRequest,
		`{"offsets": [], "OFFSETS": [{"partition": 0, "offset": 0}]}`: http.StatusBadRequest,
		`{"Offsets": [{"Partition": 0, "Offset": 0}]}`:                http.StatusOK,
	} {
		status, text := send(t, http.MethodPost, "http://"+frontend+"/v1/groups/g/topics/t/offsets", body)
		if status != want || strings.Contains(text, "repeated") != (want == http.StatusBadRequest) {
			t.Errorf("%s: status %d, want %d: %s", body, status, want, text)
		}
	}
	const acl = "POST /v1/console/create-acl?principal=bob&"
	for request, want := range map[string]string{
		"GET /v1/lag?cluster=1": "true or false",
		"GET /v1/lag?cluster=":  "true or false",
		acl + "resource_type=topic&resource_name=t&operation=read&deny=":                      "true or false",
		"POST /v1/console/alter-topic?topic=t&config=retention.ms=30d&accept_deletion=banana": "true or false",
		"GET /v1/console/reset-offsets?group=g&to=+1":                                         "%2B",
		"GET /v1/console/reset-offsets?group=g&to=2026-05-01T12:00+02:00":                     "%2B",
		"GET /v1/console/records?topic=t&from=2026-05-01T12:00:00+0200":                       "%2B",
		"GET /v1/console/records-export?topic=t&from=2026-05-01+12:00+02":                     "%2B",
		"POST /v1/console/set-mirror?mirror=m&topics=orders.+":                                "%2B",
		"POST /v1/console/set-mirror?mirror=m&groups=a[0-9]+|b":                               "%2B",
		"GET /v1/broker?limit=1":                                                              "no parameters",
		"GET /v1/topics?limit=1;after=t":                                                      "malformed",
		"GET /stopz?wiat=30s":                                                                 "unknown parameter",
		"GET /restartz?format=yaml":                                                           "json or text",
		"GET /v1/console/records?topic=t&committed=0":                                         "true or false",
		"GET /v1/console/records-export?topic=t&limit=1":                                      "unknown parameter",
		"POST /v1/console/produce?topic=t&tombstone=1":                                        "true or false",
		"POST /v1/console/produce?topic=t&value=a&value=b":                                    "repeated",
		"POST /v1/console/produce?topic=t&value-version=2":                                    "need value-subject",
		"POST /v1/console/create-topic?topic=d&config=retention.ms=1d&config=retention.ms=2d": "repeated",
		"POST /v1/console/create-topic?topic=a&topic=b":                                       "repeated",
		"POST /v1/console/create-topic?topic=c&submission=1-1":                                "unknown parameter",
		acl + "preset=consumer&topic=t&group=g&operation=describe":                            "no effect",
		acl + "preset=reader&resource_type=topic&resource_name=t&operation=all":               "preset must be",
		acl + "resource_type=topic&resource_name=*&topic=t&operation=read":                    "no effect",
	} {
		method, path, _ := strings.Cut(request, " ")
		if status, text := send(t, method, "http://"+s.AdminAddress+path); status != http.StatusBadRequest || !strings.Contains(text, want) {
			t.Errorf("%s: status %d, want 400 and %q: %.200s", request, status, want, text)
		}
	}
}

func TestFiltersTakeBothFormsOfAUserName(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.addUser("shop")
	api := "http://" + s.AdminAddress + "/v1/console/"
	for _, change := range []string{"create-acl?principal=shop&preset=producer&topic=t", "set-quota?user=shop&key=producer_byte_rate&value=1000000"} {
		if status, text := send(t, http.MethodPost, api+change); status != http.StatusOK {
			t.Fatalf("%s: status %d, %s", change, status, text)
		}
	}
	for _, filter := range []string{"acls?principal=", "acls?q=", "users?q=", "quotas?q="} {
		for name, want := range map[string]bool{"shop": true, "User:shop": true, "other": false, "User:other": false} {
			if status, text := send(t, http.MethodGet, api+filter+name); status != http.StatusOK || strings.Contains(text, `shop"`) != want {
				t.Errorf("%s%s: status %d, %s", filter, name, status, text)
			}
		}
	}
}

func TestResetReportsWhatItStoresAndToleratesBlanksInItsForm(t *testing.T) {
	t.Parallel()
	s := startStandalone(t)
	s.shell("ringlog topic create b --partitions 1; seq 9 | ringlog produce b; ringlog group reset g --topic b --to 4 --execute")
	b := startBrowser(t)
	b.open(s.ui("topics")) // a preview must start on the console itself
	for entered, want := range map[string]string{" 1": "b:0:1", " +1 ": "b:0:5"} {
		b.visit(s.ui("reset-offsets?group=g"), "Preview")
		b.fill("to", entered)
		b.click("Preview")
		b.await(`document.querySelector("[name=offsets]")?.value === "` + want + `"`)
	}
	b.tolerated = "status of 400"
	b.visit(s.ui("reset-offsets?group=g&to=+1"), "%2B")

	_, text := send(t, http.MethodPost, "http://"+s.AdminAddress+"/v1/console/reset-offsets?group=g&offsets=b:0:999")
	for _, want := range []string{`"offsets":"b:0:9"`, `"to":9,`, `"asked":999`} {
		if !strings.Contains(text, want) || strings.Contains(text, "b,0,999") {
			t.Errorf("want %s and a command with the stored offset: %s", want, text)
		}
	}
}

// addField is what an extension of the browser, or a page of another release, could do.
func (b *browser) addField(name, value string) {
	b.value("document.querySelector('main form[method=post]').append(Object.assign(document.createElement('input'), " + quoted(object{"type": "hidden", "name": name, "value": value}) + "))")
}

func TestFormsRejectWhatTheyDoNotUnderstand(t *testing.T) {
	t.Parallel()
	s := formSite{b: startBrowser(t), single: startSecured(t)}
	b := s.b
	b.logIn(s.ui(""), "admin")
	b.tolerated = "status of 400"
	b.open(s.ui("create-acl?principal=bob&resource_name=salaries&operation=Read"))
	b.addField("permission", "deny")
	b.click("Create ACLs")
	b.expect(`Unknown parameter "permission"`)
	b.open(s.ui("create-acl?principal=bob&permission=deny"))
	b.expect(`Unknown parameter "permission"`)

	b.open(s.ui("create-acl?principal=bob&resource_type=Group&resource_name=payroll*&operation=Read&deny=true"))
	b.click("Create ACLs")
	b.expect("is not a wildcard")
	s.expectOutput("ringlog acl list --json", "[]\n")

	b.open(s.ui("set-user?user=User:dave&utm_source=wiki"))
	b.fill("password", testPassword, "repeat", testPassword)
	b.click("Create user")
	b.expect(`write "dave"`)
}

// A load balancer sends the repeats of a form to other brokers. Here the browser is given the same token by each.
func TestFormRunsOnceOnAnyBroker(t *testing.T) {
	t.Parallel()
	s, b := startSite(t), startBrowser(t)
	s.create("payments", 1, nil)
	s.produce(&kgo.Record{Topic: "payments"})
	form := func(node int) string {
		return "http://" + s.Nodes[node].Admin + "/ui/produce"
	}
	b.open(form(2))
	token := b.value("document.querySelector('main [name=submission]').value")
	submit := func(node int) {
		b.open(form(node))
		b.fill("topic", "payments", "value", "refund", "submission", token)
		b.click("Produce")
	}
	submit(0)
	b.expect("The record was produced")
	for _, node := range []int{1, 2, 0} {
		submit(node)
		b.expect("The form was sent again")
	}

	must(t, s.Nodes[2].Stop())
	b.tolerated = "status of 409"
	submit(1)
	b.expect("cannot tell whether it was sent before")
	s.await("the end offset", func() error {
		ends, err := s.admin.ListEndOffsets(t.Context(), "payments")
		if end, _ := ends.Lookup("payments", 0); err == nil && end.Offset != 2 {
			err = fmt.Errorf("the topic ends at %d, not 2", end.Offset)
		}
		return err
	})
	b.click("Produce") // with the token of the broker that showed the error
	b.expect("The record was produced")
}
