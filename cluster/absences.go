package cluster

// The metadata says that a broker is fenced, but not why, and status does not dial fenced brokers. So each node reports
// the state of its link to them, and asks them periodically whether their disk hangs. The last response stands until
// the next one, because a broker with a hung disk may stop responding or be killed.

import (
	"context"
	"slices"
	"time"

	"ringlog/cluster/controller"
	"ringlog/cluster/rpc"
	"ringlog/internal/adminwire"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

const hungDiskInterval = time.Second

func (n *Node) watchHungDisks() {
	for pacing.Sleep(n.ctx, hungDiskInterval) == nil {
		n.fetchHungDisks(n.ctx)
	}
}

func (n *Node) fencedPeers() []*meta.Broker {
	return slices.DeleteFunc(slices.Clone(n.image().Brokers()), func(b *meta.Broker) bool { return !b.Fenced || b.ID == n.id() })
}

func (n *Node) fetchHungDisks(ctx context.Context) {
	fenced := n.fencedPeers()
	var ids []int32
	for _, b := range fenced {
		ids = append(ids, b.ID)
	}
	responses, failures := n.calls.notices.CallEach(ctx, ids, struct{}{})
	var hung []controller.Process
	for _, b := range fenced {
		silent := failures[b.ID] != nil && !rpc.Rejected(failures[b.ID])
		if responses[b.ID].Stalled || silent && n.hadHungDisk(b) {
			hung = append(hung, controller.Process{ID: b.ID, Epoch: b.Epoch})
		}
	}
	n.hungDisks.Store(&hung)
}

func (n *Node) hadHungDisk(b *meta.Broker) bool {
	hung := n.hungDisks.Load()
	return hung != nil && slices.Contains(*hung, controller.Process{ID: b.ID, Epoch: b.Epoch})
}

// Absences returns what this node knows of the other brokers that are fenced. It waits for no peer.
func (n *Node) Absences() map[int32]adminwire.Absence {
	absences, linked, gone := map[int32]adminwire.Absence{}, n.linked(), n.gone()
	for _, b := range n.fencedPeers() {
		switch {
		case n.hadHungDisk(b):
			absences[b.ID] = adminwire.AbsenceDisk
		case slices.Contains(linked, b.ID):
			absences[b.ID] = adminwire.AbsenceRunning
		case b.Stopped:
			absences[b.ID] = adminwire.AbsenceStopped
		case slices.Contains(gone, controller.Process{ID: b.ID, Epoch: b.Epoch}):
			absences[b.ID] = adminwire.AbsenceRefused
		default:
			absences[b.ID] = adminwire.AbsenceSilent
		}
	}
	return absences
}
