package cluster

import (
	"strings"
	"testing"

	"ringlog/internal/cluster/peer"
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
