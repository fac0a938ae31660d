// Package httpguard protects an HTTP port from other sites' pages in a user's browser, and from clients that hold
// connections without using them.
package httpguard

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// Hosts are the names under which a port may be addressed. A page that rebinds its own DNS name to the port's address
// sends that name as Host. localhost and loopback addresses are always allowed.
type Hosts struct {
	// Names are host names without a port. "*.example.com" stands for every name below example.com.
	Names []string
	// AnyAddress allows every IP literal.
	AnyAddress bool
}

// Allows reports whether a Host header names this port.
func (h Hosts) Allows(header string) bool {
	name := header
	if host, _, err := net.SplitHostPort(header); err == nil {
		name = host
	}
	name = canonical(strings.Trim(name, "[]"))
	if ip, err := netip.ParseAddr(name); name == "localhost" || err == nil && (h.AnyAddress || ip.Unmap().IsLoopback()) {
		return true
	}
	return name != "" && slices.ContainsFunc(h.Names, func(allowed string) bool {
		if domain, wildcard := strings.CutPrefix(canonical(allowed), "*."); wildcard {
			return strings.HasSuffix(name, "."+domain)
		}
		return name == canonical(allowed)
	})
}

func canonical(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }

// FromBrowser reports whether a web browser sent the request.
//
// Over plain HTTP to a non-loopback name, browsers send no Sec-Fetch headers, and a script may be able to replace
// User-Agent. It cannot remove Accept-Language. Node.js sends that header too, but with Sec-Fetch-Mode and without
// Sec-Fetch-Site, which no browser does.
func FromBrowser(r *http.Request) bool {
	has := func(name string) bool { return len(r.Header.Values(name)) > 0 }
	agent := r.UserAgent()
	return has("Sec-Fetch-Site") || has("Origin") || has("Accept-Language") && !has("Sec-Fetch-Mode") ||
		strings.HasPrefix(agent, "Mozilla/") && strings.Contains(agent, "Gecko")
}

// source is who caused a request.
type source int

const (
	sourceUnknown source = iota
	sourceOwn            // the user, or a page of this origin
	sourceOther
)

func sourceOf(r *http.Request) source {
	if site := r.Header.Get("Sec-Fetch-Site"); site == "same-origin" || site == "none" {
		return sourceOwn
	} else if site != "" {
		return sourceOther
	}
	for _, header := range [...]string{"Origin", "Referer"} {
		if value := r.Header.Get(header); value != "" {
			if page, err := url.Parse(value); err == nil && strings.EqualFold(page.Host, r.Host) {
				return sourceOwn
			}
			return sourceOther
		}
	}
	return sourceUnknown
}

// CrossSite reports whether the headers show that a page of another origin caused the request.
func CrossSite(r *http.Request) bool { return sourceOf(r) == sourceOther }

// SameOrigin reports whether the headers show that the user or a page of this origin caused the request. Over plain
// HTTP a page can hide its origin, and then the request is neither this nor CrossSite.
func SameOrigin(r *http.Request) bool { return sourceOf(r) == sourceOwn }

// Navigation reports whether a browser is loading a page into its window.
func Navigation(r *http.Request) bool {
	if r.Method != http.MethodGet {
		return false
	}
	if destination := r.Header.Get("Sec-Fetch-Dest"); destination != "" {
		return destination == "document"
	}
	return strings.Contains(r.Header.Get("Accept"), "text/html")
}
