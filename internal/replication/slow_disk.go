package replication

import (
	"slices"
	"time"

	"ringlog/meta"
)

// A broker takes each disk's latency from its scheduler, and followers add theirs to their progress reports. So the
// verdict on a disk holds for all its partitions, however few records each gets. A disk is slow if its latency has been
// Settings.StallMax for latencyPersists, and slowFactor times that of the other replicas' disks.
//
// A disk that is short of bandwidth keeps a low latency, because its queue is in the broker. pace.go finds that case.

const (
	// latencyPersists also gives the reports of other disks time to arrive, if all become slow at once.
	latencyPersists = 3 * time.Second
	// Changes below 1/latencyTolerance are ignored, because each change steps every partition.
	latencyTolerance = 8
	// A broker that has given way leads again only below 1/returnDivisor of the limit. Otherwise a disk whose latency
	// varies around the limit would get its partitions back at each preferred election.
	returnDivisor = 2
)

// diskLatency is what is known of one disk.
type diskLatency struct {
	// value is 0 if it is unknown, or too low to matter in any comparison.
	value time.Duration
	// late says that value has been at least the limit since lateSince.
	late      bool
	lateSince time.Duration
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

// measureDisks steps all partitions when the latency of a local disk, or the verdict on it, has changed.
func (n *Node) measureDisks() {
	limit := n.settings.StallMax
	judging := limit > 0 && n.image.Finalized(meta.FeatureDiskLatency) // an older follower's disk would always seem fast
	disks, changed := n.options.Engine.Disks(), false
	if n.latencies == nil {
		n.latencies = make([]diskLatency, len(disks))
	}
	for i, disk := range disks {
		d, value := &n.latencies[i], disk.Latency
		before := *d
		switch {
		case !judging || value < limit/slowFactor:
			value = 0
		case (value-d.value).Abs() < d.value/latencyTolerance && (d.late || value < limit):
			value = d.value
		}
		d.set(n.now, value, limit)
		changed = changed || *d != before || d.staysLate(n.now) != d.staysLate(n.measuredAt)
	}
	n.measuredAt = n.now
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

// ownDiskIsSlow reports whether the leader's disk is slow compared with all in-sync followers.
func (l *leader) ownDiskIsSlow() bool {
	own := l.p.latency()
	if !own.staysLate(l.p.node.now) || len(l.p.meta.ISR) < 2 {
		return false
	}
	return !slices.ContainsFunc(l.remotes, func(r *remote) bool {
		return r.inISR && slowFactor*max(r.disk.value, r.pace.worst) > own.value
	})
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
