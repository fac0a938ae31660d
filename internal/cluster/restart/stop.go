package restart

// A node that is about to be stopped waits for its partners: the nodes that would have to stand in for it. It does not
// wait if the whole cluster is being stopped, because then no partner will return.

import (
	"fmt"
	"maps"
	"slices"

	"ringlog/meta"
)

// Peer is what another node has responded when asked whether it is about to stop.
type Peer int

// The values of Peer.
const (
	Silent Peer = iota
	Running
	Stopping
)

// AllStop reports whether no other node remains. A sole peer that is silent may only be restarting.
func AllStop(peers map[int32]Peer) bool {
	states := slices.Collect(maps.Values(peers))
	return !slices.Contains(states, Running) && !slices.Equal(states, []Peer{Silent})
}

// Partners returns the nodes that share a partition or the metadata quorum with node, in order.
func Partners(image *meta.Image, node int32) []int32 {
	partners := map[int32]bool{}
	add := func(nodes []int32) {
		if slices.Contains(nodes, node) {
			for _, id := range nodes {
				partners[id] = true
			}
		}
	}
	voters, _ := image.Voters()
	add(voters)
	for _, p := range image.Partitions() {
		add(p.Established())
	}
	delete(partners, node)
	return slices.Sorted(maps.Keys(partners))
}

// CheckPartners returns why a partner cannot stand in for node, or nil. Of partners that are about to stop, the lowest
// id goes first.
func CheckPartners(image *meta.Image, node int32, peers map[int32]Peer, names Names) error {
	for _, id := range Partners(image, node) {
		if err := Lagging(image, id, names); err != nil {
			return err
		}
		if peers[id] == Silent {
			return fmt.Errorf("node %d does not respond", id)
		}
		if peers[id] == Stopping && id < node {
			return fmt.Errorf("node %d is about to stop", id)
		}
	}
	return nil
}
