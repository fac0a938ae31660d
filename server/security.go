package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"

	"ringlog/cluster/peer"
	"ringlog/frontend/security"
	"ringlog/internal/base/logqueue"
	"ringlog/internal/base/ratelog"
	"ringlog/meta"
)

// Names of the other ports in listener.security.protocol.map and in listener.name.* settings.
const (
	adminListener = "ADMIN"
	peerListener  = "PEER"
)

var errUnsignedTokens = errors.New("unsigned tokens are accepted only on a loopback address")

// secured is the resolved security configuration.
type secured struct {
	authority     *security.Authority
	adminSecurity *security.Listener
	peerTLS       *tls.Config
	peerFiles     *security.TLSFiles // of peerTLS
	peerAccess    peer.Access
	toolGuard     *security.Listener // of the controller endpoint; nil if it is off
	toolsOff      error              // why
	toolsMutual   bool               // toolGuard requires mutual authentication because the operator has not chosen
	protocols     map[string]string  // by listener name
	auditFile     *os.File
	auditQueue    *logqueue.Queue // in front of auditFile
}

func securitySettings() (settings []Setting) {
	for _, d := range security.Definitions {
		settings = append(settings, Setting{Name: d.Name, Kafka: d.Name, Default: d.Default, Documentation: d.Documentation,
			set: func(c *Config, value string) error { return c.setSecurity(d.Name, value) }})
	}
	return settings
}

func (c *Config) setSecurity(name, value string) error {
	next := security.Settings{} // copies of c must not see the change
	maps.Copy(next, c.security)
	c.security = next
	return next.Set(name, value)
}

// mappedProtocol returns "" if listener.security.protocol.map does not have the name.
func (c *Config) mappedProtocol(name string) string {
	protocol, _ := (&Config{ListenerProtocols: c.ListenerProtocols}).securityProtocol(name)
	return protocol
}

// port describes a listener for inheritance.
func (e *listenerConfig) port() security.Port {
	return security.Port{Name: e.name, Protocol: e.protocol, Exposed: !e.listen.loopback(), Guard: e.guard}
}

// kafkaPorts returns the listeners from which other ports inherit their security.
func (r *resolved) kafkaPorts() (ports []security.Port) {
	for _, e := range r.listeners {
		ports = append(ports, e.port())
	}
	return ports
}

func (r *resolved) isSecure() bool {
	return r.authority.Enforcing() || r.unopenedSecurity.secure ||
		slices.ContainsFunc(slices.Collect(maps.Values(r.protocols)), func(p string) bool { return p != "" && p != plaintext })
}

// resolveSecurity configures every port. REQUIRES: the rest is resolved without a fault.
func (r *resolved) resolveSecurity() (err error) {
	r.authority, err = r.security.NewAuthority()
	r.authority.Kerberos = r.kerberos
	faults := []error{err}
	r.authority.KeyStores.Overrides, err = r.readKeyStores()
	faults = append(faults, err)
	r.protocols = map[string]string{}
	configure := func(settings security.Settings, loopback bool, protocol string, names ...string) *security.Listener {
		r.protocols[names[0]] = protocol
		l, err := settings.WithLoginFile(r.loginFile, names...).NewListener(r.authority, r.Logger, protocol, names...)
		if l != nil {
			l.FailureDelay = r.millis("connection.failed.authentication.delay.ms")
		}
		if l.AcceptsUnsigned() && !loopback {
			err = errUnsignedTokens
		}
		faults = append(faults, inSetting("listener "+names[0], err))
		return l
	}
	for _, e := range r.listeners {
		e.guard = configure(r.security, e.listen.loopback(), e.protocol, e.name)
	}
	for _, e := range r.clientEndpoints()[len(r.listeners):] {
		e.protocol = r.mappedProtocol(e.name)
		settings, protocol, names := r.security.Inherit(r.kafkaPorts(), e.port())
		e.protocol, e.guard = protocol, configure(settings, e.listen.loopback(), protocol, names...)
	}
	if r.AdminAddr != AdminOff {
		r.adminSecurity = configure(r.security, !r.AdminAllowRemote, cmp.Or(r.mappedProtocol(adminListener), plaintext), adminListener)
	}
	faults = append(faults, inSetting("peer port", r.resolvePeerSecurity()))
	faults = append(faults, r.checkProtocolMap())
	for _, name := range slices.DeleteFunc(r.security.Unused(r.protocols), r.isForBrokers) {
		if name == clientAuthSetting && r.ignoresClientAuth() {
			continue
		}
		if !slices.Contains(clientSettings, name) || !slices.Contains(r.notes.applied, "KAFKA_"+variableName(name)) { // meant for a client
			faults = append(faults, fmt.Errorf("%s would have no effect: it applies to no listener with that security protocol; see listeners and %s", name, protocolMapSetting))
		}
	}
	if err := errors.Join(faults...); err != nil {
		return err
	}
	r.toolGuard, r.toolsOff = r.resolveControllerEndpoint()
	return errors.Join(r.resolveMutualKerberos(), r.checkControllerLogin(), r.checkAdminCertificate(), r.checkSecurityApprovals())
}

