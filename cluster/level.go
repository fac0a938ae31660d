package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"ringlog/cluster/peer"
	"ringlog/meta"
)

// supportedLevel returns the highest feature level of a peer. Releases without feature levels send none.
func supportedLevel(node peer.Identity) meta.FeatureLevel {
	return max(meta.FeatureLevel(node.Level), meta.LevelInitial)
}

// checkLevel rejects a peer that is too old, or could not read this cluster's metadata.
func (n *Node) checkLevel(node peer.Identity) error {
	if isOlderRelease(node) {
		return olderRelease(node)
	}
	if level := n.image().Level(); supportedLevel(node) < level {
		return fmt.Errorf("node %d supports feature level %d, but the cluster was finalized at level %d: upgrade its binary", node.NodeID, supportedLevel(node), level)
	}
	return nil
}

// FoundingLevel returns the highest level that all seeds support, once Discover has chosen this node as the founder.
func (n *Node) FoundingLevel() meta.FeatureLevel { return n.foundingLevel }

// Finalize raises the cluster's feature level if every member, voter or not, responds and supports it.
func (n *Node) Finalize(ctx context.Context, level meta.FeatureLevel, validateOnly bool) error {
	n.admitting.Lock()
	defer n.admitting.Unlock()
	if _, err := n.propose(ctx, meta.DeleteTopics{}); err != nil { // the list of members must be current
		return err
	}
	if blockers := n.blockers(ctx, level); len(blockers) > 0 {
		return fmt.Errorf("%w to %d: %s; upgrade and start these nodes, or decommission them", meta.ErrCannotFinalize, level, strings.Join(blockers, "; "))
	}
	if validateOnly {
		return nil
	}
	_, err := n.Propose(ctx, meta.RaiseLevel{Level: level})
	return err
}

// blockers describes the members that are not known to support the level.
func (n *Node) blockers(ctx context.Context, level meta.FeatureLevel) (blockers []string) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	members := n.image().Members()
	reasons := make([]string, len(members))
	var probes sync.WaitGroup
	for i, m := range members {
		if m.ID == n.id() {
			continue
		}
		probes.Go(func() {
			want, _ := n.lookup(m.ID)
			switch found, err := n.probe(ctx, want.Address); {
			case err != nil || found.DirectoryID != m.DirectoryID:
				reasons[i] = fmt.Sprintf("node %d is unreachable at %s", m.ID, want.Address)
			case supportedLevel(found) < level:
				reasons[i] = fmt.Sprintf("node %d runs an older version (feature level %d)", m.ID, supportedLevel(found))
			}
		})
	}
	probes.Wait()
	for _, reason := range reasons {
		if reason != "" {
			blockers = append(blockers, reason)
		}
	}
	return blockers
}
