package restart

import (
	"fmt"
	"testing"
	"time"

	"ringlog/meta"
)

func TestStopWaitsOnlyForPartners(t *testing.T) {
	s := newScene(t, 6)
	s.promote(2, 3)
	s.create("orders", 3, 4, 5)
	peers := map[int32]Peer{1: Running, 2: Running, 3: Running, 4: Running, 5: Running}
	check := func(node int32, want string) {
		t.Helper()
		s.expect(fmt.Sprint(CheckPartners(s.image, node, peers, WithNames)), want)
	}
	s.expect(fmt.Sprint(Partners(s.image, 3), Partners(s.image, 6)), "[1 2 4 5] []")
	check(5, "<nil>")

	peers[4] = Stopping
	check(5, "node 4 is about to stop")
	check(3, "<nil>")
	peers[4] = Exiting
	check(3, "node 4 is about to stop")
	peers[4] = Silent
	check(3, "node 4 does not respond")

	peers[4] = Running
	s.apply(meta.FenceBroker{ID: 4, Epoch: s.epoch(4)})
	s.apply(meta.UnfenceBroker{ID: 4, Epoch: s.epoch(4)})
	check(5, "out of sync")
	check(1, "<nil>")
}

func TestFullStop(t *testing.T) {
	s := newScene(t, 3)
	s.apply(meta.FenceBroker{ID: 1, Epoch: s.epoch(1)})
	for _, c := range []struct {
		peers         map[int32]Peer
		atOnce, later bool
	}{
		{nil, true, true},
		{map[int32]Peer{1: Stopping}, true, true},
		{map[int32]Peer{2: Exiting}, true, true},
		{map[int32]Peer{1: Silent}, false, false},
		{map[int32]Peer{1: Silent, 2: Running}, false, false},
		{map[int32]Peer{1: Silent, 2: Stopping}, true, true},
		{map[int32]Peer{1: Silent, 2: Silent}, false, true},
	} {
		var full FullStop
		atOnce, later := full.Observe(time.Hour, s.image, 3, c.peers), full.Observe(time.Hour+silenceMin, s.image, 3, c.peers)
		if atOnce != c.atOnce || later != c.later {
			t.Errorf("%v: got %t and later %t, want %t and %t", c.peers, atOnce, later, c.atOnce, c.later)
		}
	}
}

func TestLateResponsesAreNoFullStop(t *testing.T) {
	s := newScene(t, 3)
	var full FullStop
	for i, second := range []Peer{Silent, Running, Silent} {
		if full.Observe(time.Duration(i)*silenceMin, s.image, 3, map[int32]Peer{1: Silent, 2: second}) {
			t.Errorf("observation %d counts as a full stop", i)
		}
	}
}

func TestOnePoolStopsWhileTheOtherRuns(t *testing.T) {
	s := newScene(t, 1)
	s.apply(meta.RaiseLevel{Level: meta.LevelMax})
	for i, role := range []meta.Role{meta.RoleBroker, meta.RoleBroker, meta.RoleBroker, meta.RoleController, meta.RoleController} {
		id := int32(i + 2)
		s.apply(meta.JoinCluster{ID: id, PeerAddress: "a"})
		s.apply(meta.SetRole{ID: id, Role: role})
	}
	for _, c := range []struct {
		node  int32
		peers map[int32]Peer
		want  bool
	}{
		{2, map[int32]Peer{3: Silent, 4: Stopping, 5: Running}, true},
		{2, map[int32]Peer{3: Silent, 4: Running, 5: Stopping}, false},
		{2, map[int32]Peer{3: Silent, 5: Running}, false},
		{2, map[int32]Peer{3: Silent, 5: Stopping}, true},
		{2, map[int32]Peer{1: Running, 3: Silent, 4: Stopping}, false},
		{5, map[int32]Peer{2: Running, 6: Stopping}, true},
	} {
		if got := new(FullStop).Observe(0, s.image, c.node, c.peers); got != c.want {
			t.Errorf("node %d with %v: got %t, want %t", c.node, c.peers, got, c.want)
		}
	}
}
