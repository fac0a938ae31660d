package replication

import (
	"slices"
	"time"
)

// A follower stalls a partition if acks=all records wait only for it, and it makes no progress or is slow (pace.go). The
// leader then proposes its removal without waiting for replica.lag.time.max.ms. That is an ordinary ISR change, so the
// times here affect no guarantee.

const (
	// stallFactor raises Settings.StallMax to this multiple of the time that the other replicas have recently needed.
	stallFactor = 3
	// commitTimeMemory is how long such a time counts at least, and commitTimeMemoryMax at most.
	commitTimeMemory, commitTimeMemoryMax = 2 * time.Second, time.Minute
	// connectGrace is the least time for a follower that has not copied anything from this leader yet.
	connectGrace = 2 * time.Second

	// A removed follower returns after a probation, which also lasts until probationMin after its last stall. One that
	// begins within probationMemory of a stall is twice as long as the one before.
	probationMin    = 2 * time.Second
	probationMax    = 16 * time.Second // rolling restarts wait for it
	probationMemory = 5 * time.Minute

	// Returning takes more than staying, or a follower whose pauses vary around the limit would join and leave all the
	// time. Pauses of 1/slowDivisor of Settings.StallMax keep it out, but only until slowHoldMax after its last stall,
	// because they can be normal for a distant follower.
	slowDivisor = 4
	slowHoldMax = time.Minute
)

// stallWatch is what a leader knows of one follower's pauses. Its times are on Node.running.
type stallWatch struct {
	end        int64 // its last reported end
	reported   bool
	owes       bool // it lacks records that enough other replicas have
	unsent     bool // it has stored all that it was sent
	quietSince time.Duration
	stalled    bool
	stalledAt  time.Duration
	slowUntil  time.Duration // see slowDivisor
	removed    bool          // from the ISR, because of a stall
	times      commitTimes
}

// commitTimes samples how long the leader and one follower take to store a record.
type commitTimes struct {
	end   int64 // of the current sample, or 0
	began time.Duration
	// longest counts until that time. Then next, the longest in the second half of that period, takes its place.
	longest, next, until time.Duration
}

func (c *commitTimes) update(now time.Duration, wanted, stored int64) {
	if took := now - c.began; c.end != 0 && stored >= c.end {
		if c.end = 0; now >= c.until {
			c.remember(now, c.next)
		}
		if took >= c.longest {
			c.remember(now, took)
		} else if c.until-now < c.memory()/2 {
			c.next = max(c.next, took)
		}
	}
	if c.end == 0 && stored < wanted {
		c.end, c.began = wanted, now
	}
}

func (c *commitTimes) remember(now, took time.Duration) {
	c.longest, c.next = took, 0
	c.until = now + c.memory()
}

func (c *commitTimes) memory() time.Duration {
	return min(max(commitTimeMemory, 2*stallFactor*c.longest), commitTimeMemoryMax)
}

// worst returns the longest recent time, including that of an unfinished sample.
func (c *commitTimes) worst(now time.Duration) time.Duration {
	if c.end == 0 {
		return c.longest
	}
	return max(c.longest, now-c.began)
}

// probation is the record of a follower broker that has stalled any partition of this leader. Its restart voids it.
type probation struct {
	brokerEpoch                int64
	beganAt, stalledAt, length time.Duration
}

func (n *Node) probationOf(broker int32) (p probation, known bool) {
	b, registered := n.image.Broker(broker)
	if !registered {
		return probation{}, false
	}
	if p, known = n.probations[broker]; !known || p.brokerEpoch != b.Epoch {
		return probation{brokerEpoch: b.Epoch}, false
	}
	return p, true
}

func (n *Node) noteStall(broker int32) {
	p, known := n.probationOf(broker)
	switch {
	case !known || n.now-p.stalledAt > probationMemory:
		p.beganAt, p.length = n.now, probationMin
	case !n.onProbation(broker):
		p.beganAt, p.length = n.now, min(2*p.length, probationMax)
	}
	p.stalledAt = n.now
	n.probations[broker] = p
}

func (n *Node) onProbation(broker int32) bool {
	p, known := n.probationOf(broker)
	return known && n.now < max(p.beganAt+p.length, p.stalledAt+probationMin)
}

