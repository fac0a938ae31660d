package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"time"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/frontend"
	"ringlog/frontend/security"
	"ringlog/internal/base/logqueue"
	"ringlog/internal/base/ratelog"
	"ringlog/internal/base/stages"
	"ringlog/internal/base/stripe"
	"ringlog/meta"
)

// frameBytesMaxDefault is socket.request.max.bytes of Kafka.
const frameBytesMaxDefault = 100 << 20

// clockLogInterval is the time between two warnings about clocks of producers, which are wrong
// all the time when they are wrong.
const clockLogInterval = time.Minute

// Options configures a Protocol. Zero values are replaced by the defaults.
type Options struct {
	// Broker does what requests ask for. Required unless StatusOnly is set.
	Broker *broker.Broker
	// FrameBytesMax is socket.request.max.bytes: a larger frame closes its
	// connection before memory is taken for it. The default is 100 MiB.
	FrameBytesMax int
	// ControlBytesMax bounds requests other than Produce and Fetch. The default is 32 MiB.
	ControlBytesMax int
	// GroupsBytesMax is the broker's limit on groups. A request may name as many as fit into it.
	GroupsBytesMax int64
	// TelemetryBytesMax is telemetry.max.bytes. The default is 1 MiB.
	TelemetryBytesMax int
	// AutoCreateTopics is auto.create.topics.enable: Metadata may create topics.
	AutoCreateTopics bool
	// TopicDeletionDisabled is delete.topic.enable=false.
	TopicDeletionDisabled bool
	// StreamsProtocolDisabled is group.coordinator.rebalance.protocols without streams.
	StreamsProtocolDisabled bool
	// ConsumerProtocolDisabled is group.coordinator.rebalance.protocols without consumer.
	ConsumerProtocolDisabled bool
	// FetchSessionsMax is max.incremental.fetch.session.cache.slots; FetchSessionsOff makes
	// none. The default is 1,000.
	FetchSessionsMax int
	// RequestMemoryBytes bounds what the large requests of all connections hold on the Go
	// heap together: decoded bodies, and answers until they are sent. The default is 64 MiB.
	RequestMemoryBytes int64
	// Mirrors may be nil.
	Mirrors Mirrors
	// UnlistedLogs may be nil.
	UnlistedLogs UnlistedLogs
	// StatusOnly serves only logins and Health. Any other request closes its connection, so that clients try another broker.
	StatusOnly bool
	// ControllerEndpoint serves only the admin requests of a controller listener (KIP-919).
	ControllerEndpoint bool
	// CloseOnFailedLogin closes the connection instead of reporting the failure, which clients do not retry. It is for a broker
	// that does not know all credentials.
	CloseOnFailedLogin bool
	// Health encodes the broker's facts for `ringlog cluster status`. It may be nil.
	Health json.Marshaler
	// ResumeExpiry serves `ringlog cluster expiry resume`. It may be nil.
	ResumeExpiry ExpiryResumer
	// KeyStores serves the key store settings of this node's listeners. It may be nil.
	KeyStores *security.KeyStores
	// ForwardKeyStores has the node that an alteration names apply it to its KeyStores. If it is nil, such changes are rejected.
	ForwardKeyStores func(ctx context.Context, a *meta.ConfigAlteration, validateOnly bool) error
	// Logger gets rate-limited warnings about refused requests and caught
	// panics. The default discards them.
	Logger *slog.Logger
}

// FetchSessionsOff in Options.FetchSessionsMax has every fetch name all its partitions.
const FetchSessionsOff = -1

