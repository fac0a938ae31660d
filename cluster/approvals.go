package cluster

import (
	"context"
	"sync/atomic"

	"ringlog/internal/adminwire"
)

// approvals passes waits for a review of the users and ACLs to the running brokers. Status cannot ask a dedicated
// controller, or a broker whose address it was not given.
//
// Only the setting is passed on. The reason may name a user whose password is in the configuration, and running brokers
// report to everyone who may describe the cluster.
type approvals struct {
	own    atomic.Pointer[string]
	others atomic.Pointer[[]adminwire.StartupWait]
}

// SetAwaitedApproval publishes this node's adminwire.StartupWait.Approval, which is empty unless it waits for one.
func (n *Node) SetAwaitedApproval(setting string) { n.approvals.own.Store(&setting) }

func (n *Node) serveApproval(context.Context, struct{}) (string, error) {
	if setting := n.approvals.own.Load(); setting != nil {
		return *setting, nil
	}
	return "", nil
}

// fetchApprovals asks the members that have no session.
func (n *Node) fetchApprovals(ctx context.Context) {
	image := n.image()
	var absent []int32
	for _, m := range image.Members() {
		if m.ID != n.id() && !image.Alive(m.ID) {
			absent = append(absent, m.ID)
		}
	}
	settings, _ := n.calls.approval.CallEach(ctx, absent, struct{}{}) // watchNotices repeats it
	var waits []adminwire.StartupWait
	for _, id := range absent {
		if settings[id] != "" {
			waits = append(waits, adminwire.StartupWait{NodeID: id, Approval: settings[id]})
		}
	}
	n.approvals.others.Store(&waits)
}

// AwaitedApprovals returns the waits of the other members for a review, in id order.
func (n *Node) AwaitedApprovals() (waits []adminwire.StartupWait) {
	if fetched := n.approvals.others.Load(); fetched != nil {
		image := n.image()
		for _, w := range *fetched {
			if _, member := image.Member(w.NodeID); member && !image.Alive(w.NodeID) {
				waits = append(waits, w)
			}
		}
	}
	return waits
}
