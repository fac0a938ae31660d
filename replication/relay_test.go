package replication

import (
	"testing"
)

func TestShardsRelayOnlyShortStepsAndLoseNoEvent(t *testing.T) {
	for name, c := range map[string]struct {
		events                       int
		busy, locked, other, relayed bool
	}{
		"a few events":        {events: relayEventsMax, relayed: true},
		"too many events":     {events: relayEventsMax + 1},
		"a busy shard":        {events: 1, busy: true},
		"a step elsewhere":    {events: 1, locked: true},
		"another's event too": {events: 1, other: true},
	} {
		s := newWorker(t.Context())
		handled, sweeps := 0, 0
		s.node = NewNode(Options{LeaseValid: func() bool { return true }, Wake: s.signal, WakeFromShard: func(uint64) { s.signalFromShard() }, Disk: func() DiskHealth { sweeps++; return DiskHealth{} }})
		for range c.events {
			s.node.postFromShard(eventFunc(func() { handled++ }), 1)
		}
		if c.other {
			s.node.post(eventFunc(func() {}))
		}
		if woken := len(s.wake) > 0; woken != c.other {
			t.Errorf("%s: woken before the relay: %v", name, woken)
		}
		if c.locked {
			s.mu.Lock()
		}
		if ran := s.relay(!c.busy); ran != c.relayed || (handled > 0) != ran || (len(s.wake) > 0) == ran {
			t.Errorf("%s: relay returned %v, handled %d events and sent %d wake-ups", name, ran, handled, len(s.wake))
		}
		if sweeps > 0 || s.dueAt != 0 {
			t.Errorf("%s: the relay ran the tick that was due, or postponed it", name)
		}
		if s.node.Step(0); handled != c.events {
			t.Errorf("%s: %d of %d events were handled", name, handled, c.events)
		}
	}
}
