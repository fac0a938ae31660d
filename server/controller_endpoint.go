package server

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"

	"ringlog/broker"
	"ringlog/buffer"
	"ringlog/cluster/peer"
	"ringlog/frontend/kafka"
	"ringlog/frontend/security"
	"ringlog/internal/base/ratelog"
	"ringlog/meta"
	"ringlog/net/stream"
)

// Kafka's tools reach the peer port with --bootstrap-controller. These bounds keep them from crowding out the quorum.
const (
	toolConnectionsMax  = 256
	toolRequestBytesMax = 4 << 20
)

// toolConnections leaves most descriptors to storage and replication, because the budget for clients does not cover tools.
func toolConnections(descriptors uint64, known bool) int {
	if !known {
		return toolConnectionsMax
	}
	return int(min(max(descriptors/32, 1), toolConnectionsMax))
}

// controllerEndpoint serves Kafka clients on the peer port.
type controllerEndpoint struct {
	addr     net.Addr
	listener atomic.Pointer[stream.Listener] // nil until the metadata is current
	unfollow func()                          // set on a dedicated controller
}

const authorizerRemedy = "set authorizer.class.name and super.users as on the brokers"

var (
	errUnenforcedACLs = errors.New("the cluster has ACLs, but this node does not enforce them: " + authorizerRemedy)
	errOnlyNodes      = errors.New("without an authorizer, the peer port serves only tools with the nodes' certificate or login: use those, or " + authorizerRemedy)
	errAnonymous      = errors.New("a broker is secured, or has not reported its settings, so this controller serves no anonymous tool: connect to a broker, or " + authorizerRemedy)
)

// sharedSettings returns what other nodes need to know of this node's static settings.
func (r *resolved) sharedSettings() map[string]string {
	settings := meta.InheritableSettings(r.Broker)
	if r.isSecure() && !r.isController() {
		settings[meta.SecuredSetting] = "true"
	}
	return settings
}

// toolListener names the endpoint in logs and settings.
func (r *resolved) toolListener() string {
	return append(splitList(strings.ToUpper(r.ControllerListenerNames)), peerListener)[0]
}

func (r *resolved) toolsLogIn() bool {
	return r.peerAccess.Key != nil || strings.HasPrefix(r.mappedProtocol(r.toolListener()), "SASL")
}

// resolveControllerEndpoint returns the security of the endpoint, or why it is off. That is no reason to stop the node.
// A client needs everything that the peer port or the controller listener asks for.
func (r *resolved) resolveControllerEndpoint() (*security.Listener, error) {
	if r.peering == nil || r.role() == meta.RoleBroker {
		return nil, errors.New("this node does not have the controller role")
	}
	name := r.toolListener()
	protocol, sasl := r.mappedProtocol(name), r.toolsLogIn()
	restricted := r.authority.Enforcing() && !r.authority.AllowsByDefault()
	switch {
	case r.peerTLS != nil:
	case strings.HasSuffix(protocol, "SSL"):
		return nil, errors.New("the controller listener needs TLS, which the peer port does not have")
	case !sasl && !restricted && r.isSecure():
		return nil, errors.New("other listeners are secured, but the peer port has neither authentication nor ACLs that deny by default")
	}
	names := r.peerListeners()
	if name != peerListener {
		names = []string{name, peerListener}
	}
	guard, err := r.security.WithLoginFile(r.loginFile, names...).NewSharedListener(r.authority, r.Logger, r.peerTLS, sasl, names...)
	if err != nil {
		return nil, err
	}
	if guard.AcceptsUnsigned() && !r.peering.listen.loopback() {
		return nil, errUnsignedTokens
	}
	guard.FailureDelay = r.millis("connection.failed.authentication.delay.ms")
	// The list of nodes applies to tools too, so an upgrade admits no further subject. Without one, a controller listener is as in Kafka.
	if r.peerFiles != nil && name != peerListener && !r.security.ListsPeers() {
		r.peerTLS, r.peerAccess.CheckNode = r.peerFiles.SharedConfig()
	}
	return guard, nil
}

