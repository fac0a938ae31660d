package replication

import (
	"slices"
	"time"

	"ringlog/meta"
)

// A follower is proposed only after it has echoed a ticket from the current partition epoch, because its progress from
// before a disk recovery may be too high. A new follower opens its cursor once the metadata shows that the leader's log
// exists. Partitions that wait for a deadline are checked every 50 ms; beyond 1,024 of them, in turns of up to 16 ticks.

const (
	// joinLag is how close a follower must be for the high watermark to wait for it, and how long it waits.
	joinLag = 500 * time.Millisecond
	// proposalRetry is the pause before a command that has not taken effect is sent again.
	proposalRetry = 500 * time.Millisecond
	// While a follower catches up on gatherFeedsMin partitions, those that are done join the ISR once per gatherTime.
	gatherFeedsMin = 64
	gatherTime     = 500 * time.Millisecond
	// commandItemsMax bounds the partitions in one metadata command.
	commandItemsMax = 2048
)

// proposal is an outstanding ISR change. Only a higher partition epoch settles it: a copy whose outcome is unknown
// can still be committed after another copy was rejected.
type proposal struct {
	change   meta.ISRChange
	added    []int32
	removes  bool
	sending  bool
	rejected bool
	retryAt  time.Duration
	// removesLeader says that a copy of it may hand the partition over.
	removesLeader bool
}

func (q *proposal) adds(broker int32) bool { return slices.Contains(q.added, broker) }

// track updates how far r lags in time.
func (l *leader) track(r *remote) {
	now, next := l.p.node.now, l.goal(r)
	// A follower that is still creating its log lacks nothing while the partition is empty.
	level := r.feed != nil && r.end >= next || r.inISR && !r.made && next == 0
	reached := level || r.feed != nil && r.end >= r.target
	switch {
	case level || r.level:
		r.caughtUpAt, r.target, r.targetAt = now, next, now
	case reached:
		r.caughtUpAt, r.target, r.targetAt = r.targetAt, next, now
	}
	r.level = level
	switch {
	case r.inISR || !l.eligible(r):
		r.joinBy = 0
	case reached && now-r.caughtUpAt < joinLag:
		r.joinBy = now + joinLag
	}
	if !r.inISR && r.feed != nil && r.feed.link.ticketSent < l.joinTicket {
		r.feed.link.pending()
	}
	if r.inISR && !level || !r.inISR && r.feed != nil {
		l.p.later()
	}
}

// eligible reports whether r may join the ISR once it has caught up.
func (l *leader) eligible(r *remote) bool {
	b, ok := l.p.node.image.Broker(r.broker)
	return ok && !b.Fenced && r.feed != nil && r.feed.brokerEpoch == b.Epoch && !r.unwritable && !l.heldBack(r) &&
		r.end >= l.epochStart && r.start >= l.p.node.image.RequiredStart(l.p.key.topic, l.p.key.id, l.p.state.Start)
}

// lags reports whether r has been behind for too long to stay in the ISR.
func (l *leader) lags(r *remote) bool {
	return l.p.node.now-r.caughtUpAt > l.p.node.settings.LagMax || l.cut(r)
}

// inSync reports whether r belongs in the ISR.
func (l *leader) inSync(r *remote) bool {
	n := l.p.node
	if r.inISR {
		return !l.lags(r) && !r.stall.stalled
	}
	return n.now < r.joinBy && l.confirmsProgress(r) && r.end >= l.limit && (l.p.state.Err == nil || r.end >= l.goal(r)) // it would lead at once
}

// confirmsProgress reports whether r has kept its cursor into the current partition epoch. That epoch may be from a
// meta.RestartLogs, after which the log can be shorter. The follower then has closed the cursor before it echoes the ticket.
func (l *leader) confirmsProgress(r *remote) bool {
	return r.feed != nil && r.feed.link.ticket >= l.joinTicket
}

