package replication

import (
	"slices"
	"time"
)

// A leader compares how long each in-sync replica, itself included, takes to store what it appends. A replica is slow
// if it has been late for slowAfter, while all the others have been slowFactor times as fast. A slow follower is removed
// like one that stalls (stall.go), and a slow leader hands over (slow_leader.go). These times affect no guarantee.
//
// When all disks are overloaded, producers end up waiting for the slowest. The queue then collects there, and the other
// replicas look fast although they have little to spare. So a replica is compared with the others' worst times since the
// congestion began. A replica's worst time is forgotten earlier only if it proves to have bandwidth to spare, by
// clearing a backlog in less time than that backlog was long.
//
// A short delay that begins when another replica is already outpaced says nothing about the load. It is not remembered,
// because the slow replica keeps the congestion going, and so would never be found.

const (
	// pacePeriod is the time over which samples are averaged.
	pacePeriod = time.Second
	slowAfter  = 5 * time.Second
	slowFactor = 4
	// blipMax is how long a delay may last without being remembered.
	blipMax = 10 * time.Second
	// A replica is late if it takes Settings.StallMax. Producers with little in flight never queue that long, so
	// 1/suspectDivisor of it is enough where the cause is likely to be a disk rather than distance.
	suspectDivisor = 6
	// baselineSamples is how many samples make up one mean of a baseline.
	baselineSamples = 8
)

// pace is how long one replica takes to store records.
type pace struct {
	// The running sample ends when the replica has stored sampleEnd, which is 0 if none runs.
	sampleEnd   int64
	sampleBegan time.Duration
	fromIdle    bool // the running sample has not followed another one at once
	// The finished samples of this period.
	total time.Duration
	count int

	unloaded baseline // of the samples that began while the replica was idle
	busy     bool     // samples ran for most of the last period

	recent time.Duration // the mean of the last period
	worst  time.Duration // the highest mean of this congestion
	// established is worst without a delay that may still turn out to be short.
	established time.Duration
	// nearWorstAt is when recent was last at least half of worst.
	nearWorstAt time.Duration

	outpaced      bool // it was late in the last period, and the others were not
	outpacedSince time.Duration
}

// baseline is the lowest mean of baselineSamples consecutive samples. A single sample can be far too short, because it
// begins only when the leader sees the append. A period would not do as the group: a busy one may have just one sample.
type baseline struct {
	lowest time.Duration // 0 until the first group is complete
	// The incomplete group.
	total time.Duration
	count int
}

func (b *baseline) add(took time.Duration) {
	b.total += took
	b.count++
	if b.count < baselineSamples {
		return
	}
	if mean := b.total / baselineSamples; b.lowest == 0 || mean < b.lowest {
		b.lowest = mean
	}
	b.total, b.count = 0, 0
}

// value returns the lowest mean. Until a group is complete, it returns the mean so far, or 0 without samples.
func (b *baseline) value() time.Duration {
	if b.lowest == 0 && b.count > 0 {
		return b.total / time.Duration(b.count)
	}
	return b.lowest
}

// sample takes the leader's log end and what the replica has stored.
func (p *pace) sample(now time.Duration, appended, stored int64) {
	idle := p.sampleEnd == 0
	if !idle && stored >= p.sampleEnd {
		took := max(now-p.sampleBegan, 1)
		if p.fromIdle {
			p.unloaded.add(took)
		}
		p.total += took
		p.count++
		p.sampleEnd = 0
	}
	if p.sampleEnd == 0 && stored < appended {
		p.sampleEnd, p.sampleBegan, p.fromIdle = appended, now, idle
	}
}

// endPeriod updates recent and worst.
func (p *pace) endPeriod(now time.Duration) {
	switch {
	case p.count > 0:
		p.recent = p.total / time.Duration(p.count)
	case p.sampleEnd != 0:
		p.recent = max(p.recent, now-p.sampleBegan)
	default:
		p.recent = 0
	}
	p.busy = max(p.total, p.recent) > pacePeriod/2
	p.total, p.count = 0, 0
	if p.recent >= p.worst/2 {
		p.nearWorstAt = now
	}
	clearedBacklog := p.recent < p.worst/(slowFactor*slowFactor) && now-p.nearWorstAt <= p.worst
	if clearedBacklog || p.recent > p.worst {
		p.worst = p.recent
	}
}

// forgetBlip follows endPeriod. If mayBeBlip is set, a rise of worst lasts only as long as the delay itself.
func (p *pace) forgetBlip(mayBeBlip bool) {
	if mayBeBlip && !p.outpaced {
		p.established = min(p.established, p.worst)
		p.worst = max(p.established, p.recent)
	} else {
		p.established = p.worst
	}
}

// queues reports whether the replica's time is that of a standing queue, rather than its usual latency.
func (p *pace) queues() bool { return p.busy && p.recent >= slowFactor*p.unloaded.value() }

// compare notes whether the replica was late in the last period, given the worst time of the other replicas.
func (p *pace) compare(now, late, others time.Duration) {
	outpaced := p.recent >= max(late, slowFactor*others)
	if outpaced && !p.outpaced {
		p.outpacedSince = now
	}
	p.outpaced = outpaced
}

