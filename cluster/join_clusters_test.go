package cluster

import (
	"errors"
	"strings"
	"testing"

	"ringlog/cluster/peer"
	"ringlog/raftctl"
)

func TestEmptyNodeNamesBothPeersOfDifferentClusters(t *testing.T) {
	seen := []sighting{
		{Identity: peer.Identity{NodeID: 2, ClusterID: "A", DirectoryID: [16]byte{2}}, dialed: "two"},
		{Identity: peer.Identity{NodeID: 3, ClusterID: "B", DirectoryID: [16]byte{3}}, dialed: "three"},
	}
	for own, want := range map[string]string{"": "peer two has cluster id A, but peer three has B", "A": "this node has cluster id A"} {
		_, err := chooseMembers(peer.Identity{NodeID: 1, DirectoryID: [16]byte{1}}, own, seen)
		if !errors.Is(err, raftctl.ErrWrongCluster) || !strings.Contains(err.Error(), want) {
			t.Errorf("with the cluster id %q: %v", own, err)
		}
	}
}
