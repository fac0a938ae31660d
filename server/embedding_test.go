package server

import (
	"net/http"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"

	_ "ringlog/client" // so that the test runs again when its imports change
)

func TestEmbeddingLinksNoTestOrBenchmarkCode(t *testing.T) {
	list := exec.Command("go", "list", "-deps", "-f", `{{range .Imports}}{{$.ImportPath}} {{.}}{{"\n"}}{{end}}`, "ringlog/server", "ringlog/extension", "ringlog/client")
	output, err := list.Output()
	if err != nil || !strings.Contains(string(output), "ringlog/server ringlog/broker\n") {
		t.Fatalf("go list: %v\n%s", err, output)
	}
	banned := []string{"testing", "net/http/pprof", "net/http/httptest", "expvar", "golang.org/x/net/trace",
		"ringlog/perf", "ringlog/perf/lab", "ringlog/perf/pacer", "ringlog/admin/drill", "ringlog/test/kit"}
	for line := range strings.Lines(string(output)) {
		from, to, _ := strings.Cut(strings.TrimSpace(line), " ")
		if from == "github.com/prometheus/client_golang/prometheus" && to == "expvar" {
			continue // its types are part of the API of admin/endpoint
		}
		if slices.ContainsFunc(banned, func(tree string) bool { return strings.HasPrefix(to+"/", tree+"/") }) {
			t.Errorf("%s imports %s", from, to)
		}
	}
}

func TestBrokerAddsNothingToTheDefaultMux(t *testing.T) {
	config := testConfig(t, t.TempDir())
	config.Profiling = true
	if body, status := get(t, start(t, config), "/debug/pprof/"); status != http.StatusOK {
		t.Errorf("the admin port has no profiles: %d %s", status, body)
	}
	// Package expvar adds this route. The Prometheus client imports it.
	if routes := routesIn(reflect.ValueOf(http.DefaultServeMux).Elem().FieldByName("tree")); !slices.Equal(routes, []string{"GET /debug/vars"}) {
		t.Errorf("the default mux has the routes %q", routes)
	}
}

// routesIn returns the patterns in a part of a ServeMux, which has no method that lists them.
func routesIn(v reflect.Value) (routes []string) {
	switch v.Kind() {
	case reflect.Pointer:
		return routesIn(v.Elem())
	case reflect.Slice, reflect.Map:
		for _, element := range v.Seq2() {
			routes = append(routes, routesIn(element)...)
		}
	case reflect.Struct:
		if v.Type().Name() == "pattern" {
			return []string{v.FieldByName("str").String()}
		}
		for i := range v.NumField() {
			routes = append(routes, routesIn(v.Field(i))...)
		}
	}
	return routes
}
