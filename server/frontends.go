package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"ringlog/extension"
	"ringlog/extension/gateway"
	"ringlog/frontend/kafka"
	"ringlog/internal/base/apistats"
	"ringlog/internal/base/ratelog"
	"ringlog/net/stream"
)

// added is a frontend that reaches the log through the gateway: the HTTP frontend or one of Config.Frontends.
type added struct {
	extension.Frontend
	listenerConfig *listenerConfig
	setting        string // that errors name
}

var frontendName = regexp.MustCompile(`^[A-Z][A-Z0-9_]*$`)

// clientEndpoints returns the Kafka listeners, followed by those of the other frontends.
func (r *resolved) clientEndpoints() []*listenerConfig {
	all := slices.Clone(r.listeners)
	if r.native != nil {
		all = append(all, r.native)
	}
	for _, a := range r.added {
		all = append(all, a.listenerConfig)
	}
	return all
}

// resolveAdded fills in the added frontends. REQUIRES: the Kafka and native listeners are resolved.
func (r *resolved) resolveAdded() error {
	faults := []error{r.resolveHTTP()}
	for _, f := range r.Frontends {
		faults = append(faults, r.addFrontend(f, fmt.Sprintf("frontend %q", f.Name)))
	}
	return errors.Join(faults...)
}

func (r *resolved) addFrontend(f extension.Frontend, setting string) (err error) {
	e, others := &listenerConfig{name: strings.ToUpper(f.Name)}, r.clientEndpoints()
	e.listen, err = parseAddress(f.Addr)
	admin, _ := parseAddress(r.AdminAddr)
	switch {
	case err != nil:
	case !frontendName.MatchString(e.name):
		err = errors.New("the name must be a letter followed by letters, digits and underscores")
	case (f.Protocol == nil) == (f.HTTP == nil):
		err = errors.New("exactly one of Protocol and HTTP must be set")
	case slices.Contains(securityProtocols, e.name), e.name == adminListener, e.name == peerListener, r.isControllerListener(e.name),
		slices.ContainsFunc(others, func(other *listenerConfig) bool { return other.name == e.name }):
		err = fmt.Errorf("the listener name %s is reserved or already in use", e.name)
	case admin.clashes(e.listen), slices.ContainsFunc(others, func(other *listenerConfig) bool { return other.listen.clashes(e.listen) }):
		err = fmt.Errorf("%q is already the address of another listener: each needs a port of its own", f.Addr)
	default:
		r.added = append(r.added, added{f, e, setting})
	}
	return inSetting(setting, err)
}

// probeAddedPorts is probePort for the added frontends.
func (s *Server) probeAddedPorts(ctx context.Context) error {
	for _, a := range s.config.added {
		socket, err := new(net.ListenConfig).Listen(ctx, "tcp", a.listenerConfig.listen.String())
		if err == nil {
			err = socket.Close()
		}
		if err != nil {
			return &SettingError{a.setting, fmt.Errorf("server: %s: %w", a.setting, err)}
		}
	}
	return nil
}

// Log gives this process access to all topics, without a socket. No ACLs or quotas apply. It is nil on a dedicated controller.
func (s *Server) Log() extension.Log {
	if s.config.isController() {
		return nil
	}
	return s.gateway.Load().Local()
}

// FrontendAddr returns the address of the listener with that name, such as "HTTP", or nil if there is none.
func (s *Server) FrontendAddr(name string) net.Addr {
	at := slices.IndexFunc(s.config.clientEndpoints(), func(e *listenerConfig) bool { return strings.EqualFold(e.name, name) })
	if at < 0 {
		return nil
	}
	return s.listener.(listenerGroup)[at].Addr()
}

// openGateway shares the Kafka frontend's request memory and metrics with the others.
func (s *Server) openGateway() {
	metrics := s.kafka.Metrics()
	metrics.Stripe()
	s.stats = &apistats.Recorder{
		Observe: metrics.Observe, Panics: &metrics.Panics, SkewedBatches: &metrics.SkewedBatches, OffsetsCommitted: &metrics.OffsetsCommitted,
		ClockLogger: ratelog.New(s.config.Logger, time.Minute),
	}
	options := gateway.Options{
		Broker: s.broker, Memory: s.kafka.Admission(), Stats: s.stats, Logger: s.config.Logger,
		AutoCreateTopics: s.config.boolean("auto.create.topics.enable"), DeleteTopics: s.config.boolean("delete.topic.enable"),
		Relay: gateway.RelayOptions{Authority: s.config.authority, Frames: s.pools.frames, NewSession: s.kafka.NewSession},
	}
	g := gateway.New(options)
	s.gateway.Store(g)
	go g.AdoptLetters()
}

// listenFunc starts to serve at addr.
type listenFunc func(ctx context.Context, addr string, options stream.Options) (listener, error)

// frontendOf returns what a client listener serves. The Kafka and native frontends do their own authorization and
// panic recovery, which spares them the gateway's copies and lets them run on event loops.
func (s *Server) frontendOf(e *listenerConfig, options stream.Options) (f extension.Frontend, viaGateway bool) {
	if at := slices.IndexFunc(s.config.added, func(a added) bool { return a.listenerConfig == e }); at >= 0 {
		return s.config.added[at].Frontend, true
	}
	f = extension.Frontend{Name: e.name, Addr: e.listen.String()}
	if advertised := e.advertise(e.listen); e == s.config.native {
		f.Protocol = s.nativeProtocol(options)
	} else {
		f.Protocol = s.kafka.ForListener(kafka.Listener{Name: e.name, Host: advertised.host, Port: int32(advertised.port), Security: e.guard})
	}
	return f, false
}

// listenFrontends starts a listener for each of clientEndpoints, in that order.
func (s *Server) listenFrontends(ctx context.Context, options stream.Options) (listener, error) {
	options.Metrics = new(stream.Metrics)
	options.Metrics.Stripe()
	s.descriptors.serving.Store(true)
	s.applyAddressLimits(ctx, s.config.value(addressLimitsSetting)) // logWarnings has reported unknown hosts
	var group listenerGroup
	for i, e := range s.config.clientEndpoints() {
		f, viaGateway := s.frontendOf(e, options)
		listen := s.listen
		if viaGateway {
			listen = func(ctx context.Context, addr string, options stream.Options) (listener, error) {
				return s.gateway.Load().Listen(ctx, addr, f, e.guard, options)
			}
		}
		options.Protocol, options.TLS = f.Protocol, e.guard.TLS
		l, err := s.listenLimited(ctx, e, options, listen)
		if err != nil {
			return nil, errors.Join(inSetting("listener "+e.name, err), group.Shutdown(ctx))
		}
		group = append(group, l)
		if i > 0 || len(s.config.listeners) > 1 {
			advertised := e.advertise(address{port: uint16(l.Addr().(*net.TCPAddr).Port)})
			s.config.Logger.Info("listener started", "name", e.name, "address", l.Addr().String(), "advertised", advertised.String())
		}
		s.warnIfExposed(e, l)
	}
	return group, nil
}
