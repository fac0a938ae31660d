package server

import (
	"errors"
	"fmt"
	"os"

	"ringlog/extension"
	"ringlog/extension/httpapi"
	"ringlog/internal/base/units"
)

// HTTPConfig configures the HTTP frontend, which docs/applications/http-frontend.md describes.
type HTTPConfig struct {
	// Addr is the host:port to listen on; "" or "off" disables the frontend.
	Addr string
	// AllowedHosts are further names for the Host header, separated by commas; "*" allows all.
	AllowedHosts string
	// AllowedOrigins are the web origins that may send requests, separated by commas; "*" allows all.
	AllowedOrigins string
	// BodyBytesMax bounds a request body. Default 8 MiB.
	BodyBytesMax int64
}

const (
	httpAddrSetting = "http-addr"
	httpListener    = "HTTP"

	httpBodyBytesDefault = 8 << 20
	httpBodyBytesLimit   = 128 << 20
)

var httpSettings = []Setting{
	{Name: httpAddrSetting, Default: "off",
		Documentation: "Listener for producing and consuming over HTTP, as host:port.",
		set:           func(c *Config, value string) error { c.HTTP.Addr = value; return nil }},
	{Name: httpapi.HostsSetting, Default: "none",
		Documentation: "Host names that http-addr accepts besides IP addresses, localhost, this machine's name and the listeners' hosts, separated by commas. * accepts all.",
		set:           func(c *Config, value string) error { c.HTTP.AllowedHosts = value; return nil }},
	{Name: httpapi.OriginsSetting, Default: "none",
		Documentation: "Web origins that may use http-addr from a browser, such as https://app.example.com, separated by commas. * allows all.",
		set:           func(c *Config, value string) error { c.HTTP.AllowedOrigins = value; return nil }},
	{Name: httpapi.BodySetting, Default: "8MiB",
		Documentation: "Largest request body on http-addr, after decompression.",
		set:           func(c *Config, value string) (err error) { c.HTTP.BodyBytesMax, err = units.Bytes(value); return err }},
}

func (r *resolved) resolveHTTP() error {
	c := r.HTTP
	setDefault(&c.BodyBytesMax, httpBodyBytesDefault)
	if c.BodyBytesMax < 0 || c.BodyBytesMax > httpBodyBytesLimit {
		return fmt.Errorf("%s: %d is not between 1 and %d", httpapi.BodySetting, c.BodyBytesMax, httpBodyBytesLimit)
	}
	if c.Addr == "" || c.Addr == "off" {
		return nil
	}
	options := httpapi.Options{Hosts: splitList(c.AllowedHosts), Origins: splitList(c.AllowedOrigins), BodyBytesMax: int(c.BodyBytesMax)}
	invalid := options.Validate()
	own, _ := parseAddress(c.Addr) // addFrontend reports the error
	machine, _ := os.Hostname()
	options.Hosts = append(options.Hosts, own.host, machine)
	for _, e := range r.listeners {
		options.Hosts = append(options.Hosts, e.listen.host, e.advertised.host)
	}
	return errors.Join(invalid, r.addFrontend(extension.Frontend{Name: httpListener, Addr: c.Addr, HTTP: httpapi.New(options)}, httpAddrSetting))
}
