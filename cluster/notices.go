package cluster

import (
	"context"
	"slices"

	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// notices is what nodes outside the cluster have told the controller. Status cannot ask a dedicated controller, and a
// broker may have been down for as long as a node with a conflict ran.
type notices struct {
	Conflicts []ConflictReport     `json:",omitempty"`
	Strangers []adminwire.Stranger `json:",omitempty"`
	// Stalled says that the responding node's own disk hangs.
	Stalled bool `json:",omitempty"`
}

// serveNotices leaves out the reports that end by time, which nodes would keep alive for each other.
func (n *Node) serveNotices(context.Context, struct{}) (notices, error) {
	if !n.conflicts.current.Load() {
		return notices{}, errStarting
	}
	image := n.image()
	lasting := slices.DeleteFunc(n.conflictReports(), func(r ConflictReport) bool {
		b, registered := image.Node(r.NodeID)
		return r.Replaced || !registered || !b.Fenced
	})
	services := n.services.Load()
	return notices{lasting, n.ownStrangers(), services != nil && services.Stalled()}, nil
}

func (n *Node) fetchNotices(ctx context.Context) {
	var found notices
	if controller := n.image().ControllerID; controller >= 0 && controller != n.id() {
		found, _ = n.calls.notices.Call(ctx, controller, struct{}{}) // watchNotices repeats it
	}
	if n.conflicts.current.Load() { // a startup does not wait for these
		found.Strangers = append(found.Strangers, n.standbyStrangers(ctx)...)
	}
	n.takeNotices(found)
}

// standbyStrangers asks the dedicated controllers that do not lead.
func (n *Node) standbyStrangers(ctx context.Context) (all []adminwire.Stranger) {
	image := n.image()
	for _, c := range image.Controllers() {
		if id := c.Session.ID; id != n.id() && id != image.ControllerID && image.Alive(id) {
			found, _ := n.calls.notices.Call(ctx, id, struct{}{}) // watchNotices repeats it
			all = append(all, found.Strangers...)
		}
	}
	return all
}

func (n *Node) takeNotices(found notices) {
	n.strangers.Lock()
	n.strangers.relayed = found.Strangers
	n.strangers.Unlock()
	c := &n.conflicts
	c.Lock()
	defer c.Unlock()
	for _, r := range found.Conflicts {
		if own, known := c.reports[r.NodeID]; r.NodeID != n.id() && (own.Replaced || !known && len(c.reports) < meta.MembersMax) {
			c.reports[r.NodeID] = r
			c.wake.notify()
		}
	}
}

func (n *Node) watchNotices() {
	for pacing.Sleep(n.ctx, revisionCheckInterval) == nil {
		n.fetchNotices(n.ctx)
		n.fetchApprovals(n.ctx)
	}
}
