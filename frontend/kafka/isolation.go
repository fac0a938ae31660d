package kafka

// A leader that is cut off from the other nodes rejects produces with NOT_LEADER_OR_FOLLOWER, but its metadata still
// names it as the leader. librdkafka requests metadata on its most recently used connection, so it would retry here
// until the network is repaired. It tries other brokers only after a disconnect. A connection whose produces are
// rejected for that reason for isolationPatience is therefore closed.

import (
	"errors"
	"sync"
	"time"

	"ringlog/broker"
)

// isolationPatience outlasts the election of a controller, during which a healthy leader may look isolated.
const isolationPatience = 5 * time.Second

// isolatedStreak is a connection's latest series of such rejections. Shards report them concurrently.
type isolatedStreak struct {
	mu          sync.Mutex
	begun       bool
	first, last time.Duration
}

// extend adds a rejection and reports whether the series has lasted for isolationPatience. A pause that long ends it.
func (s *isolatedStreak) extend(now time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.begun || now-s.last >= isolationPatience {
		s.begun, s.first = true, now
	}
	s.last = max(s.last, now)
	return s.last-s.first >= isolationPatience
}

// closeIfIsolated takes the error of one partition of a produce.
func (s *session) closeIfIsolated(err error, receivedAt time.Duration) {
	if errors.Is(err, broker.ErrIsolated) && s.isolated.extend(receivedAt) {
		s.conn.Close(err)
	}
}
