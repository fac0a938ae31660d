package kafka

import (
	"testing"
	"time"

	"ringlog/broker"
)

func TestIsolatedLeaderClosesTheConnectionOfARetryingProducer(t *testing.T) {
	protocol := newScene(t, Options{}).session.(*session).protocol
	for name, c := range map[string]struct {
		err     error
		seconds []time.Duration
		closes  bool // at the last rejection
	}{
		"steady retries":        {broker.ErrIsolated, []time.Duration{100, 102, 104, 105}, true},
		"a short outage":        {broker.ErrIsolated, []time.Duration{100, 102, 104}, false},
		"two short outages":     {broker.ErrIsolated, []time.Duration{100, 104, 109, 113}, false},
		"a short and long one":  {broker.ErrIsolated, []time.Duration{1, 100, 104, 105}, true},
		"a late response":       {broker.ErrIsolated, []time.Duration{100, 104, 99, 106}, true},
		"another broker leads":  {broker.ErrNotLeader, []time.Duration{100, 102, 104, 106}, false},
		"an ordinary step down": {broker.ErrReplicaNotLeader, []time.Duration{100, 102, 104, 106}, false},
	} {
		conn := new(waitedConn)
		s := &session{protocol: protocol, conn: conn}
		for i, at := range c.seconds {
			call := produceCall{session: s, receivedAt: at * time.Second}
			_ = call.countErrors(&broker.Produce{Parts: []broker.ProducePart{{Err: c.err}, {Err: broker.ErrUnknownTopic}, {}}})
			if want := c.closes && i == len(c.seconds)-1; (conn.closed != nil) != want {
				t.Errorf("%s: at %d s, the connection is closed by %v", name, at, conn.closed)
			}
		}
	}
}
