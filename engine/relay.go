package engine

import "math/bits"

const (
	// relayMessagesMax is the most messages that a turn may have taken for its shard to count as idle.
	relayMessagesMax = 8
	// relayRoundsMax covers the longest chain: an append, the reads for its followers, and their frames.
	relayRoundsMax = 2
)

// Relay continues, on a shard's thread, the work that the shard's callbacks have left for it. That saves a thread
// handoff in each direction. Unless idle is set, it should pass the work to another goroutine. It reports whether it has
// done any. It must not block or wait for the engine, and several shards may call it at once.
type Relay func(shard int, idle bool) (ran bool)

// SetRelay makes every shard call relay after it has run callbacks and before it sleeps.
func (e *Engine) SetRelay(relay Relay) { e.relay.Store(&relay) }

// Shard returns the number of the shard that calls the Relay after the log's callbacks. During a move that is the new
// shard, once the log has arrived. It is safe for concurrent use.
func (l *Log) Shard() int { return int(l.home.Load()) }

func (s *shard) relay() (ran bool) {
	relay := s.engine.relay.Load()
	return relay != nil && (*relay)(int(s.number), len(s.taken) <= relayMessagesMax)
}

// relayOn wakes a bit set of shards. A callback that ran on a log's old shard has left its work for the new one.
func (e *Engine) relayOn(shards uint64) {
	for ; shards != 0; shards &= shards - 1 {
		e.shards[bits.TrailingZeros64(shards)].inbox.send(message{})
	}
}

// relayElsewhere passes on the work of a shard that ends, or that may block while it closes its disk.
func (s *shard) relayElsewhere() {
	if relay := s.engine.relay.Load(); relay != nil {
		(*relay)(int(s.number), false)
	}
}

// takeAndRelay handles the messages, and those that the relay sends in response. Followers thus get a batch before this
// shard writes it.
func (s *shard) takeAndRelay() {
	for range relayRoundsMax {
		s.takeMessages()
		if s.publishStates(); !s.relay() {
			return
		}
	}
}
