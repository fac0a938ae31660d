package server

import (
	"context"
	"net"
	"net/url"

	"ringlog/admin/console"
	"ringlog/admin/endpoint"
	"ringlog/admin/schemas"
	"ringlog/broker"
	"ringlog/broker/mirror"
)

const schemaRegistrySetting = "schema-registry"

// resolveSchemaRegistry contacts nothing: the registry may start later, or store its schemas in this cluster.
func (r *resolved) resolveSchemaRegistry() (err error) {
	if r.SchemaRegistry != "" {
		r.schemas, err = schemas.New(r.SchemaRegistry)
	}
	return inSetting(schemaRegistrySetting, err)
}

// registerConsoleQueries registers the console's peer calls with s.view, also on a broker without an admin port.
func (s *Server) registerConsoleQueries() {
	s.console = console.New(console.Options{
		Broker: func() *broker.Broker { return s.broker }, View: s.view, Registry: s.config.schemas,
		Mirrors: func(ctx context.Context) []mirror.Status { return s.mirrors.Status(ctx) },
		Gateway: s.gateway.Load,
	})
}

// consoleRoutes returns the routes of the web console. The broker does not exist yet.
func (s *Server) consoleRoutes() []endpoint.Route { return s.console.Routes(s.web) }

// consoleAddress is where a browser finds the console, or "off".
func (s *Server) consoleAddress() string {
	listening, ok := s.AdminAddr().(*net.TCPAddr)
	if !ok {
		return AdminOff
	}
	at := url.URL{Scheme: "http", Host: listening.String(), Path: "/ui/"}
	if listening.IP.IsUnspecified() {
		at.Host = address{host: s.advertised().host, port: uint16(listening.Port)}.String()
	}
	if s.config.adminSecurity.TLS != nil {
		at.Scheme = "https"
	}
	return at.String()
}
