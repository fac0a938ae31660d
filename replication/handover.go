package replication

import (
	"slices"

	"ringlog/meta"
)

// An in-sync replica holds everything committed, but may lack records that were acknowledged with acks=1, or even
// its log. So a leader yields before a planned change of leadership: it acknowledges only committed records, and
// waits until its successor holds those that it acknowledged earlier.

// yield is a leader's preparation for a handover.
type yield struct {
	holders      int  // handovers in progress
	reassigning  bool // the next ISR change may move the leadership
	steppingDown bool
	slow         bool // see proposeOwnRemoval
	// id is engine.Role.Yield. Once the shard has taken that role, marked is set and all uncommitted acknowledgements lie below mark.
	id     uint64
	marked bool
	mark   int64
}

// Successor is the best replica to take over a partition.
type Successor struct {
	// Broker is meta.NoLeader if no candidate is in sync.
	Broker int32
	// Ready says that it has a log with all acknowledged records.
	Ready bool
	// Missing is how many offsets it is known to lack.
	Missing int64
	// Unused says that the partition has no records to lose.
	Unused bool
}

// Leave makes every present and future leader on this broker yield, before a shutdown.
func (n *Node) Leave() {
	n.leaving = true
	for _, p := range n.partitions {
		if p.leader != nil {
			p.touch()
		}
	}
}

// Yield makes the leader of a partition yield until resume is called, which counts as a method of the Node. It returns
// nil if this broker does not lead the partition yet.
func (n *Node) Yield(topic meta.TopicID, partition int32) (resume func()) {
	p := n.byKey[partitionKey{topic, partition}]
	if p == nil || p.leader == nil {
		return nil
	}
	l := p.leader
	l.yield.holders++
	p.touch()
	return func() {
		l.yield.holders--
		p.touch()
	}
}

// Successor chooses among the in-sync candidates: the first that is ready, or else the one with the longest log.
func (n *Node) Successor(topic meta.TopicID, m *meta.Partition, candidates []int32) Successor {
	best, bestEnd := Successor{Broker: meta.NoLeader}, int64(0)
	p := n.byKey[partitionKey{topic, m.ID}]
	for _, broker := range candidates {
		if broker == n.options.NodeID || !slices.Contains(m.ISR, broker) {
			continue
		}
		log, _ := m.Log(broker)
		s, end := Successor{Broker: broker}, int64(-1)
		if log.Made {
			end = 0
		}
		switch {
		case p == nil || p.log == nil: // deferred or failed: there is nothing to copy
			s.Ready, s.Unused = log.Made && (p != nil || n.leaving), true
		case p.meta.LeaderEpoch == m.LeaderEpoch && p.leader != nil && p.leader.remote(broker) != nil:
			l, r := p.leader, p.leader.remote(broker)
			if log.Made {
				end = max(r.end, p.state.HighWatermark)
			}
			fit := n.leaving || !r.unwritable && !l.wouldLeadSlowly(r)
			s.Ready = log.Made && (l.yield.marked && end >= l.yield.mark || p.state.Err != nil) && fit
			s.Missing, s.Unused = max(l.yield.mark-max(end, 0), 0), l.yield.marked && l.yield.mark == 0
		}
		if s.Ready {
			return s
		}
		if best.Broker == meta.NoLeader || end > bestEnd {
			best, bestEnd = s, end
		}
	}
	return best
}

// stepYield returns engine.Role.Yield.
func (l *leader) stepYield() uint64 {
	y, p := &l.yield, l.p
	wanted := y.holders > 0 || y.reassigning || y.steppingDown || y.slow || p.departing() || p.node.leaving && len(p.meta.ISR) > 1
	switch {
	case !wanted:
		y.id, y.marked = 0, false
	case y.id == 0:
		y.id = p.node.newCursor()
	case !y.marked && p.state.Role.Yield == y.id:
		y.marked, y.mark = true, p.state.Next
		if y.reassigning {
			p.touch()
		}
	}
	return y.id
}

// mayJoin reports whether followers may be added to the ISR now. An addition that may complete a reassignment away from this
// broker is held back until the replica that would then lead holds all acknowledged records.
func (l *leader) mayJoin() bool {
	y, successor := &l.yield, l.reassignedLeader()
	y.reassigning = successor != nil && successor.feed != nil
	return successor == nil || y.marked && successor.end >= y.mark
}

// reassignedLeader returns the replica that would take over if the followers that have caught up joined the ISR, or nil.
func (l *leader) reassignedLeader() *remote {
	m := l.p.meta
	if !m.Reassigning() || slices.Contains(m.Target, l.p.node.options.NodeID) {
		return nil
	}
	inSync := func(broker int32) bool { return l.inSync(l.remote(broker)) }
	joins := func(r *remote) bool { return !r.inISR && l.inSync(r) }
	first := slices.IndexFunc(m.Target, inSync)
	if first < 0 || !slices.ContainsFunc(l.remotes, joins) || slices.ContainsFunc(m.Adding(), func(broker int32) bool { return !inSync(broker) }) {
		return nil
	}
	return l.remote(m.Target[first])
}