// StalledFollowers returns the running brokers that this leader has removed from an ISR for a stall, and that have neither
// returned to it nor restarted.
func (n *Node) StalledFollowers() (brokers []int32) {
	for _, b := range n.image.Brokers() {
		excludes := func(p *partition) bool {
			return p.leader != nil && slices.ContainsFunc(p.leader.remotes, func(r *remote) bool { return r.broker == b.ID && r.stall.removed && !r.inISR })
		}
		if _, known := n.probationOf(b.ID); known && !b.Fenced && slices.ContainsFunc(n.partitions, excludes) {
			brokers = append(brokers, b.ID)
		}
	}
	return brokers
}

// isrFloor is how many replicas must remain after the removal of those that stall.
func (l *leader) isrFloor() int { return max(int(l.p.meta.MinISR), 2) }

// stallMax returns how long r may pause, given the recent delays of the in-sync followers that are ahead of it.
func (l *leader) stallMax(r *remote) time.Duration {
	limit, factor := l.p.node.settings.StallMax, time.Duration(stallFactor)
	if !r.inISR { // a short delay of the others must not readmit a follower that is still slower
		factor = 1
	}
	return max(limit, factor*l.commitTimeAhead(r.end))
}

// commitTimeAhead returns the longest recent delay of the in-sync followers that have more than end.
func (l *leader) commitTimeAhead(end int64) (longest time.Duration) {
	for _, other := range l.remotes {
		if other.inISR && other.end > end {
			longest = max(longest, other.stall.times.worst(l.p.node.running))
		}
	}
	return longest
}

// watchSlowness notes a pause of a removed follower that is short of a stall. It must run before progress ends the pause.
func (l *leader) watchSlowness(w *stallWatch) {
	n := l.p.node
	pause := n.running - w.quietSince
	if pause >= max(n.settings.StallMax/slowDivisor, stallFactor*l.commitTimeAhead(w.end)) {
		w.slowUntil = min(n.running+probationMin, w.stalledAt+slowHoldMax)
	}
}

// dependable reports whether r is in the ISR, and nothing shows that it is about to leave.
func (l *leader) dependable(r *remote) bool {
	return r.inISR && r.feed != nil && !r.unwritable && !l.lags(r)
}

// suspended reports whether r is outside the ISR only because of a stall. It is watched for further stalls, and not throttled.
// One that cannot copy is not, because it would keep all logs of its broker on probation.
func (l *leader) suspended(r *remote) bool {
	return !r.inISR && r.stall.removed && r.feed != nil && !l.lags(r)
}

// rackOf returns a broker's rack, or "".
func (n *Node) rackOf(broker int32) string {
	if b, ok := n.image.Broker(broker); ok && b.Rack != nil {
		return *b.Rack
	}
	return ""
}

// spansRacks reports whether the ISR would survive the loss of any one rack.
func (l *leader) spansRacks() bool {
	return slices.ContainsFunc(l.remotes, func(r *remote) bool { return r.inISR && r.otherRack })
}

// storedByEnough returns the end of the acks=all records that the leader and enough dependable followers have to make up isrFloor.
// They must be in two racks if the ISR is.
func (l *leader) storedByEnough() (end int64) {
	oneRack := !l.spansRacks()
	for _, r := range l.remotes {
		holders, enoughRacks := 1, oneRack
		for _, other := range l.remotes {
			if other.end >= r.end && l.dependable(other) {
				holders, enoughRacks = holders+1, enoughRacks || other.otherRack
			}
		}
		if holders >= l.isrFloor() && enoughRacks {
			end = max(end, r.end)
		}
	}
	return min(end, l.p.state.Stored, l.p.state.AwaitedEnd)
}

