package cluster

import (
	"context"
	"fmt"
	"slices"

	"ringlog/cluster/restart"
	"ringlog/meta"
)

// A node that returns with another IP address catches up as soon as the controller reaches it. Other nodes may still
// get the old address from a DNS cache, and could not form a quorum with it if the controller stopped. Each node sends
// on links of its own, so the restart probes check both directions.

func errUnlinked(from, to int32) error {
	return fmt.Errorf("node %d has no connection to node %d; its address may still be outdated in DNS", from, to)
}

// CheckOwnLinks returns an error until this process and every live node on which the cluster depends have connected to
// each other. It never fails after that, so another node's failure or restart does not affect this one.
// REQUIRES: image is confirmed.
func (n *Node) CheckOwnLinks(image *meta.Image) error {
	if n.wasLinked.Load() {
		return nil
	}
	needed := restart.Needed(image)
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, node := range needed {
		switch l := n.links[node]; {
		case node == n.id() || !image.Alive(node):
		case l == nil || !l.accepted.Load():
			return errUnlinked(node, n.id())
		case !l.connected.Load():
			return errUnlinked(n.id(), node)
		}
	}
	n.wasLinked.Store(true)
	return nil
}

// CheckLinks returns an error unless each of the nodes is connected to all the others.
func (n *Node) CheckLinks(ctx context.Context, nodes []int32) error {
	links, failures := n.calls.links.CallEach(ctx, nodes, struct{}{})
	for _, from := range nodes {
		if err := failures[from]; err != nil {
			return fmt.Errorf("node %d does not report its connections: %w", from, err)
		}
		for _, to := range nodes {
			if to != from && !slices.Contains(links[from], to) {
				return errUnlinked(from, to)
			}
		}
	}
	return nil
}