// reviseISR proposes a new ISR if one is due, or repeats the outstanding proposal.
func (l *leader) reviseISR() {
	n := l.p.node
	if l.proposal == nil {
		joining := l.mayJoin()
		member := func(r *remote) bool { return (r.inISR || joining) && l.inSync(r) }
		if !slices.ContainsFunc(l.remotes, func(r *remote) bool { return member(r) != r.inISR }) {
			return
		}
		l.proposal = new(proposal)
		l.fillProposal(member)
	}
	l.p.later()
	if q := l.proposal; !q.sending && n.now >= q.retryAt {
		if q.rejected { // an unchanged ISR raises the partition epoch too
			l.fillProposal(func(r *remote) bool { return r.inISR })
		}
		q.sending = true
		n.proposals = append(n.proposals, q)
	}
}

func (l *leader) fillProposal(member func(*remote) bool) {
	p, q := l.p, l.proposal
	q.change = meta.ISRChange{
		Topic: p.key.topic, Partition: p.key.id, LeaderEpoch: p.meta.LeaderEpoch, PartitionEpoch: p.meta.PartitionEpoch,
	}
	for _, broker := range p.meta.Replicas {
		switch r := l.remote(broker); {
		case r == nil || r.inISR && member(r):
			q.change.ISR = append(q.change.ISR, meta.ISRMember{Broker: broker})
		case member(r):
			q.change.ISR = append(q.change.ISR, meta.ISRMember{Broker: broker, BrokerEpoch: r.feed.brokerEpoch, LogID: r.log})
			q.added = append(q.added, broker)
		case r.inISR && r.stall.stalled:
			r.stall.removed, q.removes = true, true
			p.node.metrics.StallRemovals++
			p.node.options.Logger.Warn("removing a follower from the ISR because commits wait only for it", "topic", p.topic, "partition", p.key.id,
				"broker", broker, "age", max(p.node.running-r.stall.quietSince, r.pace.recent))
		case r.inISR:
			q.removes = true
			p.node.options.Logger.Warn("removing a lagging follower from the ISR", "topic", p.topic, "partition", p.key.id,
				"broker", broker, "age", p.node.now-r.caughtUpAt)
		}
	}
}

// gathersJoins reports whether the queued proposals wait for more. Each command costs every broker a pass over its
// partitions, which would take longer than copying a small one.
func (n *Node) gathersJoins() bool {
	copiesMany := func(l *Link) bool {
		lane := &l.lanes[laneCatchUp]
		return len(lane.ready) >= gatherFeedsMin || lane.reading != nil && len(lane.reading.feeds) >= gatherFeedsMin
	}
	urgent := func(q *proposal) bool { return q.removes || q.rejected }
	return n.now-n.proposedAt < gatherTime && slices.ContainsFunc(n.links, copiesMany) && !slices.ContainsFunc(n.proposals, urgent)
}

// proposeISRs sends the queued proposals in one command. Those that arise meanwhile form the next.
func (n *Node) proposeISRs() {
	if len(n.proposals) == 0 || n.proposing || n.gathersJoins() {
		return
	}
	count := min(len(n.proposals), commandItemsMax)
	batch := n.proposals[:count]
	n.proposals, n.proposing, n.proposedAt = n.proposals[count:], true, n.now
	command := meta.AlterPartitions{Broker: n.options.NodeID, BrokerEpoch: n.options.BrokerEpoch}
	for _, q := range batch {
		command.Changes = append(command.Changes, q.change)
	}
	n.options.Propose(command, func(result meta.Result, err error) {
		n.post(eventFunc(func() {
			n.proposing = false
			applied, _ := result.(meta.Applied)
			for i, q := range batch {
				q.sending, q.retryAt = false, n.now+proposalRetry
				q.rejected = q.rejected || err == nil && i < len(applied.Errors) && applied.Errors[i] != nil
			}
		}))
	})
}

// noteISR counts the ISR changes of a partition that this broker leads.
func (p *partition) noteISR(next *meta.Partition) {
	for _, r := range p.leader.remotes {
		switch member := slices.Contains(next.ISR, r.broker); {
		case r.inISR && !member:
			p.node.metrics.ISRShrinks++
		case !r.inISR && member:
			p.node.metrics.ISRExpands++
		}
	}
}
