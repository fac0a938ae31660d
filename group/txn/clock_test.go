package txn

import "testing"

func TestIDOutlivesAClockThatWasAhead(t *testing.T) {
	r, _ := newRig(t, 3)
	r.advance(5000)
	r.complete(Marker{Producer{7, 4}, 1, false})
	const ahead = 1_000_000
	r.now += ahead
	r.reload()
	r.machine.PauseExpiry(true)
	r.advance(1)
	r.now -= ahead
	r.machine.ClockSet(r.now, -ahead)
	r.machine.PauseExpiry(false)
	r.send(&SetExpiration{Millis: 200_000})
	r.advance(100_000)
	r.expectState(CompleteAbort)
	if r.advance(200_000); r.machine.find("a") != nil {
		t.Error("the id does not expire")
	}
}
