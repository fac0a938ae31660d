package kafka

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker"
	"ringlog/broker/admission"
	"ringlog/frontend"
	"ringlog/frontend/security"
)

// errPanicked closes a connection whose request hit a fault of ours.
var errPanicked = errors.New("kafka: internal error")

// gate lets the second of two arrivals through. A turn may come on the
// connection's writer while Receive is still storing the Turn it was given:
// whoever comes last starts the work, and nobody waits.
type gate struct{ arrivals atomic.Int32 }

// arrive reports whether the caller is the second one, and readies the gate for
// its next use if so.
func (g *gate) arrive() bool {
	if g.arrivals.Add(1) < 2 {
		return false
	}
	g.arrivals.Store(0)
	return true
}

// call is one request on its way through a handler.
type call struct {
	session       *session
	api           *api
	version       int16
	correlationID int32
	clientID      string
	receivedAt    time.Duration
	// body is nil until it is decoded, from waiting.
	body    kmsg.Request
	waiting waiting
	holding admission.Holding
	// refused is why the request is answered with an error whatever it asks; only
	// ApiVersions knows it.
	refused error
	// fetched is set by a ShareFetch that sends its own response.
	fetched *shareFetched
	// audited is set if a guard supervises the request; see access.
	audited *security.Session

	turn frontend.Turn
	gate gate
}

// start takes the request's place in the order of replies; the handler runs
// when all earlier replies were written. Without a body it decodes that of r first, whose frame
// it takes over.
func (s *session) start(r *request, body kmsg.Request, refused error) {
	c := &call{session: s, api: r.api, version: r.version, correlationID: r.correlationID, clientID: s.clientID, receivedAt: r.receivedAt, body: body, refused: refused}
	if body == nil {
		s.waiting.add(&c.waiting, r)
		s.hurry()
	}
	if c.api.farewell {
		s.waiting.expect(c)
	}
	c.turn = s.conn.Turn(c.onTurn)
	c.onTurn()
}

// onTurn is called when the turn comes and when Receive has stored it. The
// handler gets a goroutine of its own because it may wait (for the metadata
// quorum, for a disk) and the connection's writer must not.
func (c *call) onTurn() {
	if c.gate.arrive() && c.session.waiting.begin(c) {
		go c.run()
	}
}

// carryOut does what a client has asked before it hung up, behind what is being done already, and nobody hears the answers. A consumer that
// is closed in a hurry (Java's close(Duration.ZERO)) sends its last commit, and that it leaves its group, and is gone. As in
// Kafka that holds: else records would be read again, and its partitions by nobody until its session has timed out.
func (s *session) carryOut(farewells []*call) {
	s.waiting.begun.Wait() // not for long: the session's context has ended, and only memory is waited for
	for _, c := range farewells {
		s.waiting.begun.Add(1)
		c.run()
	}
}

func (c *call) run() {
	if c.api.farewell {
		defer c.session.waiting.begun.Done()
	}
	key := int16(c.api.key)
	memory := c.session.protocol.memory
	returned := false
	defer func() {
		if !returned { // before contain ends the connection
			memory.Give(&c.holding)
		}
	}()
	defer c.session.contain(key, c.version)
	if !c.decode() || !c.catchUp() {
		return
	}
	if c.api.answerBytes != nil {
		if bytes := c.api.answerBytes(c); bytes > max(c.holding.Bytes(), smallRequestBytes) {
			memory.Give(&c.holding) // all at once, or two that hold some could wait for each other
			if memory.Take(c.session.ctx, &c.holding, bytes) != nil {
				return // the connection is gone
			}
		}
	}
	if c.api.waitsForOthers {
		memory.Give(&c.holding) // else those that it waits for might wait for this memory
	}
	response := c.handle()
	out := c.session.protocol.newReply(key, c.correlationID, response.IsFlexible(), c.receivedAt)
	if c.fetched != nil {
		c.fetched.send(c, response.(*kmsg.ShareFetchResponse), out)
		returned = true
		return
	}
	out.buf = appendResponse(out.buf, response)
	returned = true
	if out.bytes() <= smallRequestBytes {
		memory.Give(&c.holding)
		out.send(c.turn, nil)
		return
	}
	memory.Answered(&c.holding, c.session.conn, int64(out.bytes()))
	out.send(c.turn, c.onSent)
}

