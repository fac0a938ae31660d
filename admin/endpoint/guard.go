package endpoint

import (
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"ringlog/internal/base/httpguard"
)

// consolePath is where GET / leads a browser, if a Route serves it.
const consolePath = "/ui/"

// Route is a handler that authenticates and authorizes its requests itself. The strict rules always apply to it.
type Route struct {
	// Pattern is a pattern of http.ServeMux, without a host. It takes precedence over the built-in paths.
	Pattern string
	Handler http.Handler
}

func (r Route) path() string { return r.Pattern[strings.Index(r.Pattern, "/"):] }

// guard checks where a request comes from, before anything looks at its credentials.
type guard struct {
	options     *Options
	hosts       httpguard.Hosts
	proxy       httpguard.Proxy
	origins     http.CrossOriginProtection
	costlyPaths []string
	hasConsole  bool

	routes          *http.ServeMux
	lenient, strict http.Handler // the built-in paths
}

func newGuard(options *Options, builtIn http.Handler) *guard {
	configured, _, _ := net.SplitHostPort(options.Address) // Validate saw that it splits
	proxy, _ := httpguard.ParseProxy(options.PublicURL)    // and that this parses
	g := &guard{
		options: options, proxy: proxy, routes: http.NewServeMux(), lenient: builtIn,
		hosts: httpguard.Hosts{Names: append([]string{configured, proxy.Name()}, options.Hosts...), AnyAddress: options.AllowRemote},
	}
	if options.Protect != nil {
		g.lenient = options.Protect(builtIn)
	}
	if g.strict = g.lenient; options.ProtectStrict != nil {
		g.strict = options.ProtectStrict(builtIn)
	}
	if options.Identify != nil {
		g.lenient = markAnonymous(options.Identify, g.lenient)
	}
	for _, route := range options.Routes {
		g.routes.Handle(route.Pattern, route.Handler)
		g.hasConsole = g.hasConsole || strings.HasPrefix(route.path(), consolePath)
	}
	for _, resource := range options.Resources {
		if resource.Costly {
			g.costlyPaths = append(g.costlyPaths, "/v1/"+resource.Name)
		}
	}
	return g
}

func (g *guard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	host := r.Host
	w, r = g.proxy.Adapt(w, r)
	header := w.Header()
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	header.Set("Referrer-Policy", "same-origin")
	if g.options.ClusterID != nil {
		header.Set(httpguard.ClusterHeader, g.options.ClusterID())
	}
	_, pattern := g.routes.Handler(r)
	browser := httpguard.FromBrowser(r)
	strict := g.options.Strict || browser || pattern != ""
	next, bodyBytes := g.lenient, int64(bodyBytesMax)
	switch {
	case (strict || !g.options.AllowRemote) && !g.hosts.Allows(host):
		http.Error(w, fmt.Sprintf("admin: unexpected Host %.100q: add the name to admin-hosts", host), http.StatusMisdirectedRequest)
		return
	case strict && !g.allowsOrigin(r):
		http.Error(w, "admin: cross-site request rejected; behind a proxy, set admin-public-url", http.StatusForbidden)
		return
	case browser && g.isCostly(r.URL.Path) && !httpguard.SameOrigin(r):
		http.Error(w, "admin: this request may come from another site: use HTTPS, localhost or a command-line client", http.StatusForbidden)
		return
	case pattern != "":
		next, bodyBytes = g.routes, routeBodyBytesMax
	case browser && g.hasConsole && r.URL.Path == "/" && httpguard.Navigation(r):
		next = http.RedirectHandler(consolePath, http.StatusFound)
	case strict:
		next = g.strict
	}
	r.Body = http.MaxBytesReader(w, r.Body, bodyBytes)
	next.ServeHTTP(w, r)
}

// allowsOrigin lets other sites link to pages, and nothing else.
func (g *guard) allowsOrigin(r *http.Request) bool {
	if g.origins.Check(r) != nil {
		return false
	}
	isAPI := strings.HasPrefix(r.URL.Path, "/v1") || strings.HasPrefix(r.URL.Path, "/debug")
	return !httpguard.CrossSite(r) || httpguard.Navigation(r) && !isAPI
}

func (g *guard) isCostly(path string) bool {
	return slices.Contains(g.costlyPaths, path) || strings.HasPrefix(path, profilesPath) && path != profilesPath
}