// watchStalls decides which followers stall the partition now. Those below storedByEnough can all be spared.
//
// Followers that are disconnected, cannot write or lag do not count among those that have stored a record, and brokers
// without broker.rack count as one more rack. If the partition only waits for its turn on the link, the follower must
// have stored nothing from that link. Pauses of the leader's own process do not count. A saturated network can cause
// stalls, because all workers send at once: one frame from each of 32 takes about 300 ms at 1 Gbps.
func (l *leader) watchStalls() {
	n, stored := l.p.node, int64(-1)
	watching := n.settings.StallMax > 0 && len(l.remotes) >= l.isrFloor()
	if watching {
		stored = l.storedByEnough()
	}
	for _, r := range l.remotes {
		if watching && r.inISR {
			r.stall.times.update(n.running, l.p.state.AwaitedEnd, min(r.end, l.p.state.Stored))
		} else {
			r.stall.times = commitTimes{} // a sample that spans this time says nothing about commits
		}
	}
	for _, r := range l.remotes {
		w := &r.stall
		owed, wasUnsent, progressed := w.owes, w.unsent, r.end > w.end
		if owed && !wasUnsent && l.suspended(r) {
			l.watchSlowness(w)
		}
		w.unsent = r.feed != nil && r.feed.next <= r.end
		if r.end >= 0 {
			w.end, w.reported = r.end, true
		}
		switch w.owes = r.end < stored && (r.inISR && l.limit < stored || l.suspended(r)); {
		case !owed || progressed:
			w.quietSince = n.running
		case r.feed != nil && (w.unsent || wasUnsent): // other partitions have had the link
			w.quietSince = max(w.quietSince, r.feed.link.progressAt)
		}
		quiet := n.running - w.quietSince
		paused := w.owes && quiet >= l.stallMax(r) && (w.reported || quiet >= connectGrace)
		w.stalled = paused || w.owes && l.isSlow(&r.pace)
		if w.stalled {
			w.times = commitTimes{} // its own stall is no excuse for another's
			w.stalledAt = n.running
			n.noteStall(r.broker)
			n.announceStall(r.broker)
		}
	}
}

// completesReassignment reports whether a reassignment has copied everything else, and waits for r.
func (l *leader) completesReassignment(r *remote) bool {
	m := l.p.meta
	copying := func(broker int32) bool { return broker != r.broker && !slices.Contains(m.ISR, broker) }
	return slices.Contains(m.Target, r.broker) && !slices.ContainsFunc(m.Target, copying)
}

// lostSpareReplica reports whether the ISR cannot spare a member, and a replica outside it is disconnected or fenced.
func (l *leader) lostSpareReplica() bool {
	return len(l.p.meta.ISR) <= l.isrFloor() && slices.ContainsFunc(l.remotes, func(r *remote) bool {
		return !r.inISR && (r.feed == nil || !l.p.node.image.Alive(r.broker))
	})
}

// heldBack reports whether r has to wait with its return to the ISR. It does not if the others need it.
//
// Outside the ISR, a pause is a stall if it exceeds the setting and the time that the others have needed. For a minute
// after its last stall, a log also needs 2 s without a pause of a quarter of the setting and three times what the
// others need. A log on a slow disk (slow_disk.go) waits until that recovers, because it would stall its next record. A log
// that is disconnected or lags does not extend the wait of the broker's other logs. A log returns before the probation
// ends if:
//
//   - its broker has restarted, or the partition has a new leader;
//   - the ISR is too small or needs it for a second rack, another member holds up commits, or a reassignment waits only
//     for it;
//   - the ISR cannot spare a member, another replica is down, and it has not stalled for 2 s itself;
//   - it keeps up and has not stalled for 16 s itself, so a slow disk does not keep out the logs of other disks.
func (l *leader) heldBack(r *remote) bool {
	n := l.p.node
	if !r.stall.removed || n.settings.StallMax == 0 || len(l.p.meta.ISR) < l.isrFloor() || r.otherRack && !l.spansRacks() {
		return false
	}
	_, notRestarted := n.probationOf(r.broker)
	stallFree, slow := probationMax, notRestarted && (n.running < r.stall.slowUntil || l.hasSlowerDisk(r))
	if l.lostSpareReplica() {
		stallFree, slow = probationMin, false // not 0, or one that is still slow would join and leave all the time
	}
	onProbation := n.onProbation(r.broker) && n.running-r.stall.stalledAt < stallFree // the logs that still stall may be on another disk
	if !onProbation && !slow {
		return false
	}
	return r.stall.stalled || !l.completesReassignment(r) && !slices.ContainsFunc(l.remotes, func(other *remote) bool {
		return other.inISR && !other.level && n.now-other.caughtUpAt > max(n.settings.StallMax, stallFactor*other.stall.times.longest)
	})
}
