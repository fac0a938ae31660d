package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"ringlog/extension"
	"ringlog/internal/base/httpguard"
)

const everything = "*"

// Validate reports entries of Hosts and Origins that could never match.
func (o *Options) Validate() error {
	var faults []error
	for _, host := range o.Hosts {
		if _, err := netip.ParseAddr(host); err != nil && host != everything && strings.ContainsAny(strings.TrimPrefix(host, "*."), ":/* ") {
			faults = append(faults, fmt.Errorf("%s: %q is not a host name; write it like log.example.com or *.example.com, without a scheme or port", HostsSetting, host))
		}
	}
	for _, origin := range o.Origins {
		u, err := url.Parse(origin)
		if origin != everything && (err != nil || u.Host == "" || strings.Contains(origin, "*") || !strings.EqualFold(origin, u.Scheme+"://"+u.Host) ||
			u.Scheme == "http" && u.Port() == "80" || u.Scheme == "https" && u.Port() == "443") {
			faults = append(faults, fmt.Errorf("%s: %q is not an origin such as https://app.example.com, without a path, wildcard or default port", OriginsSetting, origin))
		}
	}
	return errors.Join(faults...)
}

func listed(list []string, item string) bool {
	return slices.ContainsFunc(list, func(entry string) bool { return strings.EqualFold(entry, item) })
}

// checkBrowser keeps web pages from using the broker through a visitor's browser, and answers preflight requests.
func (x *exchange) checkBrowser() (answered bool, err error) {
	// A page that rebinds its DNS name to the broker's address is same-origin, but still sends its own name.
	if !(httpguard.Hosts{Names: x.options.Hosts, AnyAddress: true}).Allows(x.r.Host) && !listed(x.options.Hosts, everything) {
		return false, fail(codeHost, "host %.260q is not a name of this broker: add it to %s", x.r.Host, HostsSetting)
	}
	origin, header := x.r.Header.Get("Origin"), x.w.Header()
	scheme, originHost, _ := strings.Cut(origin, "://")
	switch {
	case origin == "":
		return false, nil
	case listed(x.options.Origins, origin):
		header.Set("Access-Control-Allow-Origin", origin)
		header.Set("Access-Control-Allow-Credentials", "true")
	case strings.EqualFold(originHost, x.r.Host) && httpguard.SameOrigin(x.r) && (x.r.TLS == nil || scheme == "https"):
		return false, nil
	case !listed(x.options.Origins, everything):
		return false, fail(extension.ErrDenied, "origin %.253q may not use this API: add it to %s", origin, OriginsSetting)
	default:
		header.Set("Access-Control-Allow-Origin", everything)
		if err := rejectStoredLogin(x.r); err != nil {
			return false, err
		}
	}
	header.Set("Vary", "Origin")
	header.Set("Access-Control-Expose-Headers", "Retry-After, "+nextOffsetHeader+", "+highWatermarkHeader+", "+nextCursorHeader)
	if x.r.Method != http.MethodOptions {
		return false, nil
	}
	header.Set("Access-Control-Allow-Methods", "GET, POST")
	header.Set("Access-Control-Allow-Headers", strings.Join(x.r.Header.Values("Access-Control-Request-Headers"), ","))
	header.Add("Vary", "Access-Control-Request-Headers")
	header.Set("Access-Control-Max-Age", "600")
	x.w.WriteHeader(http.StatusNoContent)
	return true, nil
}

// rejectStoredLogin checks a request whose origin only the wildcard allows. With a stored login, a browser hides the
// response and fails the preflight, but it sends a POST that a form could send without one. It may present a client
// certificate even if the page asked for no credentials.
func rejectStoredLogin(r *http.Request) error {
	login := r.Header.Get("Authorization")
	scheme, _, _ := strings.Cut(login, " ")
	certificate := r.TLS != nil && len(r.TLS.PeerCertificates) > 0
	stored := login != "" && !strings.EqualFold(scheme, "Bearer") || r.Header.Get("Cookie") != "" // a proxy may turn a cookie into a login
	mediaType := essence(r.Header.Get("Content-Type"))
	preflighted := formats[mediaType] != 0 && mediaType != "" && mediaType != formType
	ownPage := r.Header.Get("Sec-Fetch-Site") == "same-origin" // behind a proxy that replaces Host
	switch {
	case certificate && login == "" && r.Method != http.MethodOptions:
		return fail(extension.ErrDenied, "* does not cover requests with a client certificate: add the origin to %s", OriginsSetting)
	case stored && r.Method == http.MethodPost && !preflighted && !ownPage:
		return fail(extension.ErrDenied, "the login may be one that the browser has stored: send Content-Type %s, or add the origin to %s", jsonType, OriginsSetting)
	}
	return nil
}
