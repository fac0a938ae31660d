package controller

import (
	"slices"
	"testing"

	"ringlog/meta"
)

func (s *scene) addController(id, voters int32) {
	s.apply(meta.RaiseLevel{Level: meta.LevelRecovery})
	s.apply(meta.JoinCluster{ID: id, PeerAddress: "a", Voters: voters})
	s.apply(meta.SetRole{ID: id, Role: meta.RoleController})
	s.apply(meta.StartController{ID: id})
	s.run(1, healthy)
}

func (s *scene) expectVoters(want ...int32) {
	s.t.Helper()
	if voters, _ := s.image.Voters(); !slices.Equal(voters, want) {
		s.t.Fatalf("the voters are %v, want %v", voters, want)
	}
}

func (s *scene) makeBrokers(ids ...int32) {
	for _, id := range ids {
		s.apply(meta.SetRole{ID: id, Role: meta.RoleBroker})
		s.run(1, healthy)
	}
}

func TestVotesMoveToDedicatedControllers(t *testing.T) {
	s := newScene(t, 3)
	s.addController(7, 3)
	s.expectVoters(0, 1, 2)
	s.makeBrokers(0, 1, 2)
	s.expectVoters(1, 2, 7) // the quorum does not shrink
	s.addController(8, 3)
	s.addController(9, 3)
	s.expectVoters(7, 8, 9)

	s.run(20, func(h *Heartbeat) bool { return h.ID != 8 })
	if s.expectVoters(7, 8, 9); s.image.Alive(8) {
		t.Error("a silent controller is not fenced")
	}
	if s.run(2, healthy); !s.image.Alive(8) {
		t.Error("the controller is not unfenced")
	}
}

func TestBrokersLeaveALargerQuorum(t *testing.T) {
	s := newScene(t, 3)
	for id := int32(7); id <= 9; id++ {
		s.addController(id, 5)
	}
	s.expectVoters(0, 1, 2, 7, 8)
	s.makeBrokers(0, 1, 2)
	s.expectVoters(7, 8, 9)
}

func TestOnlyVoterHandsOverToOneController(t *testing.T) {
	s := newScene(t, 1)
	s.apply(meta.RaiseLevel{Level: meta.LevelRecovery})
	s.makeBrokers(0)
	s.expectVoters(0)
	s.addController(7, 3)
	s.expectVoters(7)
}

func TestBrokersKeepTheirVotesWithoutSuccessors(t *testing.T) {
	s := newScene(t, 5)
	s.apply(meta.RaiseLevel{Level: meta.LevelRecovery})
	s.apply(meta.NominateVoters{IDs: []int32{0, 1, 2, 3, 4}})
	s.run(2, healthy)
	s.makeBrokers(3, 4)
	s.expectVoters(0, 1, 2, 3, 4)
	s.addController(7, 5)
	s.expectVoters(0, 1, 2, 4, 7)
}

func TestQuorumDoesNotShrinkWhileAControllerIsDown(t *testing.T) {
	s := newScene(t, 3)
	for id := int32(7); id <= 9; id++ {
		s.addController(id, 5)
	}
	s.makeBrokers(0)
	without8 := func(h *Heartbeat) bool { return h.ID != 8 }
	s.run(20, without8)
	s.apply(meta.SetRole{ID: 1, Role: meta.RoleBroker})
	s.run(2, without8)
	s.expectVoters(1, 2, 7, 8, 9)
	s.run(3, healthy)
	s.expectVoters(2, 7, 8, 9)
}
