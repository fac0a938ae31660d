package restart

import (
	"fmt"
	"testing"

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
	peers[4] = Silent
	check(3, "node 4 does not respond")

	peers[4] = Running
	s.apply(meta.FenceBroker{ID: 4, Epoch: s.epoch(4)})
	s.apply(meta.UnfenceBroker{ID: 4, Epoch: s.epoch(4)})
	check(5, "out of sync")
	check(1, "<nil>")
}

func TestAllStop(t *testing.T) {
	for _, c := range []struct {
		peers map[int32]Peer
		want  bool
	}{
		{nil, true},
		{map[int32]Peer{1: Stopping}, true},
		{map[int32]Peer{1: Silent}, false},
		{map[int32]Peer{1: Silent, 2: Running}, false},
		{map[int32]Peer{1: Silent, 2: Stopping}, true},
		{map[int32]Peer{1: Silent, 2: Silent}, true},
	} {
		if got := AllStop(c.peers); got != c.want {
			t.Errorf("%v: got %t, want %t", c.peers, got, c.want)
		}
	}
}
