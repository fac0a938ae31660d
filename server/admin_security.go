package server

import (
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"regexp"
	"slices"

	"ringlog/admin/endpoint"
	"ringlog/frontend/security"
)

const (
	adminHostsSetting  = "admin-hosts"
	adminStrictSetting = "admin-strict"
	adminCertSetting   = "admin-require-cert"
	adminProxySetting  = "admin-tls-proxy"
	adminAnyoneSetting = "admin-allow-anyone"
)

var hostPattern = regexp.MustCompile(`^(\*\.)?[\w-]+(\.[\w-]+)*\.?$`)

func (c *Config) checkAdminHosts() error {
	for _, host := range splitList(c.AdminHosts) {
		if !hostPattern.MatchString(host) {
			return fmt.Errorf("%s: %q is not a host name: write it like broker.example.com or *.example.com, without scheme or port", adminHostsSetting, host)
		}
	}
	return nil
}

// adminHosts returns the names under which the admin port may be addressed.
func (r *resolved) adminHosts() []string {
	hosts := splitList(r.AdminHosts)
	if !r.AdminAllowRemote {
		return hosts
	}
	if name, err := os.Hostname(); err == nil {
		hosts = append(hosts, name)
	}
	for _, e := range r.clientEndpoints() {
		hosts = append(hosts, e.advertise(e.listen).host)
	}
	if r.peering != nil {
		hosts = append(hosts, r.peering.advertise(r.peering.listen).host)
	}
	return hosts
}

// adminIsRemote reports whether the admin port listens beyond loopback.
func (r *resolved) adminIsRemote() bool {
	at, _ := parseAddress(r.AdminAddr) // resolve has checked it
	return r.AdminAllowRemote && !at.loopback()
}

// newWeb configures the login of the admin port. REQUIRES: the port is on.
func (r *resolved) newWeb(clusterID string, ready func() bool) *security.Web {
	options := security.WebOptions{
		Port: r.adminSecurity, Ready: ready, Exposed: r.adminIsExposed(), TLSProxy: r.AdminTLSProxy, AllowAnyone: r.AdminAllowAnyone,
		RequireCertificate: r.AdminRequireCertificate,
		CookieName:         fmt.Sprintf("ringlog-%08x-%d", crc32.ChecksumIEEE([]byte(clusterID)), r.nodeID),
	}
	for _, listener := range r.security.StrictestFirst(r.kafkaPorts(), security.Port{Name: adminListener, Exposed: options.Exposed}) {
		options.Clients = append(options.Clients, listener.Guard)
	}
	for _, e := range r.clientEndpoints()[len(r.listeners):] {
		options.Clients = append(options.Clients, e.guard)
	}
	options.Clients = slices.DeleteFunc(options.Clients, func(guard *security.Listener) bool { return guard == nil })
	return security.NewWeb(options)
}

// servedClusterID is empty during startup, when the identity can still change.
func (s *Server) servedClusterID() string {
	if !s.started.Load() {
		return ""
	}
	return s.identity.clusterID
}

// adminHidesNames reports whether scrapers without a login get the metrics, except those of topics and groups.
func (s *Server) adminHidesNames() bool {
	return s.web != nil && s.web.HidesNames() && !s.config.AdminStrict
}

// mustHideNames reports whether the response to an admin request may not name topics and groups. A dedicated controller
// has no client listener whose login it could check.
func (s *Server) mustHideNames(ctx context.Context) bool {
	if endpoint.Anonymous(ctx) {
		return true
	}
	if !s.config.isController() || !s.started.Load() || s.web.Methods() != (security.LoginMethods{}) {
		return false
	}
	return s.config.unopenedSecurity.login || s.controller.Image().MayHaveSecuredBroker()
}

const controllerLoginRemedy = "add ADMIN:SASL_SSL to " + protocolMapSetting + ", or set authorizer.class.name"

// controllerLacksLogin reports whether the admin port is open although on a broker it would use a client listener's login.
func (r *resolved) controllerLacksLogin() bool {
	return r.AdminAddr != AdminOff && r.unopenedSecurity.login && r.newWeb("", nil).Methods() == security.LoginMethods{}
}

// checkControllerLogin refuses to expose an admin port without the login that admin-strict promises.
func (r *resolved) checkControllerLogin() error {
	if r.controllerLacksLogin() && r.AdminStrict && r.adminIsExposed() {
		return fmt.Errorf("%s: the admin port would need no login, because a dedicated controller does not use the client listeners' authentication: %s",
			adminStrictSetting, controllerLoginRemedy)
	}
	return nil
}

func (r *resolved) checkAdminCertificate() error {
	if r.AdminRequireCertificate && r.AdminAddr != AdminOff && (!r.AdminStrict || !r.adminSecurity.RequestsCertificate()) {
		return fmt.Errorf("%s needs %s, TLS on ADMIN and listener.name.admin.%s=requested", adminCertSetting, adminStrictSetting, clientAuthSetting)
	}
	return nil
}

// adminWarnings covers what the admin port allows unless admin-strict is set, and settings that keep the console from working.
func (r *resolved) adminWarnings() (all []SettingWarning) {
	if r.AdminAddr == AdminOff {
		return nil
	}
	warn := func(setting, problem, consequence, remedy string) {
		all = append(all, SettingWarning{Setting: setting, Problem: problem, Consequence: consequence, Remedy: remedy})
	}
	const encrypt = "add ADMIN:SSL to " + protocolMapSetting + ", or set " + adminProxySetting + " behind a proxy that terminates TLS"
	needsLogin := r.newWeb("", nil).Methods() != security.LoginMethods{}
	guarded := r.authority.Enforcing() || r.adminSecurity.Authenticates()
	if r.adminIsRemote() && !r.AdminStrict {
		warn(adminStrictSetting, "the admin port checks the Host header of browsers only", "protection from DNS rebinding depends on recognizing the browser",
			"list the port's names in "+adminHostsSetting+" and set "+adminStrictSetting)
	}
	if r.controllerLacksLogin() {
		warn("admin-addr", "clients must authenticate, but a dedicated controller's admin port needs no login", "anyone who reaches it can read /metrics", controllerLoginRemedy)
	}
	if needsLogin && r.adminIsRemote() && r.adminSecurity.TLS == nil && !r.AdminTLSProxy {
		consequence := "other machines cannot log in to the console"
		if guarded && !r.AdminStrict {
			consequence = "scrapers and scripts send their passwords unencrypted, and " + consequence
		}
		warn("admin-addr", "the admin port needs a login but has no TLS", consequence, encrypt)
	}
	if needsLogin {
		all = append(all, r.adminProxyWarnings()...)
	}
	switch {
	case r.AdminAllowAnyone && needsLogin:
		warn(adminAnyoneSetting, "the console needs a login on this broker", "the setting has no effect", "remove the setting")
	case r.AdminAllowAnyone && r.adminIsExposed():
		warn(adminAnyoneSetting, "the console has no login", "anyone who reaches the admin port can read records and delete topics", "restrict the port, or enable SASL")
	}
	return all
}
