package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"ringlog/internal/base/features"
	"ringlog/internal/cluster/peer"
	"ringlog/meta"
	"ringlog/raftctl"
)

const (
	// conflictLifetime is how long a node remembers a report that is not repeated, unless its sender is a fenced member.
	conflictLifetime = 30 * time.Second
	// revisionCheckInterval is how often a running node compares its revision with the controller's.
	revisionCheckInterval = 5 * time.Second
)

// conflicts has the reports of the nodes that stay out of the cluster to keep their metadata.
type conflicts struct {
	sync.Mutex
	reports map[int32]conflictReport
}

type conflictReport struct {
	features.MetadataConflict
	received time.Duration
	epoch    int64 // of the node at that time
}

func epochOf(image *meta.Image, node int32) int64 {
	if b, ok := image.Node(node); ok {
		return b.Epoch
	}
	return 0
}

// ReportConflict tells the members of a quorum why this node does not join it. It uses the join channel, because peer
// calls do not reach another generation.
func (n *Node) ReportConflict(ctx context.Context, quorum *meta.Image, conflict features.MetadataConflict) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	var reports sync.WaitGroup
	for _, m := range quorum.Members() {
		if m.ID == n.id() || m.PeerAddress == "" {
			continue
		}
		reports.Go(func() {
			conn, found, err := n.transport.Connect(ctx, m.PeerAddress, channelJoin)
			if err != nil {
				return
			}
			defer conn.Close()
			if supportedLevel(found).Has(meta.FeatureRevisions) { // an older release would take it for a request to join
				_ = peer.WriteJSON(conn, joinRequest{Conflict: &conflict}) // the caller repeats it
			}
		})
	}
	reports.Wait()
}

func (n *Node) noteConflict(from peer.Identity, conflict features.MetadataConflict) {
	c := &n.conflicts
	c.Lock()
	defer c.Unlock()
	if c.reports == nil {
		c.reports = make(map[int32]conflictReport)
	}
	if conflict.NodeID = from.NodeID; from.ClusterID == n.identity().ClusterID && len(c.reports) < meta.MembersMax {
		c.reports[from.NodeID] = conflictReport{conflict, n.now(), epochOf(n.image(), from.NodeID)}
	}
}

// Conflicts returns the reports of nodes that have not registered or been removed since, in id order. Stopping a node does
// not end its conflict.
func (n *Node) Conflicts() (current []features.MetadataConflict) {
	c, image := &n.conflicts, n.image()
	c.Lock()
	defer c.Unlock()
	maps.DeleteFunc(c.reports, func(id int32, r conflictReport) bool {
		b, registered := image.Node(id)
		return n.now() > r.received+conflictLifetime && !(registered && b.Fenced) || epochOf(image, id) != r.epoch
	})
	for _, id := range slices.Sorted(maps.Keys(c.reports)) {
		current = append(current, c.reports[id].MetadataConflict)
	}
	return current
}

// watchRevision stops a node that kept running while its quorum was restored. Raft notices that only if the terms of
// the two histories differ.
func (n *Node) watchRevision() {
	for sleep(n.ctx, revisionCheckInterval) {
		if n.epoch.Load() == 0 { // startup has its own checks
			continue
		}
		image := n.image()
		if !image.HasRevisions() || image.ControllerID < 0 || image.ControllerID == n.id() {
			continue
		}
		if lost, err := n.calls.revision.Call(n.ctx, image.ControllerID, image.Revision()); err == nil && lost {
			n.fail(fmt.Errorf("%w: node %d lacks revision %d", raftctl.ErrDiverged, image.ControllerID, image.Revision().Number))
		}
	}
}

// serveRevision reports whether the quorum has lost a revision that another node has applied.
func (n *Node) serveRevision(ctx context.Context, r meta.Revision) (lost bool, err error) {
	if !n.image().Excludes(r) {
		return false, nil
	}
	_, err = n.attempt(ctx, meta.DeleteTopics{}) // this node may only be behind
	return err == nil && n.image().Excludes(r), err
}
