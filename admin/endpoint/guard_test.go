package endpoint_test

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"ringlog/admin/endpoint"
)

// A browser sends Sec-Fetch headers only over HTTPS and to loopback.
const (
	plainBrowser = "|Accept-Language=en"
	page         = "|Sec-Fetch-Dest=document"
)

// guarded starts a server that names, in the header Via, what handled a request.
func guarded(t *testing.T, adjust func(*endpoint.Options)) *endpoint.Server {
	via := func(name string) func(http.Handler) http.Handler {
		return func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Via", name)
				next.ServeHTTP(w, r)
			})
		}
	}
	route := via("route")(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
		}
	}))
	get := func(context.Context, endpoint.Question) (any, error) { return "ok", nil }
	return start(t, func(o *endpoint.Options) {
		o.Hosts, o.Protect, o.ProtectStrict, o.Profiling = []string{"listed.example"}, via("lenient"), via("strict"), true
		o.Resources = []endpoint.Resource{{Name: "topics", Get: get}, {Name: "verify", Get: get, Costly: true}}
		o.Routes = []endpoint.Route{{Pattern: "/ui/", Handler: route}, {Pattern: "POST /v1/topics", Handler: route}}
		adjust(o)
	})
}

// expect sends requests of the form "METHOD PATH|NAME=VALUE|...", and compares the status code and Via.
func expect(t *testing.T, server *endpoint.Server, cases map[string]string) {
	t.Helper()
	for text, want := range cases {
		parts := strings.Split(text, "|")
		method, path, _ := strings.Cut(parts[0], " ")
		request, err := http.NewRequest(method, "http://"+server.Addr().String()+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, header := range parts[1:] {
			name, value, _ := strings.Cut(header, "=")
			request.Header.Set(name, value)
		}
		request.Host = cmp.Or(request.Header.Get("Host"), request.Host)
		response, err := http.DefaultTransport.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if got := strings.TrimSpace(response.Status[:3] + " " + response.Header.Get("Via") + response.Header.Get("Location")); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestHostIsCheckedBeforeCredentials(t *testing.T) {
	expect(t, guarded(t, func(*endpoint.Options) {}), map[string]string{
		"GET /metrics|Host=evil.example": "421", "GET /metrics|Host=192.0.2.1": "421", "GET /metrics|Host=listed.example": "200 lenient",
	})
	expect(t, guarded(t, func(o *endpoint.Options) { o.AllowRemote = true }), map[string]string{
		"GET /metrics|Host=service.example":                 "200 lenient",
		"GET /metrics|Host=evil.example" + plainBrowser:     "421",
		"GET /metrics|Host=listed.example:1" + plainBrowser: "200 strict",
		"GET /metrics|Host=192.0.2.1:1" + plainBrowser:      "200 strict",
		"GET /ui/|Host=service.example":                     "421",
		"GET /ui/|Host=listed.example":                      "200 route",
	})
	expect(t, guarded(t, func(o *endpoint.Options) { o.AllowRemote, o.Strict = true, true }), map[string]string{
		"GET /metrics|Host=service.example": "421", "GET /metrics|Host=192.0.2.1": "200 strict",
	})
}

func TestOtherSitesCanOnlyLinkToPages(t *testing.T) {
	expect(t, guarded(t, func(*endpoint.Options) {}), map[string]string{
		"GET /v1/verify": "200 lenient",
		"GET /v1/verify|Sec-Fetch-Site=none" + page:                              "200 strict",
		"GET /v1/verify|Sec-Fetch-Site=cross-site" + page:                        "403",
		"GET /v1/verify" + plainBrowser:                                          "403", // an image without a referrer
		"GET /v1/verify|Host=localhost|Referer=http://localhost/" + plainBrowser: "200 strict",
		"GET /debug/pprof/heap" + plainBrowser:                                   "403",
		"GET /debug/pprof/" + plainBrowser:                                       "200 strict",
		"GET /debug/pprof/|Sec-Fetch-Site=cross-site" + page:                     "403",
		"GET /v1/topics" + plainBrowser:                                          "200 strict",
		"GET /v1/topics|Sec-Fetch-Site=same-site" + page:                         "403",
		"GET /v1/topics|Referer=http://evil.example/" + plainBrowser:             "403",
		"GET /v1/topics|Referer=http://script.example/":                          "200 lenient",
		"GET /metrics|Sec-Fetch-Site=cross-site|Sec-Fetch-Dest=image":            "403",
		"GET /metrics|Sec-Fetch-Site=cross-site" + page:                          "200 strict",
		"GET /ui/topics|Sec-Fetch-Site=cross-site" + page:                        "200 route",
		"GET /ui/topics|Sec-Fetch-Site=cross-site|Sec-Fetch-Dest=iframe":         "403",
		"POST /ui/topics|Sec-Fetch-Site=cross-site" + page:                       "403",
		"POST /ui/topics|Origin=null":                                            "403",
		"POST /v1/topics|Host=localhost:1|Origin=http://localhost:2":             "403",
		"POST /v1/topics|Host=localhost:1|Origin=http://localhost:1":             "200 route",
		"POST /v1/topics": "200 route",
	})
}

func TestRoutesAreFoundAndBounded(t *testing.T) {
	server := guarded(t, func(*endpoint.Options) {})
	expect(t, server, map[string]string{"GET /|Accept=text/html" + plainBrowser: "302 /ui/", "GET /": "200 lenient", "GET /|Accept=text/html": "200 lenient"})
	if _, _, index := get(t, server, "/"); !strings.Contains(index, `"/v1/topics","/v1/verify","/ui/","/debug/pprof/"]`) {
		t.Errorf("index: %s", index)
	}
	for size, want := range map[int]int{4 << 20: 200, 4<<20 + 1: 413} {
		response, err := http.Post("http://"+server.Addr().String()+"/v1/topics", "text/plain", strings.NewReader(strings.Repeat("x", size)))
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != want {
			t.Errorf("a body of %d bytes: %d, want %d", size, response.StatusCode, want)
		}
	}
}
