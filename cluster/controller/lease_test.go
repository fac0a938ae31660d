package controller

import (
	"slices"
	"testing"
	"time"

	"ringlog/meta"
)

// beat returns a healthy heartbeat of a broker's current process.
func (s *scene) beat(id int32) Heartbeat {
	b, _ := s.image.Broker(id)
	return Heartbeat{Process: Process{id, b.Epoch}, Applied: s.image.Index, Fenced: b.Fenced}
}

func (s *scene) fence(id int32, stopped bool) {
	s.apply(meta.FenceBroker{ID: id, Epoch: s.beat(id).Epoch, Stopped: stopped})
}

func (s *scene) restart(id int32) { s.apply(meta.StartBroker{ID: id, PreviousEpoch: s.beat(id).Epoch}) }

func TestLeaseIsOnlyForABrokerThatStaysUnfenced(t *testing.T) {
	for name, change := range map[string]func(*scene, *Heartbeat){
		"unknown":            func(_ *scene, h *Heartbeat) { h.ID = 9 },
		"earlier process":    func(s *scene, _ *Heartbeat) { s.restart(0) },
		"without metadata":   func(_ *scene, h *Heartbeat) { h.Applied = 0 },
		"fenced":             func(s *scene, _ *Heartbeat) { s.fence(0, false) },
		"about to be fenced": func(s *scene, _ *Heartbeat) { s.now += 9 * time.Second },
	} {
		s := newScene(t, 3)
		beat := s.beat(0)
		if lease := s.Heartbeat(s.now, s.image, beat); lease <= 0 || lease > 9*time.Second-electionTime {
			t.Fatalf("a healthy broker got a lease of %v", lease)
		}
		change(s, &beat)
		if lease := s.Heartbeat(s.now, s.image, beat); lease != 0 {
			t.Errorf("%s: got a lease of %v", name, lease)
		}
	}
}

func TestNewControllerFencesItsPredecessorFirstButAfterItsLease(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, 9 * time.Second, time.Minute} {
		s := newScene(t, 3)
		config := Config{SessionTimeout: timeout}
		lease := New(0, config, s.image, -1).Heartbeat(0, s.image, s.beat(2))
		c, now := New(0, config, s.image, 2), time.Duration(0)
		d, decided := c.Step(now, s.image)
		for ; !decided && now < 2*timeout; d, decided = c.Step(now, s.image) {
			now += timeout / 100
		}
		if fence, _ := d.Command.(meta.FenceBroker); fence.ID != 2 || now <= lease || now < timeout-electionTime {
			t.Errorf("timeout %v, lease %v: decided %+v after %v", timeout, lease, d, now)
		}
	}
}

func TestBrokerIsUnfencedOnlyAfterItHasSeenTheFencing(t *testing.T) {
	for name, c := range map[string]struct {
		stopped bool
		send    func(*Heartbeat) bool
	}{
		"unaware":         {false, func(h *Heartbeat) bool { h.Fenced = false; return true }},
		"silent":          {false, func(h *Heartbeat) bool { return h.ID != 0 }},
		"earlier process": {false, func(h *Heartbeat) bool { h.Epoch--; return true }},
		"stopped":         {true, healthy},
	} {
		s := newScene(t, 3)
		s.fence(0, false)
		s.run(1, healthy) // this report must not count for the next fencing
		s.fence(0, c.stopped)
		if s.run(3, c.send); s.image.Alive(0) {
			t.Errorf("%s: unfenced", name)
		}
	}
}

func TestRestartedBrokerGetsANewSession(t *testing.T) {
	s := newScene(t, 3)
	silent := func(h *Heartbeat) bool { return h.ID != 0 }
	s.run(8, silent)
	s.restart(0)
	if s.run(8, silent); !s.image.Alive(0) {
		t.Error("the new process was fenced for the silence of the old one")
	}
}

func TestOldReportsDoNotFenceABroker(t *testing.T) {
	s := newScene(t, 5)
	for id, wait := range []int{5, 1, 1} {
		witness := s.beat(int32(id + 1))
		witness.Gone = []Process{s.beat(0).Process}
		s.Heartbeat(s.now, s.image, witness)
		s.run(wait, func(h *Heartbeat) bool { return h.ID == 0 || h.ID > witness.ID })
		if want := id < 2; s.image.Alive(0) != want {
			t.Fatalf("after the report of broker %d: alive is not %t", witness.ID, want)
		}
	}
}

func TestSoleVoterHandsOver(t *testing.T) {
	s := newScene(t, 2)
	s.apply(meta.NominateVoters{IDs: []int32{1}})
	s.run(1, healthy)
	if voters, _ := s.image.Voters(); !slices.Equal(voters, []int32{1}) {
		t.Errorf("voters %v", voters)
	}
}
