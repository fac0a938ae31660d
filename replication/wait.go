package replication

import (
	"errors"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/engine/replica"
	"ringlog/internal/base/planted"
	"ringlog/meta"
)

// ErrUnconfirmed is returned when a leader cannot establish that its high watermark is current.
var ErrUnconfirmed = errors.New("replication: the leader cannot confirm its high watermark with the in-sync replicas")

// Wait is a condition on a partition that this broker leads. Zero fields ask for nothing.
type Wait struct {
	Topic       meta.TopicID
	Partition   int32
	LeaderEpoch int32
	// Ticket, from Node.Ticket, waits until the high watermark is known to cover everything that any leader had
	// acknowledged when the ticket was issued.
	Ticket uint64
	// Committed waits until the high watermark is at the log end.
	Committed bool
	// Acknowledge waits until the stored records below it may be acknowledged with acks=1: they are committed, or the
	// lease is valid and the leader is not departing. It fails on an isolated leader, as a produce does.
	Acknowledge int64
	// Identical waits until every replica that may lead has reported, in this epoch, that its log equals the leader's.
	Identical bool
	// Start waits until every replica that may lead has deleted the records below it.
	Start   int64
	Timeout time.Duration
	// Done is called once, from a method of the Node, with nil, replica.ErrNotLeader, replica.ErrTimedOut or ErrUnconfirmed.
	Done func(error)

	deadline time.Duration
}

// Ticket marks the present moment. Waits with the same ticket share one round trip to each follower.
func (n *Node) Ticket() uint64 {
	n.ticket++
	return n.ticket
}

// Await starts a wait.
func (n *Node) Await(w Wait) {
	p := n.byKey[partitionKey{w.Topic, w.Partition}]
	if p == nil || p.meta.Leader != n.options.NodeID || p.meta.LeaderEpoch != w.LeaderEpoch {
		w.Done(replica.ErrNotLeader)
		return
	}
	w.deadline = n.now + w.Timeout
	p.waits = append(p.waits, w)
	p.touch()
}

func (p *partition) failWaits() {
	for _, w := range p.waits {
		w.Done(replica.ErrNotLeader)
	}
	p.waits = nil
}

func (n *Node) recheckWaits() {
	for _, p := range n.confirming {
		p.confirming = false
		p.touch()
	}
	clear(n.confirming)
	n.confirming = n.confirming[:0]
}

func (p *partition) checkWaits() {
	p.waits = slices.DeleteFunc(p.waits, func(w Wait) bool {
		switch {
		case p.satisfies(&w):
			w.Done(nil)
		case w.Acknowledge > 0 && p.role.Isolated:
			w.Done(replica.ErrNotLeader)
		case p.node.now < w.deadline:
			p.later()
			return false
		case w.Ticket != 0:
			w.Done(ErrUnconfirmed)
		default:
			w.Done(replica.ErrTimedOut)
		}
		return true
	})
}

func (p *partition) satisfies(w *Wait) bool {
	l := p.leader
	switch {
	case w.Committed && p.state.HighWatermark < p.state.Next && !planted.LoadUncommitted.On():
		return false
	case w.Acknowledge > 0 && p.state.HighWatermark < w.Acknowledge && (!p.node.options.LeaseValid() || p.departing()):
		return false
	case l == nil:
		return p.state.Role.Kind == engine.RoleSole && p.state.Role.Epoch == w.LeaderEpoch
	case !l.ready:
		return false
	}
	for _, r := range l.remotes {
		if (r.start < w.Start || w.Identical && r.end < p.state.Next) && (l.electable(r) || slices.Contains(p.meta.ELR, r.broker)) {
			return false
		}
	}
	return w.Ticket == 0 || l.confirmed(w.Ticket) && p.state.HighWatermark >= l.epochStart && !p.meta.Provisional()
}

// confirmed reports whether no other leader can have committed anything before ticket was issued: either every possible
// successor still followed this leader afterwards, or too few replicas remain for a successor to reach MinISR.
func (l *leader) confirmed(ticket uint64) bool {
	p, n := l.p, l.p.node
	silent, successor := 0, false
	leaving := l.succession != nil || l.withdrawnUnder == p.meta.PartitionEpoch // the ELR can take over despite the lease
	for _, r := range l.remotes {
		if r.feed != nil && r.feed.link.ticket >= ticket {
			continue
		}
		if r.feed != nil && r.feed.link.ticketSent < ticket {
			r.feed.link.pending()
		}
		silent++
		successor = successor || l.electable(r) || leaving && slices.Contains(p.meta.ELR, r.broker)
	}
	if silent > 0 && !p.confirming {
		p.confirming, n.confirming = true, append(n.confirming, p)
	}
	if !successor && len(p.meta.ELR) == 0 || planted.SkipConfirmation.On() {
		return true
	}
	return (!successor || silent < int(p.meta.MinISR)) && n.options.LeaseValid()
}
