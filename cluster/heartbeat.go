package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/cluster/controller"
	"ringlog/internal/base/logqueue"
	"ringlog/internal/base/pacing"
	"ringlog/meta"
)

// stepInterval is how often a node checks whether it is the controller while the leadership of the quorum changes.
const stepInterval = 100 * time.Millisecond

var errNotController = errors.New("this node is not the controller")

// LeaseValid reports whether this broker cannot have been fenced for its silence or its disk, which acks=1 requires.
func (n *Node) LeaseValid() bool {
	now, short := int64(n.now()), n.short.expiry.Load()
	return now < n.lease.Load() && (short == 0 || now < short) && !n.stalled.Load()
}

// LeaseGeneration changes before LeaseValid becomes true again.
func (n *Node) LeaseGeneration() uint64 { return n.resumed.Load() }

// beforeGrant must precede the use of a lease from the controller.
func (n *Node) beforeGrant() {
	if !n.LeaseValid() {
		n.resumed.Add(1)
	}
}

// inSession reports whether the controller has recently confirmed a heartbeat.
func (n *Node) inSession() bool { return int64(n.now()) < n.lease.Load() }

func (n *Node) sendHeartbeats() {
	for pause := time.Duration(0); n.beat.wait(n.ctx, pause); {
		if pause = min(n.options.HeartbeatInterval, retryInterval); n.heartbeat() {
			remaining := time.Duration(n.lease.Load()) - n.now() // the controller's timeout may be shorter than this node's
			pause = max(pause, min(n.options.HeartbeatInterval, remaining/3))
		}
	}
}

// heartbeat sends one heartbeat and reports whether it renewed the lease.
func (n *Node) heartbeat() bool {
	ctx, cancel := context.WithTimeout(n.ctx, min(n.options.HeartbeatInterval, attemptTimeout))
	defer cancel()
	image, services, sent := n.image(), n.services.Load(), n.now()
	stalled := services != nil && services.Stalled()
	if stalled { // the controller fences it at once
		n.stalled.Store(true)
	}
	lease, err := n.calls.heartbeat.Call(ctx, image.ControllerID, controller.Heartbeat{
		Process: controller.Process{ID: n.id(), Epoch: n.epoch.Load()},
		Applied: image.Index, Fenced: !image.Alive(n.id()), Stalled: stalled, Gone: n.gone(),
		Links: n.linksForHeartbeat(image),
	})
	if err == nil && lease == 0 {
		n.denied.Store(int64(sent + n.options.Controller.SessionTimeout))
	}
	if err != nil || lease == 0 || stalled { // an older controller grants a lease for the first report
		return false
	}
	// The broker may have been fenced meanwhile, and must give up its old roles first.
	if (!n.inSession() || n.stalled.Load()) && services != nil && services.AwaitIndex(ctx, image.Index) != nil {
		return false
	}
	n.beforeGrant()
	n.lease.Store(int64(sent + controller.LimitSessionLease(lease)))
	n.stalled.Store(false)
	return true
}

// leading is the state of the controller. Heartbeats reach it without passing through the raft loop and its fsyncs.
type leading struct {
	wake           signal
	changingVoters atomic.Bool

	sync.Mutex
	controller *controller.Controller
	term       uint64
	previous   int32 // the last leader seen
	witness    controller.Witness
}

// asController calls use if this node leads the quorum.
func (n *Node) asController(use func(*controller.Controller)) error {
	l, quorum := &n.leading, n.quorum.Load()
	l.Lock()
	defer l.Unlock()
	status := quorum.Status()
	if status.LeaderID == n.id() && !status.Current {
		return errNotController // its image may lack a fencing that the previous controller committed
	}
	if status.LeaderID == n.id() && status.Term != l.term {
		config := n.options.Controller
		config.Witness = &l.witness
		l.controller, l.term = controller.New(n.now(), config, n.image(), l.previous), status.Term
	}
	if status.LeaderID >= 0 {
		l.previous = status.LeaderID
	}
	if status.LeaderID != n.id() || quorum.Err() != nil {
		return errNotController
	}
	use(l.controller)
	return nil
}

func (n *Node) receiveHeartbeat(beat controller.Heartbeat) (lease time.Duration, err error) {
	err = n.asController(func(c *controller.Controller) { lease = c.Heartbeat(n.now(), n.image(), beat) })
	if lease == 0 || beat.Urgent() {
		n.leading.wake.notify()
	}
	return lease, err
}

// control proposes the controller's decisions, one at a time.
func (n *Node) control() {
	defer logqueue.FlushOnPanic()
	for pause := stepInterval; n.leading.wake.wait(n.ctx, pause); {
		pause = stepInterval
		if leader := n.quorum.Load().Status().LeaderID; leader != n.id() && leader == n.image().ControllerID {
			pause = time.Minute // follow wakes it when the image changes
		}
		var decision controller.Decision
		var decided, resigning bool
		var successor int32
		var term uint64
		_ = n.asController(func(c *controller.Controller) {
			term, c.ChangingVoters = n.leading.term, n.leading.changingVoters.Load()
			if decision, decided = c.Step(n.now(), n.image()); !decided {
				for _, inquiry := range c.Inquire(n.now(), n.image(), term) {
					n.inquire(inquiry)
				}
				pause = c.Pause()
				successor, resigning = c.Successor(n.now(), n.image(), n.id())
			}
		})
		if resigning && n.quorum.Load().ResignTo(n.ctx, successor) {
			n.log.Warn("passing the leadership of the metadata quorum to a voter that reaches more brokers", "node", successor)
		}
		if !decided {
			continue
		}
		if elections, ok := decision.Command.(meta.ElectLeaders); ok {
			n.returnLeaderships(elections)
			continue
		}
		if change, ok := decision.Command.(meta.ChangeMember); ok {
			n.startVoterChange(term, change, decision.Reason)
			continue
		}
		if err := n.attemptInTerm(term, decision.Command); err != nil {
			pacing.Sleep(n.ctx, retryInterval)
			continue
		}
		switch command := decision.Command.(type) {
		case meta.FenceBroker:
			n.log.Warn("broker fenced", "node", command.ID, "reason", decision.Reason)
		case meta.AlterPartitions:
			n.log.Warn("removing a silent broker from the ISRs that have another responsive replica", "leader", command.Broker, "partitions", len(command.Changes))
		case meta.UnfenceBroker:
			n.log.Info("broker unfenced", "node", command.ID, "reason", decision.Reason)
		case meta.NominateVoters:
			n.log.Info("a broker gives up its vote", "voters", fmt.Sprint(command.IDs))
		}
	}
}