// slow reports whether the replica has been outpaced for slowAfter, as of the period that ended at periodEnd.
func (p *pace) slow(periodEnd time.Duration) bool {
	return p.outpaced && periodEnd-p.outpacedSince >= slowAfter
}

// paceWatch is the leader's own pace, and the end of the last period on both of the Node's clocks.
type paceWatch struct {
	own                  pace
	endedAt, endedAtWall time.Duration
	// blipsUntil is blipMax after a replica was last outpaced.
	blipsUntil time.Duration
}

// watchPace samples all replicas, and compares them once per pacePeriod.
func (l *leader) watchPace() {
	n, w, state := l.p.node, &l.paces, &l.p.state
	if n.settings.StallMax == 0 {
		return
	}
	if l.paceIsStale() { // the partition was idle
		l.resetPaces()
	}
	w.own.sample(n.running, state.Next, state.Stored)
	for _, r := range l.remotes {
		if r.inISR || l.suspended(r) {
			r.pace.sample(n.running, state.Next, r.end)
		} else {
			r.pace = pace{}
		}
	}
	if n.now-w.endedAtWall >= pacePeriod {
		w.endedAt, w.endedAtWall = n.running, n.now
		l.comparePaces()
	}
}

// paceIsStale reports whether the partition has not been stepped for a whole period.
func (l *leader) paceIsStale() bool { return l.p.node.now-l.paces.endedAtWall > 2*pacePeriod }

func (l *leader) resetPaces() {
	l.paces = paceWatch{own: pace{unloaded: l.paces.own.unloaded}, endedAt: l.p.node.running, endedAtWall: l.p.node.now}
	for _, r := range l.remotes {
		r.pace = pace{}
	}
}

// comparePaces ends a period.
func (l *leader) comparePaces() {
	n, own := l.p.node, &l.paces.own
	mayBeBlip := n.now < l.paces.blipsUntil
	own.endPeriod(n.running)
	own.forgetBlip(mayBeBlip)
	commitTime, worstCommitTime := own.recent, own.worst
	for _, r := range l.remotes {
		r.pace.endPeriod(n.running)
		r.pace.forgetBlip(mayBeBlip)
		if r.inISR {
			commitTime, worstCommitTime = max(commitTime, r.pace.recent), max(worstCommitTime, r.pace.worst)
		}
	}
	congested := commitTime >= max(n.settings.StallMax/suspectDivisor, worstCommitTime/slowFactor)
	if !congested {
		own.worst = own.recent
		for _, r := range l.remotes {
			r.pace.worst = r.pace.recent
		}
	}
	own.compare(n.running, l.lateAfter(own.queues() && !l.p.state.Light), l.worstFollowerTime(nil))
	own.outpaced = own.outpaced && len(l.p.meta.ISR) > 1
	for _, r := range l.remotes {
		suspect := r.pace.recent >= l.lateAfter(true) && n.gaveWayWithin(r.broker, suspectRemovalTime)
		r.pace.compare(n.running, l.lateAfter(suspect), max(own.worst, l.worstFollowerTime(r)))
	}
	if own.outpaced || slices.ContainsFunc(l.remotes, func(r *remote) bool { return r.inISR && r.pace.outpaced }) {
		l.paces.blipsUntil = n.now + blipMax
	}
}

// lateAfter returns the time from which a replica is late.
func (l *leader) lateAfter(suspect bool) time.Duration {
	if suspect {
		return l.p.node.settings.StallMax / suspectDivisor
	}
	return l.p.node.settings.StallMax
}

// worstFollowerTime returns the worst time of the in-sync followers other than except, which may be nil.
func (l *leader) worstFollowerTime(except *remote) (worst time.Duration) {
	for _, r := range l.remotes {
		if r.inISR && r != except {
			worst = max(worst, r.pace.worst)
		}
	}
	return worst
}

// isSlow reports whether the replica with that pace is slow now.
func (l *leader) isSlow(p *pace) bool { return p.slow(l.paces.endedAt) && !l.paceIsStale() }

// leadsSlowly reports whether the leader is slow, by its pace or by its disk's latency.
func (l *leader) leadsSlowly() bool { return l.isSlow(&l.paces.own) || l.ownDiskIsSlow() }

// SlowReplicas returns the brokers with slow replicas of partitions that this broker leads. It includes
// this broker if that has handed over a partition for being slow, and is not in its ISR again.
func (n *Node) SlowReplicas() (brokers []int32) {
	add := func(broker int32) {
		if !slices.Contains(brokers, broker) {
			brokers = append(brokers, broker)
		}
	}
	for _, p := range n.partitions {
		l := p.leader
		if l == nil {
			if p.leftAsSlow {
				add(n.options.NodeID)
			}
			continue
		}
		if l.leadsSlowly() {
			add(n.options.NodeID)
		}
		for _, r := range l.remotes {
			if r.inISR && l.isSlow(&r.pace) || l.hasSlowerDisk(r) && r.disk.staysLate(n.now) {
				add(r.broker)
			}
		}
	}
	return brokers
}