// resolvePeerSecurity takes the PEER entry, or else what Kafka's controller and inter-broker settings ask for.
func (r *resolved) resolvePeerSecurity() (err error) {
	names := r.peerListeners()
	protocol := r.security[security.InterBrokerProtocol]
	anySecured := slices.ContainsFunc(r.listeners, func(e *listenerConfig) bool { return e.protocol != plaintext })
	if r.peering == nil && cmp.Or(protocol, plaintext) != plaintext && !anySecured {
		return fmt.Errorf("%s would have no effect: the broker has no peers and only PLAINTEXT listeners", security.InterBrokerProtocol)
	}
	for _, name := range names {
		r.protocols[name] = cmp.Or(r.protocols[name], r.mappedProtocol(name), protocol)
		if protocol == "" || protocol == plaintext {
			protocol = cmp.Or(r.mappedProtocol(name), protocol)
		}
	}
	switch protocol = cmp.Or(r.mappedProtocol(peerListener), protocol); {
	case r.peering == nil, protocol == plaintext:
	case protocol != "":
		err = r.securePeerPort(protocol, names)
	case r.isSecure() && (r.bootstrapping || !r.peering.listen.loopback()):
		err = fmt.Errorf("it would give full access without authentication: add PEER:SSL to %s, or PEER:PLAINTEXT on a trusted network", protocolMapSetting)
	}
	return err
}

// peerSecurityRemedy is for a node whose peer port is secured in another way than the cluster's.
func (r *resolved) peerSecurityRemedy() string {
	protocol := r.protocols[peerListener]
	if r.mappedProtocol(peerListener) != "" {
		return fmt.Sprintf("give all nodes the same PEER entry in %s, here %s, and the same login if it has one", protocolMapSetting, protocol)
	}
	return fmt.Sprintf("one port carries both metadata and replication, so it uses %s if %s or %s asks for that; "+
		"add PEER:%[1]s to %[4]s on all nodes, and give the controllers the same kind of certificate or login, or add PEER:PLAINTEXT on a trusted network",
		protocol, security.InterBrokerListener, controllerListenersSetting, protocolMapSetting)
}

// peerListeners returns the listeners whose settings apply to the peer port, strongest first.
func (r *resolved) peerListeners() []string {
	return splitList(strings.ToUpper(peerListener + "," + r.ControllerListenerNames + "," + r.security[security.InterBrokerListener]))
}

// securePeerPort sets up TLS, the nodes' login, or both.
func (r *resolved) securePeerPort(protocol string, names []string) (err error) {
	r.protocols[peerListener] = protocol
	openTLS := r.security.PeerTLS
	if strings.HasPrefix(protocol, "SASL") {
		if r.peerAccess.Key, err = r.peerKey(protocol, names); err != nil {
			return fmt.Errorf("%w; to authenticate nodes by certificate, add PEER:SSL to %s", err, protocolMapSetting)
		}
		openTLS = r.security.PeerEncryption
	}
	if strings.HasSuffix(protocol, "SSL") {
		if r.peerFiles, err = openTLS(r.authority, r.Logger, r.peering.advertise(r.peering.listen).host, names...); err == nil {
			r.peerTLS = r.peerFiles.Config()
		}
	}
	return err
}

