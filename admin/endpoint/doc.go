// Package endpoint is the HTTP frontend for operators: metrics, health, a JSON API and, optionally, profiles.
// It has no Session and does not touch the data path.
//
//	GET /metrics        Prometheus text or OpenMetrics, from Options.Gatherer
//	GET /livez          200 unless a restart would help
//	GET /readyz         200 when clients are served
//	GET /healthz        200 when nothing is wrong
//	GET /v1/...         JSON for the command line and scripts: Options.Resources
//	GET /debug/pprof/   Go profiles, only with Options.Profiling
//
// Options.Probes adds further health checks. Each check gives its reason as text, or as JSON with ?format=json or an
// Accept header that prefers it.
//
// Every response is bounded in time and size. Options.TLS and Options.Protect add encryption and authentication, which
// the broker configures from its ADMIN listener settings. Both are off by default, so the server listens only on
// loopback unless Options.AllowRemote is set.
//
// The strict rules apply to browsers, to Options.Routes and, with Options.Strict, to everything: the Host header must be
// known even with AllowRemote, other sites can only link to pages, and Options.ProtectStrict decides on access.
//
// With Options.Identify, a request without a login gets no name of a topic or group: see Anonymous.
//
// This package is implementation, and can change in any release.
package endpoint
