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
	_, originHost, _ := strings.Cut(origin, "://")
	switch {
	case origin == "":
		return false, nil
	case listed(x.options.Origins, origin):
		header.Set("Access-Control-Allow-Origin", origin)
		header.Set("Access-Control-Allow-Credentials", "true")
	case strings.EqualFold(originHost, x.r.Host):
		return false, nil
	case !listed(x.options.Origins, everything):
		return false, fail(extension.ErrDenied, "origin %.253q may not use this API: add it to %s", origin, OriginsSetting)
	default:
		header.Set("Access-Control-Allow-Origin", everything)
	}
	header.Set("Vary", "Origin")
	header.Set("Access-Control-Expose-Headers", "Retry-After, "+nextOffsetHeader+", "+highWatermarkHeader)
	if x.r.Method != http.MethodOptions {
		return false, nil
	}
	header.Set("Access-Control-Allow-Methods", "GET, POST")
	header.Set("Access-Control-Allow-Headers", "Authorization, Content-Encoding, Content-Type, Last-Event-ID")
	header.Set("Access-Control-Max-Age", "600")
	x.w.WriteHeader(http.StatusNoContent)
	return true, nil
}
