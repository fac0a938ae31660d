package stream

import (
	"errors"
	"testing"
	"time"
)

// Timeouts count what peers had time for: ticks at their pace in full, the time
// that the process did not run hardly.
func TestTimeoutsCountNoPause(t *testing.T) {
	const every = 25 * time.Millisecond
	began := time.Unix(1000, 0)
	var clock countedTime
	tick := began
	start := clock.advance(tick, 2*every)
	for range 4 {
		tick = tick.Add(every)
		clock.advance(tick, 2*every)
	}
	tick = tick.Add(every + every/2) // late, as ticks are
	if got, want := clock.advance(tick, 2*every).Sub(start), 5*every+every/2; got != want {
		t.Errorf("after ticks at their pace %v have passed, want %v", got, want)
	}
	before := clock.now
	tick = tick.Add(time.Minute)
	if got := clock.advance(tick, 2*every).Sub(before); got != 2*every {
		t.Errorf("a pause of a minute counts as %v, want %v", got, 2*every)
	}
}

func TestConnectionThatReceivesPushesIsNotIdle(t *testing.T) {
	c := &connection{listener: &Listener{options: Options{IdleTimeout: time.Minute}}}
	c.progress.spoke.Store(true)
	now := time.Unix(1000, 0)
	for range 10 {
		now = now.Add(30 * time.Second)
		c.progress.writes.Add(2)
		if err := c.overdue(now); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.overdue(now.Add(2 * time.Minute)); !errors.Is(err, errIdle) {
		t.Errorf("after the last push: %v, want ErrIdle", err)
	}
}