// sharePeerPort returns the access rules of the peer port at addr.
func (s *Server) sharePeerPort(addr net.Addr) peer.Access {
	s.tools.addr = addr
	access, log := s.config.peerAccess, ratelog.New(s.config.Logger, ratelog.Interval)
	access.Kafka = func(conn net.Conn, read []byte) {
		err := s.config.toolsOff
		switch l := s.tools.listener.Load(); {
		case err != nil:
		case l == nil:
			err = errors.New("this node is starting")
		case !s.config.authority.Enforcing() && access.CheckCertificate(conn) != nil:
			err = errOnlyNodes
		default:
			l.Adopt(conn, read)
			return
		}
		log.Warn("rejected a Kafka client on the peer port", "address", conn.RemoteAddr().String(), "reason", err)
		_ = conn.Close()
	}
	return access
}

// gateWithoutAuthorizer limits the endpoint to callers that have full access as nodes anyway. The brokers may
// have an authorizer, which denies access even without any ACL. sharePeerPort checks certificates.
func (s *Server) gateWithoutAuthorizer() func(principal string) error {
	c := s.config
	byCertificate := c.peerTLS != nil && c.peerAccess.Key == nil
	byLogin, node := c.toolsLogIn() && !byCertificate, c.security.PeerPrincipal(c.loginFile, c.peerLoginListeners()...)
	return func(principal string) error {
		switch {
		case security.HasOwnACLs(s.controller.Image().Access()):
			return errUnenforcedACLs
		case byLogin && principal != node:
			return errOnlyNodes
		case !byLogin && !byCertificate && c.isController() && s.controller.Image().MayHaveSecuredBroker():
			return errAnonymous
		}
		return nil
	}
}

// openControllerEndpoint follows the registration of this node.
func (s *Server) openControllerEndpoint(ctx context.Context) error {
	c, b := s.config, s.broker
	if c.toolGuard == nil {
		return nil
	}
	if !c.authority.Enforcing() {
		c.toolGuard.Gate = s.gateWithoutAuthorizer()
	}
	if err := c.toolGuard.LoadKeys(ctx); err != nil {
		c.Logger.Warn("cannot load the token keys of the controller listener", "error", err)
	}
	if c.isController() {
		b = s.openMetadataBroker()
		s.applyAddressLimits(ctx, c.value(addressLimitsSetting)) // logWarnings has reported unknown hosts
	}
	e := &listenerConfig{name: c.toolListener()}
	protocol := kafka.New(kafka.Options{Broker: b, ControllerEndpoint: true, FrameBytesMax: toolRequestBytesMax, Logger: c.Logger,
		KeyStores: &c.authority.KeyStores, ForwardKeyStores: s.forwardKeyStores})
	options := stream.Options{
		Protocol: protocol.ForListener(kafka.Listener{Name: e.name, Security: c.toolGuard}), TLS: c.toolGuard.TLS, Logger: c.Logger,
		Pool: buffer.NewPool("tool frames", 4*toolRequestBytesMax), FrameBytesMax: toolRequestBytesMax + protocol.PrefixBytes(), OversizedFrames: true, HalfClose: true,
		ConnectionsMax: min(int(c.integer("max.connections")), toolConnections(descriptorLimit())), ConnectionsPerAddressMax: int(c.integer("max.connections.per.ip")),
		IdleTimeout: c.millis("connections.max.idle.ms"),
	}
	_, err := s.listenLimited(ctx, e, options, func(_ context.Context, _ string, options stream.Options) (listener, error) {
		options.HasRoom = nil // the peer port has already spent the descriptor
		l, err := stream.Share(s.tools.addr, options)
		s.tools.listener.Store(l)
		return l, err
	})
	return err
}

func (s *Server) openMetadataBroker() *broker.Broker {
	c, image := s.config, s.controller.Image()
	b, publish := broker.NewMetadataOnly(broker.Options{
		NodeID: c.nodeID, Controller: s.cluster, Cluster: &broker.Cluster{Call: s.cluster.Call}, Defaults: c.defaults, Quorum: s.quorumStatus,
		Finalize: s.cluster.Finalize, Logger: c.Logger,
	})
	publish(image)
	s.tools.unfollow = s.controller.Subscribe(image, func(_ meta.Delta, image *meta.Image) { publish(image) })
	return b
}

func (e *controllerEndpoint) close() error {
	if l := e.listener.Load(); l != nil {
		closeStatusListeners(listenerGroup{l})
	}
	if e.unfollow != nil {
		e.unfollow()
	}
	return nil
}