func (r *resolved) peerKey(protocol string, names []string) ([]byte, error) {
	for _, name := range names {
		if other := r.protocols[name]; r.mappedProtocol(peerListener) == "" && other != protocol && strings.HasSuffix(other, "SSL") {
			return nil, fmt.Errorf("it carries both metadata and replication, for which the settings ask for %s and %s", protocol, other)
		}
	}
	if protocol == "SASL_PLAINTEXT" && r.security.ListsPeers() {
		return nil, errors.New("ringlog.peer.principals would have no effect without TLS")
	}
	return r.security.PeerKey(r.loginFile, r.peerLoginListeners()...)
}

// peerLoginListeners returns the listeners whose JAAS entries may hold the nodes' login.
func (r *resolved) peerLoginListeners() []string {
	names := r.peerListeners()
	if protocol := r.security[security.InterBrokerProtocol]; protocol == r.protocols[peerListener] { // Kafka then uses the listener of that name
		names = append(names, protocol)
	}
	return names
}

// openSecurity opens the audit log and the replay cache and fetches token keys, before any port is open.
func (s *Server) openSecurity(ctx context.Context) (err error) {
	c := s.config
	c.authority.Image = func() *meta.Image {
		if held := s.metadata.hold.current.Load(); held != nil {
			return held.image
		}
		if image := s.metadata.wait.accessImage(); image != nil {
			return image
		}
		return s.broker.Image()
	}
	s.openKeyStores()
	brokerLogger := ratelog.New(c.Logger, ratelog.Interval)
	if path := c.security[security.AuditFile]; path != "" {
		if c.auditFile, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); err != nil {
			return inSetting(security.AuditFile, err)
		}
		c.auditQueue = logqueue.New(c.auditFile, func(output io.Writer) slog.Handler { return slog.NewJSONHandler(output, nil) })
		c.authority.Audit = &security.Audit{Logger: c.auditQueue.Logger(), BrokerLogger: brokerLogger}
	} else if c.isSecure() {
		c.authority.Audit = &security.Audit{Logger: logqueue.WithoutLevel(c.Logger), BrokerLogger: brokerLogger}
	}
	return c.loadTokenKeys(ctx)
}

// loadTokenKeys fetches the key sets of the listeners that have OAUTHBEARER.
func (r *resolved) loadTokenKeys(ctx context.Context) (err error) {
	for _, e := range append(r.clientEndpoints(), &listenerConfig{guard: r.adminSecurity}) {
		if e.guard != nil && err == nil {
			err = e.guard.LoadKeys(ctx)
		}
	}
	return err
}

// bootstrapUser creates the first user before clients are served.
func (s *Server) bootstrapUser(ctx context.Context) error {
	access := s.broker.Image().Access()
	if security.HasOwnACLs(access) && !s.config.authority.Enforcing() {
		s.config.Logger.Warn("the cluster has ACLs, but this broker does not enforce them: set authorizer.class.name")
	}
	if security.LostACLs(access) && s.config.authority.AllowsByDefault() {
		s.config.Logger.Warn("allow.everyone.if.no.acl.found does not apply to the cluster resource, because the ACLs of kept logs were lost",
			"remedy", "as one of super.users, create the ACLs again and delete that of user "+security.KeptLogsUser)
	}
	command, err := s.config.security.BootstrapUser()
	if err != nil || len(command.Credentials) == 0 {
		return err
	}
	if access.DecoyKey == "" {
		if err := s.broker.AlterAccess(ctx, command); err != nil {
			return inSetting("creating the first user", err)
		}
	}
	if len(s.broker.Image().Access().Credentials) == 0 {
		s.config.Logger.Warn("the bootstrap user is not created because the cluster has had users or has logs from lost metadata",
			"remedy", "add a PLAIN user to the configuration and run ringlog user create")
	}
	return nil
}

func (s *Server) protectAdmin(next http.Handler) http.Handler {
	return s.config.adminSecurity.Protect(next, s.started.Load)
}
