package httpguard

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
)

// Proxy is the address under which a reverse proxy publishes a port. The zero value means that there is none.
// Forwarding headers are never trusted.
type Proxy struct {
	// Scheme and Host are spelled as in a browser's Origin header. Prefix is empty, or a path without a final slash.
	Scheme, Host, Prefix string
}

var (
	proxyHostPattern   = regexp.MustCompile(`^([\w.-]+|\[[0-9a-f:.]+\])(:[1-9]\d{0,4})?$`)
	proxyPrefixPattern = regexp.MustCompile(`^(/[\w.~:@-]+)*$`) // needs no escaping in HTML or URLs
)

// ParseProxy reads an http or https URL, or "".
func ParseProxy(address string) (Proxy, error) {
	if address == "" {
		return Proxy{}, nil
	}
	at, err := url.Parse(address)
	if err != nil || at.Scheme != "http" && at.Scheme != "https" || at.User != nil || at.RawQuery != "" || at.Fragment != "" ||
		!proxyHostPattern.MatchString(strings.ToLower(at.Host)) {
		return Proxy{}, errors.New("expected one URL such as https://ops.example.com/ringlog, without user or query") // it may hold a password
	}
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[at.Scheme]
	p := Proxy{at.Scheme, strings.TrimSuffix(strings.ToLower(at.Host), defaultPort), strings.TrimRight(at.EscapedPath(), "/")}
	if !proxyPrefixPattern.MatchString(p.Prefix) || p.Prefix != "" && path.Clean(p.Prefix) != p.Prefix {
		return Proxy{}, errors.New("the path must consist of names with letters, digits and . _ ~ : @ -")
	}
	return p, nil
}

func (p Proxy) String() string { return p.Scheme + "://" + p.Host + p.Prefix }

// Name returns the host without its port.
func (p Proxy) Name() string { return (&url.URL{Host: p.Host}).Hostname() }

// Remote reports whether the address is one for other machines.
func (p Proxy) Remote() bool { return p.Host != "" && !Hosts{}.Allows(p.Host) }

type prefixKey struct{}

// Prefix returns what must precede the paths in the response to a request.
func Prefix(ctx context.Context) string {
	prefix, _ := ctx.Value(prefixKey{}).(string)
	return prefix
}

// Adapt removes the prefix from a request if the proxy has not, and adds it to redirects. A request from a page at the
// public address gets that as its Host, so that it counts as same-origin: the caller must check the original Host.
func (p Proxy) Adapt(w http.ResponseWriter, r *http.Request) (http.ResponseWriter, *http.Request) {
	if p.Host == "" {
		return w, r
	}
	r = r.Clone(context.WithValue(r.Context(), prefixKey{}, p.Prefix))
	if page, err := url.Parse(cmp.Or(r.Header.Get("Origin"), r.Referer())); err == nil && page.Scheme == p.Scheme && page.Host == p.Host {
		r.Host = p.Host
	}
	if rest, found := strings.CutPrefix(r.URL.Path, p.Prefix); found && (strings.HasPrefix(rest, "/") || rest == "" && Navigation(r)) {
		r.URL.Path, r.URL.RawPath = cmp.Or(rest, "/"), strings.TrimPrefix(r.URL.RawPath, p.Prefix)
	}
	return prefixedRedirects{w, p.Prefix}, r
}

type prefixedRedirects struct {
	http.ResponseWriter
	prefix string
}

func (w prefixedRedirects) WriteHeader(status int) {
	if to := w.Header().Get("Location"); strings.HasPrefix(to, "/") {
		w.Header().Set("Location", w.prefix+to)
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap serves http.ResponseController.
func (w prefixedRedirects) Unwrap() http.ResponseWriter { return w.ResponseWriter }
