package replication

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ringlog/meta"
)

// Tombstones and transaction markers are removed only below an offset up to which every replica has compacted. A log
// that returns from a snapshot can end below that offset. It would never get them, and would keep what they deleted.
// The leader therefore records the offset before it lets any replica use it, and such a log is replaced.
//
// The recorded offset does not rise while a replica is being filled. A leader whose node had metadata of another
// history records how far it has compacted itself.

var errMissedTombstones = errors.New("the log is an old copy, and compaction may have removed tombstones that it lacks")

// cleaned returns the offset below which tombstones may be removed.
func (l *leader) cleaned() int64 {
	p := l.p
	cleaned := p.state.Cleaned
	for _, r := range l.remotes {
		cleaned = min(cleaned, r.cleaned)
	}
	recorded := p.meta.Compacted
	// After a loss, new records take the offsets. Until one is committed, a longer log may still take over.
	reused := l.ready && recorded.Epoch < p.meta.LeaderEpoch && l.epochStart < min(recorded.Offset, p.state.HighWatermark)
	if slices.ContainsFunc(p.meta.Replicas, p.filling) { // missesTombstones could not tell if it were restored
		cleaned = min(cleaned, recorded.Offset)
	}
	if highest := max(cleaned, l.forgottenCompaction); highest > recorded.Offset {
		l.recordCompaction(highest)
	} else if reused {
		l.recordCompaction(l.epochStart)
	}
	return min(cleaned, recorded.Offset)
}

// filling reports whether a replica's log has never been in sync.
func (p *partition) filling(broker int32) bool {
	log, _ := p.meta.Log(broker)
	return log.Previous != (meta.LogID{}) || !slices.Contains(p.meta.Established(), broker)
}

// compactionQueue holds the offsets that the Nodes of a broker want to record.
type compactionQueue struct {
	mu      sync.Mutex
	offsets []meta.PartitionDeletion
	sendAt  time.Duration // when the next command may be sent
	sending atomic.Bool
}

func (l *leader) recordCompaction(offset int64) {
	p, n, q := l.p, l.p.node, &l.p.node.team.compactions
	if p.later(); n.now < l.recordAt {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.offsets) < commandItemsMax {
		l.recordAt, n.compacted = n.now+proposalRetry, true
		q.offsets = append(q.offsets, meta.PartitionDeletion{Topic: p.key.topic, Partition: p.key.id, Deletion: meta.Deletion{Offset: offset, Epoch: p.meta.LeaderEpoch}})
	}
}

// reportCompactions sends the queued offsets in one command. It pauses between commands, because each makes every
// broker step all partitions of the topics.
func (n *Node) reportCompactions() {
	if !n.compacted {
		return
	}
	q := &n.team.compactions
	q.mu.Lock()
	defer q.mu.Unlock()
	if n.compacted = len(q.offsets) > 0; n.compacted && n.now >= q.sendAt && !q.sending.Swap(true) {
		n.options.Propose(meta.RecordCompaction{Partitions: q.offsets}, func(meta.Result, error) { q.sending.Store(false) })
		q.offsets, q.sendAt = nil, n.now+proposalRetry
	}
}

// missesTombstones reports whether the log was once in sync, and now ends below what all replicas had compacted.
// A gap has no marker for a transaction that all had compacted, even above the recorded offset, so the log must not end below one.
func (f *follower) missesTombstones(leader positions) bool {
	p, self := f.p, f.p.node.options.NodeID
	if f.keptBelow <= leader.start || slices.Contains(p.meta.ISR, self) {
		return false
	}
	needed := max(p.meta.Compacted.Offset, leader.cleaned)
	lacksGap := (needed > 0 || p.state.Cleaned > 0 || p.compact) && slices.ContainsFunc(p.meta.Gaps, func(g meta.Gap) bool {
		return g.From < leader.end && f.next < min(g.To, leader.end)
	})
	if p.filling(self) { // it holds back the removal of tombstones, but not a gap
		return lacksGap && p.health.found
	}
	return lacksGap || f.next < min(needed, leader.end)
}
