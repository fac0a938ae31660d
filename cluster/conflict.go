package cluster

import (
	"context"
	"fmt"
	"maps"
	"net"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/cluster/peer"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
	"ringlog/raftctl"
)

const (
	// conflictLifetime is how long a node remembers a report that is not repeated, unless its sender is a fenced member.
	conflictLifetime = 30 * time.Second
	// revisionCheckInterval is how often a running node compares its revision with the controller's.
	revisionCheckInterval = 5 * time.Second
)

// conflicts has the reports of the nodes that have, or had, metadata which the quorum lacks.
type conflicts struct {
	sync.Mutex
	reports map[int32]ConflictReport
	wake    signal
	current atomic.Bool // the metadata has caught up, so conflictReports may be called
}

// ConflictReport is what a node remembers of another's report, also across a restart.
type ConflictReport struct {
	adminwire.MetadataConflict
	Withdrawal meta.Withdrawal `json:"withdrawal"`
	// Epoch, of the reporting node, and Generation are those that the quorum had when the report arrived.
	Epoch      int64    `json:"epoch"`
	Generation [16]byte `json:"generation"`

	received time.Duration
}

func epochOf(image *meta.Image, node int32) int64 {
	if b, ok := image.Node(node); ok {
		return b.Epoch
	}
	return 0
}

// ReportConflict tells the members of a quorum about metadata of this node that it lacks. It uses the join channel, because peer
// calls do not reach another generation.
func (n *Node) ReportConflict(ctx context.Context, quorum *meta.Image, conflict adminwire.MetadataConflict, withdrawal meta.Withdrawal) {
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
			peer.CloseWith(ctx, conn)
			if !isOlderRelease(found) && peer.WriteJSON(conn, joinRequest{Conflict: &conflict}) == nil {
				_ = peer.WriteJSON(conn, withdrawal) // the caller repeats it
			}
		})
	}
	reports.Wait()
}

// receiveConflict reads the frame that follows a report.
func (n *Node) receiveConflict(from peer.Identity, conflict adminwire.MetadataConflict, conn net.Conn) error {
	if from.ClusterID != n.identity().ClusterID {
		return nil
	}
	withdrawal, err := peer.ReadJSON[meta.Withdrawal](conn, meta.WithdrawalBytesMax)
	if err == nil {
		n.noteConflict(from.NodeID, conflict, withdrawal)
	}
	return err
}

func (n *Node) noteConflict(node int32, conflict adminwire.MetadataConflict, withdrawal meta.Withdrawal) {
	c, image := &n.conflicts, n.image()
	c.Lock()
	defer c.Unlock()
	if c.reports == nil {
		c.reports = make(map[int32]ConflictReport)
	}
	if earlier, known := c.reports[node]; known || len(c.reports) < meta.MembersMax {
		conflict.NodeID = node
		epoch := max(epochOf(image, node), earlier.Epoch) // during startup the image may be behind a stored report
		c.reports[node] = ConflictReport{conflict, withdrawal, epoch, image.Generation(), n.now()}
		c.wake.notify()
	}
}

// conflictReports returns the reports of nodes that have not registered or been removed since, in id order. Stopping a
// node does not end its conflict. REQUIRES: the metadata is current.
func (n *Node) conflictReports() (current []ConflictReport) {
	c, image := &n.conflicts, n.image()
	c.Lock()
	defer c.Unlock()
	maps.DeleteFunc(c.reports, func(id int32, r ConflictReport) bool {
		b, registered := image.Node(id)
		return n.now() > r.received+conflictLifetime && !(registered && b.Fenced) || epochOf(image, id) != r.Epoch ||
			image.Generation() != r.Generation || r.Replaced && r.Summary == ""
	})
	for _, id := range slices.Sorted(maps.Keys(c.reports)) {
		r := c.reports[id]
		r.received = 0
		current = append(current, r)
	}
	return current
}

// Conflicts returns the reports of the nodes that stay out of the cluster, in id order.
func (n *Node) Conflicts() []adminwire.MetadataConflict { return n.reported(false) }

// Replacements returns the reports of the other nodes whose metadata was replaced, in id order.
func (n *Node) Replacements() []adminwire.MetadataConflict { return n.reported(true) }

func (n *Node) reported(replaced bool) (found []adminwire.MetadataConflict) {
	for _, r := range n.conflictReports() {
		if r.Replaced == replaced {
			found = append(found, r.MetadataConflict)
		}
	}
	return found
}

// watchConflicts calls Options.ConflictsChanged.
func (n *Node) watchConflicts() {
	known, failed := n.options.Conflicts, false
	for live := n.options.ConflictsChanged != nil; live; live = n.conflicts.wake.wait(n.ctx, revisionCheckInterval) {
		current := n.conflictReports()
		if !failed && reflect.DeepEqual(current, known) {
			continue
		}
		err := n.options.ConflictsChanged(current)
		if known, failed = current, err != nil; failed {
			n.warn.Warn("cannot record the metadata conflicts of other nodes", "error", err)
		}
	}
}

// watchRevision stops a node that kept running while its quorum was restored, or started before that quorum did. Raft
// notices that only if the terms of the two histories differ.
func (n *Node) watchRevision() {
	for pacing.Sleep(n.ctx, revisionCheckInterval) == nil {
		if quorum := n.quorum.Load(); quorum != nil && (quorum.Status().LeaderID < 0 || n.epoch.Load() > 0 && !n.inSession()) {
			if err := n.checkOutcast(quorum); err != nil {
				n.fail(err)
			}
		}
		if n.epoch.Load() == 0 { // startup has its own checks
			continue
		}
		image := n.image()
		if image.ControllerID < 0 || image.ControllerID == n.id() {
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
