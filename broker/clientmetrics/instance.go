package clientmetrics

import (
	"crypto/rand"
	"errors"
	"strings"
	"time"

	"ringlog/meta"
	"ringlog/record"
)

// The errors of Subscribe and Push.
var (
	ErrThrottled    = errors.New("client metrics: the request came too early")
	ErrInstance     = errors.New("client metrics: the instance id is reserved, or the instance has terminated")
	ErrSubscription = errors.New("client metrics: unknown subscription id")
	ErrCompression  = errors.New("client metrics: unknown compression type")
	ErrTooLarge     = errors.New("client metrics: the payload exceeds telemetry.max.bytes")
	ErrPayload      = errors.New("client metrics: malformed payload")
)

// instance is the client instance that used a connection last.
type instance struct {
	id     [16]byte
	source *budget

	assignedFrom   *subscriptions
	subscriptionID int32
	subscribed     bool
	interval       time.Duration
	// A request before its time is throttled.
	nextSubscribe, nextPush time.Duration
	terminated              bool

	pushed   bool
	pushedAt time.Duration
	values   values
}

// nextAfter allows a request 2 % early, because clients' clocks drift and Java's counts whole milliseconds.
func (in *instance) nextAfter(now time.Duration) time.Duration {
	return now + in.interval - in.interval/50
}

// Request has what both APIs need.
type Request struct {
	Now           time.Duration
	Instance      [16]byte
	Subscriptions []*meta.MetricsSubscription
}

// Push is a PushTelemetry request.
type Push struct {
	Request
	SubscriptionID int32
	Terminating    bool
	Codec          record.Codec
	Payload        []byte
	BytesMax       int
}

// admit charges a request and returns its instance. REQUIRES: c.mu is held.
func (c *Conn) admit(r Request) (*instance, error) {
	in := c.instance
	if in == nil || in.id != r.Instance {
		id, _, _ := c.identify()
		in = &instance{id: r.Instance, source: c.registry.sources.of(id)}
	}
	if c.exhausted(in.source, r.Now) {
		return nil, ErrThrottled
	}
	c.charge(in.source, r.Now, requestBytes)
	if c.instance = in; in.assignedFrom != c.registry.parse(r.Subscriptions) {
		c.assign(r)
		in.nextSubscribe, in.nextPush = 0, 0
	}
	return in, nil
}

func (c *Conn) assign(r Request) Assignment {
	id, port, _ := c.identify()
	in := c.instance
	in.assignedFrom = c.registry.parse(r.Subscriptions)
	a := in.assignedFrom.assign(in.id, id, port)
	in.subscriptionID, in.subscribed, in.interval = a.ID, len(a.Metrics) > 0, time.Duration(a.IntervalMillis)*time.Millisecond
	in.pushed = in.pushed && in.subscribed
	return a
}

// logsInstanceID recognizes librdkafka, which writes a new id to standard error and needs none until it pushes.
func (c *Conn) logsInstanceID() bool {
	id, _ := c.peer.Identity()
	return strings.HasPrefix(id.Software, "confluent-kafka-") || strings.Contains(id.Software+" "+id.Version, "rdkafka")
}

// Subscribe serves GetTelemetrySubscriptions. A client without an instance id gets one; librdkafka only once a
// subscription exists.
func (c *Conn) Subscribe(r Request) (Assignment, error) {
	if r.Instance == [16]byte{} && (len(r.Subscriptions) > 0 || !c.logsInstanceID()) {
		rand.Read(r.Instance[:])
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	in, err := c.admit(r)
	if err != nil || r.Now < in.nextSubscribe {
		return Assignment{}, ErrThrottled
	}
	a := c.assign(r)
	in.nextSubscribe, in.nextPush = in.nextAfter(r.Now), 0 // clients jitter their first push
	return a, nil
}

// Push serves PushTelemetry.
func (c *Conn) Push(p Push) error {
	if p.Instance == [16]byte{} || p.Instance == [16]byte{15: 1} {
		return ErrInstance
	}
	c.mu.Lock()
	in, err := c.admit(p.Request)
	if err == nil {
		err = in.accept(p)
	}
	wanted := err == nil && in.subscribed && len(p.Payload) > 0
	c.mu.Unlock() // a report must not wait for a decoder
	if !wanted {
		return err
	}
	decoders <- struct{}{}
	decoded, err := c.decode(p, in.source)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	in.values, in.pushedAt, in.pushed = decoded, p.Now, true
	return nil
}

// accept makes Kafka's checks, in Kafka's order.
func (in *instance) accept(p Push) error {
	switch {
	case in.terminated:
		return ErrInstance
	case p.Now < in.nextPush && !p.Terminating:
		return ErrThrottled
	}
	in.nextSubscribe, in.nextPush = in.nextAfter(p.Now), in.nextAfter(p.Now)
	in.terminated = p.Terminating
	switch {
	case p.SubscriptionID != in.subscriptionID:
		in.nextSubscribe = 0
		return ErrSubscription
	case !p.Codec.Known():
		in.nextSubscribe = 0
		return ErrCompression
	case len(p.Payload) > p.BytesMax:
		return ErrTooLarge
	}
	return nil
}
