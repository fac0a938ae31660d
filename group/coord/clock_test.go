package coord_test

import (
	"sync/atomic"
	"testing"

	"ringlog/group/coord"
)

func (l *ledger) ClockSet(_, jumpMillis int64) {
	if len(l.parked) > 0 {
		l.wakes += jumpMillis
	}
}

// The wall clock is set a day ahead, and later back: what waits for a time waits as long as it would have.
func TestTheTimeOfMachinesFollowsTheWallClock(t *testing.T) {
	var wall atomic.Int64
	s := newScene(t, coord.Options{WallMillis: wall.Load})
	s.runtime.Lead(0, 1)
	s.must(0, &read{}) // it is loaded
	const day = 86_400_000
	for _, set := range []int64{day, -3 * day} {
		parked := s.ask(0, &park{until: wall.Load() + 5000})
		s.must(0, &read{})
		wall.Add(set)
		s.must(0, &read{}) // it has seen the jump
		wall.Add(4000)
		s.pass(4000)
		s.must(0, &read{})
		select {
		case <-parked:
			t.Errorf("set by %d: woken a second early", set)
		default:
		}
		wall.Add(1000)
		s.pass(1000)
		s.wait(parked)
	}
}
