package cluster

import (
	"strings"
	"testing"

	"ringlog/cluster/peer"
)

func TestRejoinNamesAPeerOfAnotherCluster(t *testing.T) {
	waiting := sighting{Identity: peer.Identity{ClusterID: "own"}, dialed: "sibling", listed: true}
	other := sighting{Identity: peer.Identity{ClusterID: "other", HasQuorum: true}, dialed: "controller", listed: true}
	if err := foreignPeer("own", []sighting{waiting, other}); err == nil || !strings.Contains(err.Error(), "peer controller serves other") {
		t.Errorf("the cause is %v", err)
	}
	if err := foreignPeer("own", []sighting{waiting}); err != nil {
		t.Error(err)
	}
}

func TestNodeStopsForAnotherClusterUnlessItsOwnCanGoOn(t *testing.T) {
	other := sighting{Identity: peer.Identity{ClusterID: "other", HasQuorum: true}, listed: true}
	electing := sighting{Identity: peer.Identity{ClusterID: "other"}, listed: true}
	intact := sighting{Identity: peer.Identity{ClusterID: "own", Address: "b"}}
	lost := sighting{Identity: peer.Identity{ClusterID: "own", Address: "b", NoMetadata: true}}
	for name, c := range map[string]struct {
		noMetadata              bool
		seen                    []sighting
		stopsStart, stopsRejoin bool
	}{
		"alone":                    {true, []sighting{other}, true, true},
		"sibling without metadata": {true, []sighting{lost, other}, true, true},
		"sibling with metadata":    {true, []sighting{other, intact}, false, false},
		"no quorum":                {true, []sighting{electing}, true, false},
		"not a seed":               {true, []sighting{{Identity: other.Identity}}, false, false},
		"intact and alone":         {false, []sighting{other}, true, false},
		"intact with a sibling":    {false, []sighting{other, lost}, false, false},
	} {
		v := view{self: peer.Identity{ClusterID: "own", Address: "a", NoMetadata: c.noMetadata}, seen: c.seen}
		start, rejoin := v.checkCluster(), v.checkRejoin(true)
		if err := v.checkRejoin(false); err != nil {
			t.Errorf("%s, while a seed is down: %v", name, err)
		}
		if (start != nil) != c.stopsStart || (rejoin != nil) != c.stopsRejoin || start != nil && strings.Contains(start.Error(), "aside") == c.noMetadata {
			t.Errorf("%s: start: %v; rejoin: %v", name, start, rejoin)
		}
	}
}