// catchUp waits for metadata that the broker may have missed, and then checks the login again. False ends the call.
func (c *call) catchUp() bool {
	s := c.session
	b := s.protocol.broker
	if b == nil || b.Current() {
		return true
	}
	_ = b.AwaitCurrent(s.ctx) // a broker that stays behind must still tell its clients of the others
	err := s.security.Admit(allowedBeforeAuthentication(c.api.key))
	if err != nil {
		s.conn.Close(err)
	}
	return err == nil
}

// errHurried ends a wait for other clients. All clients know it, and join again.
var errHurried = fmt.Errorf("%w: retry, because large requests are queued after this one", broker.ErrNotCoordinator)

// handle runs the handler. What waits for requests of other clients does so until hurry ends it.
func (c *call) handle() kmsg.Response {
	s := c.session
	if !c.api.waitsForOthers {
		return c.api.handle(s.ctx, c)
	}
	ctx, cancel := context.WithCancelCause(s.ctx)
	defer cancel(nil)
	s.noteJoining(c.api.key, cancel)
	defer s.noteJoining(c.api.key, nil)
	s.hurry() // for those that came before
	s.hurryAfterInput()
	return c.api.handle(ctx, c)
}

func (s *session) noteJoining(key kmsg.Key, cancel context.CancelCauseFunc) {
	s.joining.Lock()
	defer s.joining.Unlock()
	s.joining.key, s.joining.cancel = key, cancel
}

// within bounds what is done for a request by the time that its client gives it; 0 and less say nothing.
func within(ctx context.Context, timeoutMillis int32) (context.Context, context.CancelFunc) {
	if timeoutMillis <= 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, time.Duration(timeoutMillis)*time.Millisecond)
}

// onSent is called when a large answer is sent, or never will be.
func (c *call) onSent() { c.session.protocol.memory.Give(&c.holding) }

// decode decodes a body that waited; false ends the call. What is wrong with the body ends the
// connection, after the replies before it.
func (c *call) decode() bool {
	s := c.session
	if c.body != nil {
		return true
	}
	defer s.waiting.release(&c.waiting)
	if s.ctx.Err() != nil && !c.api.farewell {
		return false // nobody would hear the answer
	}
	if bytes := int64(len(c.waiting.body)) * decodedFactor; bytes > smallRequestBytes {
		if c.takeMemory(bytes) != nil {
			return false
		}
	}
	r := request{requestHeader: requestHeader{key: int16(c.api.key), version: c.version}, api: c.api, body: c.waiting.body}
	body, err := decodeBody(&r)
	if err != nil {
		s.protocol.refused(s, &r, c.clientID, err)
		s.conn.Close(err)
		return false
	}
	c.body = body
	return true
}

// takeMemory waits for memory until the connection ends, and for a farewell some time longer.
func (c *call) takeMemory(bytes int64) error {
	memory := c.session.protocol.memory
	err := memory.Take(c.session.ctx, &c.holding, bytes)
	if err == nil || !c.api.farewell {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), farewellWaitMax)
	defer cancel()
	return memory.Take(ctx, &c.holding, bytes)
}

// contain is deferred by whatever runs on behalf of one connection outside of
// Receive: a panic there ends that connection and nothing else.
func (s *session) contain(key, version int16) {
	if cause := recover(); cause != nil {
		s.conn.Close(s.protocol.panicked(key, version, cause))
	}
}

// panicked counts and logs a panic and returns the reason for closing the one
// connection that it costs.
func (p *Protocol) panicked(key, version int16, cause any) error {
	p.metrics.Panics.Add(1)
	p.log.Error("request handler panicked", "api", kmsg.NameForKey(key), "key", key, "version", version,
		"cause", cause, "stack", string(debug.Stack()))
	return fmt.Errorf("%w in %s version %d", errPanicked, kmsg.NameForKey(key), version)
}

// refused counts and logs a request that closes its connection.
func (p *Protocol) refused(s *session, r *request, clientID string, err error) {
	switch {
	case errors.Is(err, errPanicked): // counted already
	case errors.Is(err, ErrUnsupported):
		p.metrics.Unsupported.Add(1)
	case errors.Is(err, errCutOff):
		p.metrics.CutOff.Add(1)
	default:
		p.metrics.Malformed.Add(1)
	}
	library := ""
	if known := s.software.Load(); known != nil {
		library = known.name + " " + known.version
	}
	p.log.Warn("request refused, closing its connection", "peer", s.conn.RemoteAddr(), "client_id", clip(clientID), "software", library,
		"key", r.key, "version", r.version, "bytes", len(r.body), "error", err)
}
