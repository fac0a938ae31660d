package replication

import (
	"slices"
	"time"

	"ringlog/meta"
)

// A broker takes each disk's latency from its scheduler, and followers add theirs to their progress reports. So the
// verdict on a disk holds for all its partitions, however few records each gets. A disk is slow if, for latencyPersists,
// its latency has been Settings.StallMax and slowFactor times that of the other replicas' disks.
//
// A disk that is short of bandwidth keeps a low latency, because its queue is in the broker. pace.go finds that case.

const (
	// latencyPersists gives the measurements of all disks time to follow, if they become slow or recover at once.
	latencyPersists = 3 * time.Second
	// Changes below 1/latencyTolerance are ignored, because each change steps every partition.
	latencyTolerance = 8
	// A broker that has given way leads again only below 1/returnDivisor of the limit. Otherwise a disk whose latency
	// varies around the limit would get its partitions back at each preferred election.
	returnDivisor = 2
	// overloadMemory is how long a follower's worst time keeps a leader with a slow disk from handing over. Load hardly raises
	// a disk's latency, so the doubt of pace.go, which lasts for a whole congestion, would be too much.
	overloadMemory = 20 * time.Second
)

// diskLatency is what is known of one disk.
type diskLatency struct {
	// value is 0 if it is unknown, or too low to matter in any comparison.
	value time.Duration
	// late says that value has been at least the limit since lateSince.
	late      bool
	lateSince time.Duration
	// measuredAt is known only for a local disk.
	measuredAt time.Duration
}

// diskLag tracks for how long a leader's disk has been late and much slower than those of all in-sync followers.
type diskLag struct {
	lagging bool
	since   time.Duration
}

func (d *diskLatency) set(now, value, limit time.Duration) {
	late := limit > 0 && value >= limit
	if late && !d.late {
		d.lateSince = now
	}
	d.value, d.late = value, late
}

// staysLate reports whether the disk has been late for latencyPersists.
func (d diskLatency) staysLate(now time.Duration) bool {
	return d.late && now-d.lateSince >= latencyPersists
}

// measureDisks steps all partitions when the latency of a local disk has changed.
func (n *Node) measureDisks() {
	limit := n.settings.StallMax
	judging := limit > 0 && n.image.Finalized(meta.FeatureDiskLatency) // an older follower's disk would always seem fast
	if !judging && n.latencies == nil {
		return
	}
	disks, changed := n.options.Engine.Disks(), false
	if n.latencies == nil {
		n.latencies = make([]diskLatency, len(disks))
	}
	for i, disk := range disks {
		d, value := &n.latencies[i], disk.Latency
		d.measuredAt = n.now - disk.LatencyAge
		before := *d
		switch {
		case !judging || value < limit/slowFactor:
			value = 0
		case (value-d.value).Abs() < d.value/latencyTolerance && (d.late || value < limit):
			value = d.value
		}
		d.set(n.now, value, limit)
		changed = changed || *d != before
	}
	if changed {
		for _, p := range n.partitions {
			p.touch()
		}
	}
}

// latency returns what is known of the log's disk.
func (p *partition) latency() diskLatency {
	if p.log == nil || p.node.latencies == nil {
		return diskLatency{}
	}
	return p.node.latencies[p.log.Disk()]
}

// watchDisk compares the leader's disk with those of the in-sync followers.
func (l *leader) watchDisk() {
	own, lag := l.p.latency(), &l.diskLag
	similar := func(r *remote) bool { return r.inISR && slowFactor*r.disk.value > own.value }
	lagging := own.late && len(l.p.meta.ISR) > 1 && !slices.ContainsFunc(l.remotes, similar)
	if lagging && !lag.lagging {
		lag.since = l.p.node.now
	}
	lag.lagging = lagging
	if lagging && !l.ownDiskIsSlow() {
		l.p.later()
	}
}

// diskLagPersists goes by the time of the last measurement, because a disk without commits may have recovered.
func (l *leader) diskLagPersists() bool {
	return l.diskLag.lagging && l.p.latency().measuredAt-l.diskLag.since >= latencyPersists
}

// ownDiskIsSlow reports whether the leader's disk is slow, and no in-sync follower is overloaded.
func (l *leader) ownDiskIsSlow() bool {
	overloaded := func(r *remote) bool {
		took := r.pace.worst
		if l.p.node.running-r.pace.nearWorstAt > overloadMemory {
			took = r.pace.recent
		}
		return r.inISR && slowFactor*took > l.p.latency().value
	}
	return l.diskLagPersists() && !slices.ContainsFunc(l.remotes, overloaded)
}

// hasSlowerDisk reports whether r is connected, and its disk is late and much slower than the leader's.
func (l *leader) hasSlowerDisk(r *remote) bool { return r.disk.late && l.outrunsDiskOf(r) }

// hasSuspectDisk reports whether r has given way, and its disk has not clearly recovered.
func (l *leader) hasSuspectDisk(r *remote) bool {
	n := l.p.node
	return r.disk.value > n.settings.StallMax/returnDivisor && l.outrunsDiskOf(r) && n.gaveWayWithin(r.broker, suspectElectionTime)
}

func (l *leader) outrunsDiskOf(r *remote) bool {
	return r.feed != nil && r.disk.value >= slowFactor*l.p.latency().value
}