// Protocol is the Kafka protocol of one listener: frontend.Protocol. Safe for
// concurrent use.
type Protocol struct {
	broker             *broker.Broker
	frameBytesMax      int
	controlBytesMax    int
	controlElementsMax int
	telemetryBytesMax  int
	autoCreateTopics   bool
	deleteTopics       bool
	streamsProtocol    bool
	consumerProtocol   bool
	mirrors            Mirrors
	unlistedLogs       UnlistedLogs
	statusOnly         bool
	controllerEndpoint bool
	closeOnFailedLogin bool
	resumeExpiry       ExpiryResumer
	health             json.Marshaler
	log                *ratelog.Logger
	clockLogger        *ratelog.Logger
	logLevel           *logqueue.Level // nil if the level cannot change
	unleveledLogger    *slog.Logger
	keyStores          *security.KeyStores
	forwardKeyStores   func(ctx context.Context, a *meta.ConfigAlteration, validateOnly bool) error
	crowdedLogger      *ratelog.Logger
	metrics            Metrics
	sessions           *fetchSessions
	shares             *shareSessions
	memory             *admission.Memory
	copies             *stripe.Gauge // bytes of requests that wait as copies
}

// New returns the protocol.
func New(o Options) *Protocol {
	if o.Broker == nil && !o.StatusOnly {
		panic("kafka: Options.Broker is nil")
	}
	if o.FrameBytesMax == 0 {
		o.FrameBytesMax = frameBytesMaxDefault
	}
	if o.FetchSessionsMax == 0 {
		o.FetchSessionsMax = fetchSessionsDefault
	}
	if o.RequestMemoryBytes == 0 {
		o.RequestMemoryBytes = requestMemoryDefault
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return &Protocol{
		copies:             stripe.NewGauge(copiesBytesMax),
		broker:             o.Broker,
		shares:             new(shareSessions),
		frameBytesMax:      o.FrameBytesMax,
		controlBytesMax:    cmp.Or(o.ControlBytesMax, controlBytesMaxDefault),
		controlElementsMax: controlElementsMax(o.GroupsBytesMax),
		telemetryBytesMax:  cmp.Or(o.TelemetryBytesMax, telemetryBytesDefault),
		autoCreateTopics:   o.AutoCreateTopics,
		deleteTopics:       !o.TopicDeletionDisabled,
		streamsProtocol:    !o.StreamsProtocolDisabled,
		consumerProtocol:   !o.ConsumerProtocolDisabled,
		mirrors:            o.Mirrors,
		unlistedLogs:       o.UnlistedLogs,
		statusOnly:         o.StatusOnly,
		controllerEndpoint: o.ControllerEndpoint,
		closeOnFailedLogin: o.CloseOnFailedLogin,
		resumeExpiry:       o.ResumeExpiry,
		health:             o.Health,
		log:                ratelog.New(o.Logger, ratelog.Interval),
		clockLogger:        ratelog.New(o.Logger, clockLogInterval),
		logLevel:           logqueue.LevelOf(o.Logger),
		unleveledLogger:    logqueue.WithoutLevel(o.Logger),
		keyStores:          o.KeyStores,
		forwardKeyStores:   o.ForwardKeyStores,
		crowdedLogger:      ratelog.New(o.Logger, crowdedLogInterval),
		sessions:           new(newFetchSessions(max(o.FetchSessionsMax, 0))),
		memory:             admission.New(o.RequestMemoryBytes),
	}
}

// Name implements frontend.Protocol.
func (p *Protocol) Name() string { return "kafka" }

// PrefixBytes implements frontend.Protocol.
func (p *Protocol) PrefixBytes() int { return lengthBytes }

// Metrics returns the counters of all sessions.
func (p *Protocol) Metrics() *Metrics { return &p.metrics }

// NewSession implements frontend.Protocol.
func (p *Protocol) NewSession(conn frontend.Conn) frontend.Session {
	s := &session{protocol: p, conn: conn}
	s.timed, _ = conn.(stages.Conn)
	if delegated, is := conn.(security.DelegatedConn); is {
		s.security, s.relayed = delegated.User(), true
	}
	s.waiting.copies = p.copies.NewPart()
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	p.metrics.Sessions.Add(1)
	if !p.statusOnly {
		p.broker.Clients().Open(&s.client, s, instant())
	}
	return s
}
