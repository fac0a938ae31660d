package restart

// A node that is about to be stopped waits for its partners: the nodes that would have to stand in for it. It does not
// wait if the whole cluster is being stopped, because then no partner will return.

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"ringlog/meta"
)

// Peer is what another node has responded when asked whether it is about to stop.
type Peer int

// The values of Peer. They are exchanged between releases.
const (
	Silent Peer = iota
	Running
	Stopping // it waits for its partners, or has just ended that wait
	Exiting  // its shutdown has begun
)

// silenceMin is how long a node that the metadata lists as alive must be silent to count as stopped. One response
// that is late must not end the wait of a node on which the cluster depends.
const silenceMin = 5 * time.Second

// FullStop detects that the cluster, or all of its brokers or dedicated controllers, are being stopped.
// The zero value is ready to use.
type FullStop struct {
	suspected bool
	since     time.Duration
}

// Observe takes the responses of node's peers at a monotonic time, and reports whether none will remain to wait for.
func (f *FullStop) Observe(now time.Duration, image *meta.Image, node int32, peers map[int32]Peer) bool {
	if alike := withoutOtherPool(image, node, peers); len(alike) > 0 && noneRemains(alike) {
		peers = alike
	}
	if !noneRemains(peers) {
		f.suspected = false
		return false
	}
	if !f.suspected {
		f.suspected, f.since = true, now
	}
	for id, state := range peers { // any order gives the same result
		if state == Silent && image.Alive(id) {
			return now-f.since >= silenceMin
		}
	}
	return true
}

// noneRemains reports whether all peers have stopped or are about to. A sole peer that is silent may only be restarting.
func noneRemains(peers map[int32]Peer) bool {
	states := slices.Sorted(maps.Values(peers))
	return !slices.Contains(states, Running) && !slices.Equal(states, []Peer{Silent})
}

// withoutOtherPool omits the dedicated controllers if node is only a broker, and the reverse.
func withoutOtherPool(image *meta.Image, node int32, peers map[int32]Peer) map[int32]Peer {
	self, _ := image.Member(node)
	alike := maps.Clone(peers)
	maps.DeleteFunc(alike, func(id int32, _ Peer) bool {
		peer, _ := image.Member(id)
		return peer.Role != self.Role && peer.Role != meta.RoleCombined && self.Role != meta.RoleCombined
	})
	return alike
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

// CheckPartners returns why a partner cannot stand in for node, or nil. Of partners that are both Stopping, the lower
// id goes first.
func CheckPartners(image *meta.Image, node int32, peers map[int32]Peer, names Names) error {
	for _, id := range Partners(image, node) {
		if err := Lagging(image, id, names); err != nil {
			return err
		}
		if peers[id] == Silent {
			return fmt.Errorf("node %d does not respond", id)
		}
		if peers[id] == Exiting || peers[id] == Stopping && id < node {
			return fmt.Errorf("node %d is about to stop", id)
		}
	}
	return nil
}
