package controller

import (
	"testing"
	"time"
)

// elect replaces the controller by one with another session timeout.
func (s *scene) elect(timeout time.Duration) {
	s.Controller = New(s.now, Config{SessionTimeout: timeout}, s.image, -1)
}

func TestNewControllerWaitsForLongerLeases(t *testing.T) {
	for _, seconds := range []int{9, 27} {
		s := newPingScene(t, []int32{0, 1, 2})
		s.elect(time.Duration(seconds) * time.Second)
		s.run(2, healthy)
		send := func(h *Heartbeat) bool { return h.ID != 0 }
		s.elect(3 * time.Second)
		s.run(1, send)
		s.elect(3 * time.Second)
		if s.run(seconds-1, send); !s.image.Alive(0) || s.Pause() <= 0 {
			t.Errorf("before the timeout of %d s: alive %t, pause %v", seconds, s.image.Alive(0), s.Pause())
		}
		if s.run(1, send); s.image.Alive(0) {
			t.Error("not fenced after the predecessor's timeout")
		}
		s.run(2, healthy)
		s.elect(3 * time.Second)
		if s.run(4, send); s.image.Alive(0) {
			t.Error("a later controller still waits")
		}
	}
}

func TestLongerLeaseIsRecordedBeforeItIsGranted(t *testing.T) {
	for s, first := range map[*scene]time.Duration{newPingScene(t).scene: 0, newScene(t, 3): 21 * time.Second} { // the second is not finalized
		s.elect(27 * time.Second)
		for _, want := range []time.Duration{first, 21 * time.Second} {
			if lease := s.Heartbeat(s.now, s.image, s.beat(0)); lease != want {
				t.Errorf("granted %v, want %v", lease, want)
			}
			s.run(1, healthy)
		}
	}
}

func TestNoLeaseWhileAFencingIsProposed(t *testing.T) {
	for name, fault := range map[string]func(*scene){
		"timeout": func(s *scene) {
			s.run(8, func(h *Heartbeat) bool { return h.ID != 0 })
			s.now += time.Second
		},
		"stalled disk": func(s *scene) {
			beat := s.beat(0)
			if beat.Stalled = true; s.Heartbeat(s.now, s.image, beat) != 0 {
				t.Error("the report of a stalled disk renewed the lease")
			}
		},
		"refused connections": func(s *scene) {
			for _, beat := range []Heartbeat{s.beat(1), s.beat(2)} {
				beat.Gone = []Process{s.beat(0).Process}
				s.Heartbeat(s.now, s.image, beat)
			}
		},
	} {
		s := newScene(t, 3)
		fault(s)
		fence, _ := s.Step(s.now, s.image)
		for range 2 {
			if s.Heartbeat(s.now, s.image, s.beat(0)) != 0 || s.Grant(s.image, s.beat(0).Process) != 0 {
				t.Errorf("%s: granted a lease", name)
			}
		}
		s.apply(fence.Command)
		if s.run(2, healthy); s.Heartbeat(s.now, s.image, s.beat(0)) == 0 {
			t.Errorf("%s: no lease after the broker's return", name)
		}
	}
}

func TestCorrectedSessionTimeoutAppliesWithinAMinute(t *testing.T) {
	s := newPingScene(t, []int32{0, 1, 2})
	s.elect(9000 * time.Second)
	s.run(2, healthy)
	if lease := s.Heartbeat(s.now, s.image, s.beat(0)); lease != sessionLease(time.Minute) {
		t.Errorf("granted %v", lease)
	}
	send := func(h *Heartbeat) bool { return h.ID != 0 }
	if s.run(90, send); !s.image.Alive(0) {
		t.Error("the long timeout was ignored")
	}
	s.elect(9 * time.Second)
	if s.run(60, send); s.image.Alive(0) {
		t.Error("the long timeout still applies")
	}
}
