package releasetest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"ringlog/admin/drill/devcluster"
)

const consoleAPI = "/v1/console/"

var web = http.Client{Timeout: devcluster.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}

// request sends the body as curl does by default. The target is an address and a path.
func (in operator) request(method, target, body string) (*http.Response, string) {
	in.t.Helper()
	request, err := http.NewRequestWithContext(in.t.Context(), method, "http://"+target, strings.NewReader(body))
	must(in.t, err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := web.Do(request)
	must(in.t, err)
	defer response.Body.Close()
	if strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		return response, ""
	}
	text, err := io.ReadAll(response.Body)
	must(in.t, err)
	return response, string(text)
}

// expect returns the body of a request that must succeed.
func (in operator) expect(method, target, body string) string {
	in.t.Helper()
	response, text := in.request(method, target, body)
	if response.StatusCode >= http.StatusMultipleChoices {
		in.t.Fatalf("%s %s: %s: %s", method, target, response.Status, text)
	}
	return text
}

// route returns one name for the status of a response, and one for each of its JSON fields.
func (in operator) route(name, method, target, body string) []string {
	response, text := in.request(method, target, body)
	names := []string{"route " + name + " " + response.Status}
	if json.Valid([]byte(text)) && strings.HasPrefix(response.Header.Get("Content-Type"), "application/json") {
		walkJSON(in.t, text, func(path, _ string) { names = append(names, "field "+name+" "+path) })
	}
	return names
}

// routeQueries name what the tests have stored.
var routeQueries = map[string]string{
	"/v1/partitions":             "?topic=orders",
	"/v1/rebalances":             "?group=billing",
	"/v1/tier-verify":            "?topic=archive&partition=0&offset=0",
	consoleAPI + "broker":        "?node=1",
	consoleAPI + "topic":         "?topic=orders",
	consoleAPI + "topic-config":  "?topic=orders",
	consoleAPI + "hot-keys":      "?topic=orders",
	consoleAPI + "group":         "?group=billing",
	consoleAPI + "queue":         "?group=mailer",
	consoleAPI + "redrive":       "?group=mailer",
	consoleAPI + "records":       "?topic=orders",
	consoleAPI + "record":        "?topic=orders&partition=0&offset=0",
	consoleAPI + "record-data":   "?topic=orders&partition=0&offset=0&part=key",
	consoleAPI + "reset-offsets": "?group=billing&topic=orders&to=1",
}

// routes reads all that the index of the admin port lists, and the console's page for each of its routes.
func (in operator) routes(needed func(path string) bool) (names []string) {
	var index struct{ Paths []string }
	must(in.t, json.Unmarshal([]byte(in.expect("GET", in.admin+"/v1/", "")), &index))
	for _, path := range append(index.Paths, "/", "/v1/", "/ui/login", "/v1/lag?group=billing&cluster=true") {
		path += routeQueries[path]
		for _, path := range slices.Compact([]string{path, strings.Replace(path, consoleAPI, "/ui/", 1)}) {
			if !needed(path) {
				continue
			}
			if found := in.route(path, "GET", in.admin+path, ""); strings.HasSuffix(found[0], " 200 OK") {
				names = append(names, found...)
			}
		}
	}
	return names
}

// consoleChanges makes each change as a script does and as the form does.
func (in operator) consoleChanges() (names []string) {
	for i, prefix := range []string{consoleAPI, "/ui/"} {
		for _, change := range [][2]string{
			{"create-topic", "topic=scratch&partitions=1&replicas=1&config=retention.ms%3D60000"},
			{"alter-topic", "topic=scratch&partitions=2&config=retention.ms%3D70000"},
			{"produce", "topic=scratch&partition=1&key=6b&value=76&encoding=hex&headers=h%3Dv"},
			{"reset-offsets", "group=billing&offsets=orders:0:2"},
			{"delete-topic", "topic=scratch&confirm=scratch"},
			{"redrive", fmt.Sprint("group=mailer&source=jobs:0:", i+1)},
		} {
			names = append(names, in.route("POST "+prefix+change[0], "POST", in.admin+prefix+change[0], change[1])...)
		}
	}
	return append(names, in.route("POST /ui/logout", "POST", in.admin+"/ui/logout", "")...)
}

// frontendRoutes calls each route of the HTTP frontend with all its parameters, and provokes the common errors.
func (in operator) frontendRoutes() (names []string) {
	const records = `{"records":[{"key":"k","value":"v","headers":{"h":"v"},"timestamp":1700000000000},` +
		`{"key_base64":"/w==","value_base64":"/w==","headers":[{"key":"h","value_base64":"/w=="}]}]}`
	for _, r := range [][3]string{
		{"GET", "/v1/openapi.yaml"},
		{"POST", "/v1/topics", `{"name":"web","partitions":1,"replication_factor":1,"configs":{"retention.ms":-1}}`},
		{"GET", "/v1/topics"},
		{"GET", "/v1/topics/web"},
		{"POST", "/v1/topics/web/records", `[{"value":"v"}]`},
		{"POST", "/v1/topics/web/partitions/0/records", records},
		{"GET", "/v1/topics/web/partitions/0/records"},
		{"GET", "/v1/topics/web/partitions/0/records?offset=1&isolation=read_uncommitted&encoding=base64&max_wait_ms=1&max_bytes=999&max_records=1"},
		{"GET", "/v1/topics/web/partitions/0/records/0?isolation=read_committed"},
		{"GET", "/v1/topics/web/partitions/0/tail?offset=earliest&isolation=read_committed&encoding=text"},
		{"POST", "/v1/groups/web/topics/web/offsets", `{"offsets":[{"partition":0,"offset":3}]}`},
		{"GET", "/v1/groups/web/topics/web/offsets"},
		{"GET", "/v1/topics/absent"},
		{"GET", "/v1/topics/web/partitions/0/records?offset=99"},
		{"POST", "/v1/topics/orders/records", `[{"key":"without a value"}]`},
		{"DELETE", "/v1/topics"},
	} {
		names = append(names, in.route("http "+r[0]+" "+r[1], r[0], in.http+r[1], r[2])...)
	}
	return names
}
