package replication

import (
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/internal/base/planted"
	"ringlog/meta"
)

// leader is the state of a partition during one leader epoch.
type leader struct {
	p      *partition
	cursor uint64
	ready  bool // the shard has taken the role
	// epochStart is where this epoch begins. Everything that earlier leaders committed lies below it.
	epochStart int64
	// limit is an upper bound of the high watermark. It never decreases.
	limit int64
	// holding is the follower that holds limit back now, and awaited the one that did before it last rose.
	holding, awaited int32
	remotes          []*remote
	proposal         *proposal // at most one ISR change is outstanding
	// joinTicket was issued when the leader learned of the partition epoch ticketUnder. See confirmsProgress.
	joinTicket  uint64
	ticketUnder int32
	yield       yield
	paces       paceWatch
	diskLag     diskLag
	// succession is set while a proposal to step down is outstanding.
	succession *succession
	// withdrawnUnder is the partition epoch under which it last asked to be listed as offline, or -1. That can take
	// effect after the log works again.
	withdrawnUnder int32
	recordAt       time.Duration // when the compacted offset may be proposed again
	// forgottenCompaction bounds the compacted offset that restored metadata may have lost, or is 0.
	forgottenCompaction int64
}

// remote is another replica, as the leader sees it.
type remote struct {
	broker int32
	log    meta.LogID
	inISR  bool
	made   bool  // it has reported that its log exists
	feed   *feed // nil while it is not connected

	// Its last progress report; end is -1 before the first.
	start, end, cleaned int64
	unwritable          bool

	// It holds everything that the leader had at caughtUpAt. Reaching target moves caughtUpAt to targetAt.
	caughtUpAt, targetAt time.Duration
	target               int64
	level                bool // it had the whole log at the last step
	// joinBy, while in the future, makes the high watermark wait for it so that it can be proposed for the ISR.
	joinBy time.Duration
	stall  stallWatch
	pace   pace
	disk   diskLatency
	// otherRack says that it is not in the leader's rack.
	otherRack bool
}

func (p *partition) lead() {
	if p.leader == nil {
		p.leader, p.inherited = &leader{p: p, cursor: p.node.newCursor(), withdrawnUnder: -1}, p.state.Stored
		p.leader.reconcile()
	}
	l := p.leader
	if !l.ready && p.state.Role.Cursor == l.cursor {
		l.ready, l.limit, p.ledEpoch = true, p.state.HighWatermark, p.meta.LeaderEpoch
		_, l.epochStart = p.state.Epochs.End(p.meta.LeaderEpoch-1, p.state.Next)
		if p.node.Doubts(p.replica.ID) {
			l.forgottenCompaction = p.state.Cleaned
		}
	}
	if l.ready && p.replica.Made && (p.state.Err == nil || p.drains()) {
		for _, r := range l.remotes {
			l.track(r)
		}
		l.watchPace()
		l.watchDisk()
		l.watchStalls()
		if !l.stepDown() {
			l.proposeOwnRemoval()
			l.reviseISR()
		}
		if p.state.Err == nil {
			l.raiseLimit()
			p.repeatDeletion()
		}
	}
	p.setRole(engine.Role{Kind: engine.RoleLeader, Cursor: l.cursor, BelowMinISR: l.belowMinISR(), Isolated: l.isolated(), Limit: l.limit, Awaited: l.awaited, Cleaned: l.cleaned(), Yield: l.stepYield()})
	if p.state.HighWatermark < p.state.Next {
		if p.later(); p.ticked {
			p.node.options.Engine.SetRole(p.log, p.role) // expires produces
		}
	}
	for _, r := range l.remotes {
		if r.feed != nil {
			r.feed.step()
		}
	}
}

func (p *partition) stopLeading() {
	if p.leader == nil {
		return
	}
	for _, r := range p.leader.remotes {
		r.feed.reject()
	}
	p.leader = nil
}

// reconcile follows a change of the replica set or the ISR.
func (l *leader) reconcile() {
	m, n := l.p.meta, l.p.node
	if l.proposal != nil && m.PartitionEpoch > l.proposal.change.PartitionEpoch {
		l.proposal = nil
	}
	if m.PartitionEpoch != l.ticketUnder {
		l.joinTicket, l.ticketUnder = n.Ticket(), m.PartitionEpoch
	}
	if l.succession != nil && m.PartitionEpoch > l.succession.PartitionEpoch {
		l.succession = nil
	}
	l.remotes = slices.DeleteFunc(l.remotes, func(r *remote) bool {
		log, _ := m.Log(r.broker)
		if log.ID != r.log {
			r.feed.reject()
		}
		return log.ID != r.log
	})
	for _, broker := range m.Replicas {
		if log, _ := m.Log(broker); broker != n.options.NodeID && l.remote(broker) == nil {
			l.remotes = append(l.remotes, &remote{broker: broker, log: log.ID, end: -1, level: true})
		}
	}
	for _, r := range l.remotes {
		log, _ := m.Log(r.broker)
		r.otherRack = n.rackOf(r.broker) != n.rackOf(n.options.NodeID)
		if r.inISR, r.made = slices.Contains(m.ISR, r.broker), log.Made; r.inISR && l.proposal == nil {
			r.stall.removed = false
		}
	}
}

func (l *leader) remote(broker int32) *remote {
	for _, r := range l.remotes {
		if r.broker == broker {
			return r
		}
	}
	return nil
}

func (l *leader) belowMinISR() bool {
	return len(l.p.meta.ISR) < int(l.p.meta.MinISR) && !planted.IgnoreMinISR.On()
}

// isolated reports whether an in-sync follower is disconnected and cannot be removed. Producers should look for another leader.
func (l *leader) isolated() bool {
	return slices.ContainsFunc(l.remotes, func(r *remote) bool { return r.inISR && r.feed == nil }) && !l.p.node.options.LeaseValid()
}

// electable reports whether r is, or may already have become, a member of the ISR.
func (l *leader) electable(r *remote) bool {
	return r.inISR || l.proposal != nil && l.proposal.adds(r.broker) && !planted.IgnoreProposedMember.On()
}

// required reports whether the high watermark waits for r.
func (l *leader) required(r *remote) bool { return l.electable(r) || l.p.node.now < r.joinBy }

func (l *leader) raiseLimit() {
	if l.belowMinISR() {
		return
	}
	limit, held := l.p.state.Next, l.holding
	for _, r := range l.remotes {
		if l.required(r) && r.end < limit {
			limit, l.holding = r.end, r.broker
		}
	}
	switch { // a new role wakes the shard, so awaited changes only when one is sent anyway
	case limit > l.limit:
		l.limit, l.awaited = limit, held
	case l.p.ticked:
		l.awaited = l.holding
	}
}
