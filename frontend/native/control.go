package native

import (
	"context"
	"fmt"
	"time"

	"ringlog/broker/admission"
	"ringlog/buffer"
	"ringlog/frontend"
	"ringlog/internal/base/limits"
	wire "ringlog/internal/nativewire"
)

const (
	controlsMax    = 64 // concurrent control requests per connection
	requestTimeout = 30 * time.Second
	decodedFactor  = 64 // heap bytes per request byte, response included
)

type handler func(c *call, ctx context.Context) (wire.Message, error)

var handlers = map[wire.Kind]handler{
	wire.KindAuthenticate:    (*call).authenticate,
	wire.KindSession:         handle((*call).describeSession),
	wire.KindRenewSession:    handle((*call).renewSession),
	wire.KindMetadata:        handle((*call).metadata),
	wire.KindCreateTopic:     handle((*call).createTopic),
	wire.KindCreateTopicV2:   handle((*call).createTopicV2),
	wire.KindPrepareDelete:   handle((*call).prepareDelete),
	wire.KindDeleteTopic:     handle((*call).deleteTopic),
	wire.KindDescribeGroup:   handle((*call).describeGroup),
	wire.KindGroupSession:    handle((*call).groupSession),
	wire.KindInitProducer:    handle((*call).initProducer),
	wire.KindListOffsets:     handle((*call).listOffsets),
	wire.KindFindCoordinator: handle((*call).findCoordinator),
	wire.KindHeartbeat:       handle((*call).heartbeat),
	wire.KindQueueHeartbeat:  handle((*call).queueHeartbeat),
	wire.KindAcquire:         handle((*call).acquire),
	wire.KindExchange:        handle((*call).exchange),
	wire.KindAcknowledge:     handle((*call).acknowledge),
	wire.KindCountDead:       handle((*call).countDead),
	wire.KindListDead:        handle((*call).listDead),
	wire.KindRedrive:         handle((*call).redrive),
	wire.KindCommit:          handle((*call).commit),
	wire.KindCommitted:       handle((*call).committed),
	wire.KindTxnCommit:       handle((*call).txnCommit),
	wire.KindEndTxn:          handle((*call).endTxn),
	wire.KindListTopics:      handle((*call).listTopics),
	wire.KindEpochEnd:        handle((*call).epochEnds),
	wire.KindHeartbeatV2:     handle((*call).heartbeatV2),
	wire.KindCommitV2:        handle((*call).commitV2),
	wire.KindCommittedV2:     handle((*call).committedV2),
}

// handle adds decoding to a method that takes a typed request.
func handle[T any, M interface {
	*T
	wire.Message
}](serve func(*call, context.Context, M) (wire.Message, error)) handler {
	return func(c *call, ctx context.Context) (wire.Message, error) {
		request := M(new(T))
		if err := c.decode(ctx, request); err != nil {
			return nil, err
		}
		if err := c.catchUp(ctx); err != nil {
			return nil, err
		}
		if err := c.authorize(request); err != nil {
			return nil, err
		}
		return serve(c, ctx, request)
	}
}

// catchUp waits for metadata that the broker may have missed, and then checks the login again.
func (c *call) catchUp(ctx context.Context) error {
	if c.broker.Current() {
		return nil
	}
	_ = c.broker.AwaitCurrent(ctx) // a broker that stays behind must still tell its clients of the others
	return c.security.Admit(false)
}

// call is one control request.
type call struct {
	*session
	header  wire.Header
	frame   *buffer.Buffer
	body    []byte
	holding admission.Holding
	// freeBytes is what the call may hold without admission: its share of the connection's allowance.
	freeBytes int
}

func (s *session) control(h wire.Header, frame *buffer.Buffer, body []byte) {
	serve, known := handlers[h.Kind]
	switch {
	case !known:
		s.respond(h, nil, fmt.Errorf("%w: frame kind %d", wire.CodeUnsupported, h.Kind))
	case limits.NativeRequests.CountIf(s.controls.Load() >= controlsMax):
		s.respond(h, nil, fmt.Errorf("%w: %d requests in progress on this connection", wire.CodeUnavailable, controlsMax))
	default:
		frame.Retain()
		s.slots.reserve(s.conn)
		c := &call{session: s, header: h, frame: frame, body: body, freeBytes: admission.SmallBytes >> s.controls.Add(1)}
		go c.run(serve)
	}
}

func (c *call) run(serve handler) {
	reply := frontend.Reply{Release: c.release}
	defer func() { c.slots.complete(reply) }()
	defer c.contain()
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	began := time.Now()
	response, err := serve(c, ctx)
	c.count(began, response, err)
	out := appendResponse(new(wire.Codec), nil, c.header, response, err)
	if c.holding.Bytes() > 0 || len(out) > c.freeBytes {
		c.protocol.options.Memory.Answered(&c.holding, c.conn, int64(cap(out)))
	}
	reply.Parts = [][]byte{out}
}

func (c *call) decode(ctx context.Context, request wire.Message) error {
	defer c.frame.Release()
	if err := c.admit(ctx, len(c.body)*decodedFactor); err != nil {
		return err
	}
	return new(wire.Codec).Decode(c.body, request)
}

// admit waits until the call may hold that many bytes in total.
func (c *call) admit(ctx context.Context, bytes int) error {
	if bytes <= max(c.freeBytes, int(c.holding.Bytes())) {
		return nil
	}
	memory := c.protocol.options.Memory
	memory.Give(&c.holding) // waiting while holding memory could deadlock
	return memory.Take(ctx, &c.holding, int64(bytes))
}

func (c *call) release() {
	c.protocol.options.Memory.Give(&c.holding)
	c.controls.Add(-1)
}
