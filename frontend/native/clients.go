package native

import (
	"net"
	"time"

	"ringlog/broker"
	"ringlog/broker/clientmetrics"
)

// software names native clients in `ringlog clients`. Their handshake carries no name or release of a library.
const software = "ringlog-native"

// Identity implements clientmetrics.Peer.
func (s *session) Identity() (id clientmetrics.Identity, ok bool) {
	if !s.listed.Load() {
		return id, false
	}
	return clientmetrics.Identity{ClientID: s.clientID, Principal: s.security.Principal(), Software: software}, true
}

// RemoteAddr implements clientmetrics.Peer.
func (s *session) RemoteAddr() net.Addr { return s.conn.RemoteAddr() }

// describe keeps what countTraffic needs after p is released.
func (c *produceCall) describe(p *broker.Produce, failed bool) {
	arrival := c.origin.Arrival()
	c.sample = clientmetrics.Sample{
		Waited: arrival.Memory + arrival.Earlier, Batches: int32(len(p.Parts)), BatchBytes: int32(c.bytes),
		Unacknowledged: p.Acks == broker.AcksNone, Failed: failed, Throttled: c.session.security.Throttle() > 0,
	}
}

// countTraffic runs once the response is written, like the Kafka frontend's count.
func (c *produceCall) countTraffic() {
	c.session.client.Count(clientmetrics.Now(), time.Since(c.began), c.sample)
}
