// Package native serves Ringlog's own protocol, specified in docs/internals/format/native.md.
//
// Produce requests are decoded in place and answered from the shard's thread. A subscription keeps one
// fetch open and pushes what it returns. All other requests run on goroutines, under request memory admission.
//
// This package is implementation, and can change in any release.
package native

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/broker/clientmetrics"
	"ringlog/frontend"
	"ringlog/frontend/security"
	"ringlog/internal/base/apistats"
	"ringlog/internal/base/ratelog"
	"ringlog/internal/base/stages"
	wire "ringlog/internal/nativewire"
)

// Options configures a Protocol. All fields are required.
type Options struct {
	Broker *broker.Broker
	// Memory is the request memory budget, shared with the other frontends.
	Memory *admission.Memory
	// FrameBytesMax is socket.request.max.bytes.
	FrameBytesMax int
	// AutoCreateTopics is auto.create.topics.enable, and DeleteTopics is delete.topic.enable.
	AutoCreateTopics, DeleteTopics bool
	Logger                         *slog.Logger
	// Security is nil for a listener without authentication, ACLs and quotas.
	Security *security.Listener
	// Stats is nil if nothing is counted.
	Stats *apistats.Recorder
}

// Protocol implements frontend.Protocol. Its connections must implement frontend.Pusher.
type Protocol struct {
	options    Options
	log        *ratelog.Logger
	watchers   watchers
	subscribed atomic.Int64 // partitions counted against subscribedMax
	renewable  sync.Map     // session key → *session
}

// New returns the protocol.
func New(o Options) *Protocol {
	return &Protocol{options: o, log: ratelog.New(o.Logger, ratelog.Interval)}
}

// Name implements frontend.Protocol.
func (p *Protocol) Name() string { return "native" }

// PrefixBytes implements frontend.Protocol.
func (p *Protocol) PrefixBytes() int { return wire.HeaderBytes }

// NewSession implements frontend.Protocol.
func (p *Protocol) NewSession(conn frontend.Conn) frontend.Session {
	s := &session{protocol: p, broker: p.options.Broker, conn: conn, pusher: conn.(frontend.Pusher)}
	s.timed, _ = conn.(stages.Conn)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.security = p.options.Security.NewSession(conn)
	s.stream.init(s)
	p.watchers.add(s)
	s.broker.Clients().Open(&s.client, s, clientmetrics.Now())
	return s
}
