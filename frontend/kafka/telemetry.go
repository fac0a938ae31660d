package kafka

// GetTelemetrySubscriptions (key 71) and PushTelemetry (key 72): version 0 (KIP-714). As in Kafka, they need no ACL.

import (
	"context"
	"encoding/json"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ringlog/broker/clientmetrics"
	"ringlog/internal/adminwire"
	"ringlog/record"
)

const (
	telemetryBytesDefault = 1 << 20
	// telemetryEnvelopeBytes is the part of a request's size limit that is kept for the fields around the payload.
	telemetryEnvelopeBytes = 64
	telemetryBytesLimit    = 1_900_000 // below controlBodyBytesMax
)

// telemetryCodecs are in order of preference.
var telemetryCodecs = []int8{int8(record.CodecZstd), int8(record.CodecLZ4), int8(record.CodecGzip), int8(record.CodecSnappy)}

func (p *Protocol) telemetryLimit() int {
	return min(p.telemetryBytesMax, telemetryBytesLimit, p.controlBytesMax-telemetryEnvelopeBytes)
}

func (s *session) telemetryRequest(instance [16]byte) clientmetrics.Request {
	return clientmetrics.Request{Now: instant(), Instance: instance, Subscriptions: s.protocol.broker.Image().MetricsSubscriptions()}
}

func getTelemetrySubscriptions(_ context.Context, c *call, request *kmsg.GetTelemetrySubscriptionsRequest, response *kmsg.GetTelemetrySubscriptionsResponse) {
	a, err := c.session.client.Subscribe(c.session.telemetryRequest(request.ClientInstanceID))
	if response.ErrorCode = c.failed(err); err != nil {
		return
	}
	response.ClientInstanceID, response.SubscriptionID = a.Instance, a.ID
	response.RequestedMetrics, response.PushIntervalMillis = a.Metrics, a.IntervalMillis
	response.AcceptedCompressionTypes, response.DeltaTemporality = telemetryCodecs, true
	response.TelemetryMaxBytes = int32(c.session.protocol.telemetryLimit())
}

func pushTelemetry(_ context.Context, c *call, request *kmsg.PushTelemetryRequest, response *kmsg.PushTelemetryResponse) {
	response.ErrorCode = c.failed(c.session.client.Push(c.session.pushOf(request)))
}

func (s *session) pushOf(request *kmsg.PushTelemetryRequest) clientmetrics.Push {
	return clientmetrics.Push{
		Request: s.telemetryRequest(request.ClientInstanceID), SubscriptionID: request.SubscriptionID, Terminating: request.Terminating,
		Codec: record.Codec(request.CompressionType), Payload: request.Metrics, BytesMax: s.protocol.telemetryLimit(),
	}
}

// directPushBytesMax bounds the requests that pushDirectly considers.
const directPushBytesMax = 4 << 10

// pushDirectly serves a regular push inside Receive and takes over its frame, because waking a goroutine costs more
// than the push. It returns false for one that needs pushTelemetry.
func (s *session) pushDirectly(r *request) bool {
	var request kmsg.PushTelemetryRequest
	if len(r.body) > directPushBytesMax || request.ReadFrom(r.body) != nil || !s.client.TryPush(s.pushOf(&request)) {
		return false
	}
	r.frame.Release()
	if s.security.HasQuotas() {
		s.security.ChargeTime(s.clientID, instant()-r.receivedAt)
	}
	response := kmsg.PushTelemetryResponse{ThrottleMillis: s.throttleMillis()}
	out := s.protocol.newReply(r.key, r.correlationID, true, r.receivedAt)
	out.buf = response.AppendTo(out.buf)
	out.send(s.conn.Turn(nil), nil)
	return true
}

// clientsListingBytes is the request memory that a listing of clients takes for each connection.
const clientsListingBytes = 2 << 10

func clientsFilter(request *kmsg.ListConfigResourcesRequest) (filter string, tagged bool) {
	request.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == adminwire.ClientsTag {
			filter, tagged = string(value), true
		}
	})
	return filter, tagged
}

// serveClientsTag serves `ringlog clients`. The request has been authorized: it needs DescribeConfigs on the cluster.
func serveClientsTag(ctx context.Context, c *call, request *kmsg.ListConfigResourcesRequest, response *kmsg.Tags) {
	filter, tagged := clientsFilter(request)
	if !tagged {
		return
	}
	p := c.session.protocol
	bytes := max(c.holding.Bytes(), int64(p.broker.Clients().Len())*clientsListingBytes)
	if p.memory.Give(&c.holding); p.memory.Take(ctx, &c.holding, bytes) != nil {
		return // the connection is gone
	}
	if encoded, err := json.Marshal(p.broker.ListClients(filter)); err == nil {
		response.Set(adminwire.ClientsTag, encoded)
	}
}

// Identity implements clientmetrics.Peer.
func (s *session) Identity() (id clientmetrics.Identity, ok bool) {
	clientID := s.firstClientID.Load() // orders the reads below after the session's setup
	if clientID == nil || s.relayed {
		return id, false
	}
	id.ClientID, id.Principal = *clientID, s.security.Principal()
	if known := s.software.Load(); known != nil {
		id.Software, id.Version = known.name, known.version
	}
	return id, true
}

// RemoteAddr implements clientmetrics.Peer.
func (s *session) RemoteAddr() net.Addr { return s.conn.RemoteAddr() }

// publishClientID makes the connection visible at its first request after the handshakes. REQUIRES: it was admitted.
func (s *session) publishClientID(key kmsg.Key) {
	if s.firstClientID.Load() == nil && !allowedBeforeAuthentication(key) {
		s.publishedID = s.clientID
		s.firstClientID.Store(&s.publishedID)
	}
}
