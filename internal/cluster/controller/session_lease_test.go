package controller

import (
	"testing"
	"time"
)

func TestNewControllerWaitsForLongerLeases(t *testing.T) {
	s := newScene(t, 3)
	s.Controller = New(s.now, s.config, s.image, 0)
	send := func(h *Heartbeat) bool {
		if h.ID == 2 { // node 1 has restarted
			h.LongestLease = sessionLease(27 * time.Second)
		}
		return h.ID != 0
	}
	if s.run(26, send); !s.image.Alive(0) || s.Pause() <= 0 {
		t.Errorf("before the predecessor's timeout: alive %t, pause %v", s.image.Alive(0), s.Pause())
	}
	if s.run(1, send); s.image.Alive(0) {
		t.Error("not fenced after the predecessor's timeout")
	}
}

func TestLongestLeaseIsKeptUntilNoNodeHoldsIt(t *testing.T) {
	var l LongestLease
	for _, c := range []struct{ now, lease, want time.Duration }{
		{0, 7, 7}, {1, 70, 70}, {100, 7, 70}, {189, 14, 70}, {190, 7, 14}, {191, 7, 14}, {209, 7, 7},
	} {
		if l.Record(c.now, c.lease); l.Length() != c.want {
			t.Errorf("%+v: got %v", c, l.Length())
		}
	}
}

func TestNoLeaseWhileAFencingIsProposed(t *testing.T) {
	s := newScene(t, 3)
	s.run(8, func(h *Heartbeat) bool { return h.ID != 0 })
	s.now += time.Second
	fence, _ := s.Step(s.now, s.image)
	for range 2 {
		if s.Heartbeat(s.now, s.image, s.beat(0)) != 0 {
			t.Error("granted a lease")
		}
	}
	s.apply(fence.Command)
	if s.run(2, healthy); s.Heartbeat(s.now, s.image, s.beat(0)) == 0 {
		t.Error("no lease after the broker's return")
	}
}
