package replication

import (
	"slices"
	"time"

	"ringlog/meta"
)

// A slow leader (slow_disk.go, pace.go) yields as for any planned change, and waits until every in-sync follower has all acknowledged
// records. It then proposes the ISR without itself, which elects one of them. As a follower in the ISR it would hold up
// commits just the same.
//
// It returns to the ISR like any follower, by keeping up, and only then can a preferred election choose it. The other
// replicas see in the metadata that it gave way, and hold it to the stricter limit of suspectDivisor for a while.
//
// A leader stays if the ISR cannot spare it. A successor would accept acks=1 faster than the slow replica can copy, and
// the ISR would fall below its minimum.
//
// It also stays for a while if an in-sync follower has given way itself. The cause may then be a load that follows the
// leadership, such as the reads of lagging consumers, and each successor would hand over in turn. Load
// rarely raises a disk's latency, so a leader with a slow disk waits only if it has recently given way too.

const (
	// suspectRemovalTime is how long the stricter limit decides about a former leader's place in ISRs. It is short,
	// because a distant replica never meets that limit. It is also the longest that a former leader delays a handover.
	suspectRemovalTime = 5 * time.Minute
	// suspectElectionTime is how long that limit decides whether a leader hands over to it.
	suspectElectionTime = time.Hour
)

// gaveWay records that a running broker has left an ISR that it led, with a log that was neither replaced nor offline.
// Its restart voids the record.
type gaveWay struct {
	brokerEpoch int64
	at          time.Duration
}

// proposeOwnRemoval takes the next step of a slow leader's handover.
func (l *leader) proposeOwnRemoval() {
	p, y := l.p, &l.yield
	if l.proposal != nil && l.proposal.removesLeader { // it may be committed, even if the disk has recovered
		return
	}
	y.slow = l.leadsSlowly() && l.followersCanTakeOver()
	if !y.slow {
		return
	}
	p.later()
	lacksAcknowledged := func(r *remote) bool { return r.inISR && r.end < y.mark }
	if l.proposal != nil || !y.marked || slices.ContainsFunc(l.remotes, lacksAcknowledged) {
		return
	}
	l.proposal = &proposal{removes: true, removesLeader: true}
	l.fillProposal(func(r *remote) bool { return r.inISR })
	isLeader := func(m meta.ISRMember) bool { return m.Broker == p.node.options.NodeID }
	l.proposal.change.ISR = slices.DeleteFunc(l.proposal.change.ISR, isLeader)
	p.node.options.Logger.Warn("handing over a partition because its followers store records much faster", "topic", p.topic, "partition", p.key.id,
		"age", max(l.paces.own.recent, p.latency().value))
}

// followersCanTakeOver reports whether the ISR can spare the leader, and any of its other members could lead.
func (l *leader) followersCanTakeOver() bool {
	m, image := l.p.meta, l.p.node.image
	unfit := func(r *remote) bool {
		return r.inISR && (!l.dependable(r) || !l.maySucceed(r) || image.ReachesFewer(m, r.broker) || l.delaysHandover(r))
	}
	return l.isrCanSpareLeader() && !slices.ContainsFunc(l.remotes, unfit)
}

// isrCanSpareLeader reports whether the in-sync followers make up isrFloor, and are in two racks if the ISR is.
func (l *leader) isrCanSpareLeader() bool {
	if len(l.p.meta.ISR) <= l.isrFloor() {
		return false
	}
	return !l.spansRacks() || l.followersSpanRacks()
}

// followersSpanRacks reports whether the in-sync followers are in more than one rack.
func (l *leader) followersSpanRacks() bool {
	n := l.p.node
	first := slices.IndexFunc(l.remotes, func(r *remote) bool { return r.inISR })
	return slices.ContainsFunc(l.remotes, func(r *remote) bool {
		return r.inISR && n.rackOf(r.broker) != n.rackOf(l.remotes[first].broker)
	})
}

// delaysHandover reports whether a slow leader waits because r has recently given way. Other partitions can renew that
// record, so the wait also ends once the leader has been slow for as long as one record lasts.
func (l *leader) delaysHandover(r *remote) bool {
	if l.ownDiskIsSlow() && !l.gaveWayBeforeDiskSlowed() {
		return false
	}
	var slowFor time.Duration
	if own := &l.paces.own; own.outpaced {
		slowFor = l.paces.endedAt - own.outpacedSince
	}
	if disk := l.p.latency(); disk.late {
		slowFor = max(slowFor, l.p.node.now-disk.lateSince)
	}
	return slowFor < suspectRemovalTime && l.p.node.gaveWayWithin(r.broker, suspectRemovalTime)
}

// gaveWayBeforeDiskSlowed reports whether this broker has recently given way, other than for the present state of the disk.
func (l *leader) gaveWayBeforeDiskSlowed() bool {
	n := l.p.node
	lateFor := n.now - l.p.latency().lateSince
	return n.gaveWayWithin(n.options.NodeID, suspectRemovalTime) && !n.gaveWayWithin(n.options.NodeID, lateFor)
}

// noteGivingWay takes the partition's next state, before the current role ends.
func (p *partition) noteGivingWay(next *meta.Partition) {
	n, former := p.node, p.meta.Leader
	switch l := p.leader; {
	case slices.Contains(next.ISR, n.options.NodeID):
		p.leftAsSlow = false
	case l != nil && (l.yield.slow || l.paces.own.outpaced): // an operation that takes seconds may cause a failover first
		p.leftAsSlow = true
	}
	leftISR := slices.Contains(next.Replicas, former) && !slices.Contains(next.ISR, former)
	if b, ok := n.image.Broker(former); ok && leftISR && !b.Fenced && b.Epoch == p.leaderBrokerEpoch && !p.logFailed(next, former) {
		n.team.mu.Lock()
		n.team.gaveWay[former] = gaveWay{b.Epoch, n.now}
		n.team.mu.Unlock()
	}
	if b, ok := n.image.Broker(next.Leader); ok {
		p.leaderBrokerEpoch = b.Epoch
	}
}

// logFailed reports whether a broker's log is replaced or offline in the partition's next state. The metadata does not
// tell the other causes of leaving an ISR, such as a full disk, from slowness.
func (p *partition) logFailed(next *meta.Partition, broker int32) bool {
	before, _ := p.meta.Log(broker)
	after, _ := next.Log(broker)
	return after.ID != before.ID || p.node.image.OnOfflineDisk(next, broker)
}

// gaveWayWithin reports whether a broker has given way within that time, and has not restarted since.
func (n *Node) gaveWayWithin(broker int32, d time.Duration) bool {
	n.team.mu.Lock()
	record, found := n.team.gaveWay[broker]
	n.team.mu.Unlock()
	b, registered := n.image.Broker(broker)
	return found && registered && b.Epoch == record.brokerEpoch && n.now-record.at < d
}

// wouldLeadSlowly reports whether r would soon have to give the leadership up again.
func (l *leader) wouldLeadSlowly(r *remote) bool {
	if l.hasSlowerDisk(r) || l.hasSuspectDisk(r) {
		return true
	}
	if l.paceIsStale() || r.pace.recent < max(l.lateAfter(true), slowFactor*l.paces.own.recent) {
		return false
	}
	return r.pace.outpaced || l.p.node.gaveWayWithin(r.broker, suspectElectionTime)
}
