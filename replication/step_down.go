package replication

import (
	"slices"
	"time"

	"ringlog/meta"
)

// A leader steps down if another replica with all committed records can do what it cannot: get enough copies, or find
// space. The times in this file only choose the moment. The partition epoch and meta.Image.MaySucceed make it safe.
//
// The successor must be in the ISR, or in the ELR without a restart or a review. The leader ignores a report from a
// follower that was level in the last 2 s. A broker also probes a peer that has reported it. Failovers and new
// partitions choose the highest reach, and placement passes over a broker that most others report.

// cutLag replaces replica.lag.time.max.ms for a follower that has reported that it cannot connect to the leader.
const cutLag = 2 * time.Second

// succession is an outstanding meta.Succession. Like a proposal, only a higher partition epoch settles it.
type succession struct {
	meta.Succession
	sending bool
	retryAt time.Duration
}

// cut reports whether r cannot connect, both by its own report and by what the leader sees.
func (l *leader) cut(r *remote) bool {
	n := l.p.node
	return n.unreachable && n.now-r.caughtUpAt > cutLag && n.image.CannotReach(r.broker, n.options.NodeID)
}

// betterConnected returns a successor if too few followers can connect to this leader, and enough to that one. Each
// such succession raises meta.Image.Reach, so the leadership never moves in a circle.
func (l *leader) betterConnected() (best *remote) {
	p, n := l.p, l.p.node
	needed := max(int(p.meta.MinISR), 2)
	reach := n.image.Reach(p.meta, n.options.NodeID)
	if reach >= needed {
		return nil
	}
	most := needed - 1
	for _, r := range l.remotes {
		theirs := n.image.Reach(p.meta, r.broker)
		if better := theirs > most || theirs == most && best != nil && r.end > best.end; better && l.maySucceed(r) {
			best, most = r, theirs
		}
		if n.image.CannotReach(r.broker, n.options.NodeID) && !l.cut(r) { // the report may be outdated
			reach++
		}
	}
	if best != nil {
		p.later()
	}
	if reach >= needed {
		return nil
	}
	return best
}

// withSpace returns a successor if this leader's disk is full and the ISR cannot spare it. Producers with acks=1 can
// then go on. Internal topics have none, and their coordinators would lose reads to a tail that cannot be committed.
func (l *leader) withSpace() *remote {
	p := l.p
	if !p.unwritable() || !p.disk().Full || p.internal || len(p.meta.ISR) > int(p.meta.MinISR) {
		return nil
	}
	p.later()
	at := slices.IndexFunc(l.remotes, func(r *remote) bool {
		return r.inISR && r.level && l.maySucceed(r) && !p.node.image.ReachesFewer(p.meta, r.broker)
	})
	if at < 0 {
		return nil
	}
	return l.remotes[at]
}

func (l *leader) maySucceed(r *remote) bool {
	return r.made && !(r.unwritable && r.feed != nil) && l.p.node.image.MaySucceed(l.p.meta, r.broker)
}

// stepDown starts or repeats a succession. It reports whether the ISR must stay as it is, because the leader would
// otherwise remove its successor for lagging.
func (l *leader) stepDown() (holdISR bool) {
	p, n := l.p, l.p.node
	if l.succession == nil {
		r, cause := l.chooseSuccessor()
		if l.yield.steppingDown = r != nil; r == nil {
			return false
		}
		if !l.yield.marked || !l.cut(r) && r.end < l.yield.mark {
			return l.cut(r)
		}
		l.succession = &succession{Succession: meta.Succession{Topic: p.key.topic, Partition: p.key.id, PartitionEpoch: p.meta.PartitionEpoch, Successor: r.broker}}
		n.options.Logger.Warn("giving up the leadership of a partition", "topic", p.topic, "partition", p.key.id, "broker", r.broker, "reason", cause)
	}
	p.later()
	if s := l.succession; !s.sending && n.now >= s.retryAt {
		s.sending, n.successions = true, append(n.successions, s)
	}
	return true
}

func (l *leader) chooseSuccessor() (r *remote, cause string) {
	if l.p.node.unreachable {
		r, cause = l.betterConnected(), "too few followers can connect to this broker"
	}
	if r == nil {
		r, cause = l.withSpace(), errDiskFull.Error()
	}
	return r, cause
}

// proposeSuccessions sends the queued successions in one command.
func (n *Node) proposeSuccessions() {
	if len(n.successions) == 0 || n.succeeding {
		return
	}
	count := min(len(n.successions), commandItemsMax)
	batch := n.successions[:count]
	n.successions, n.succeeding = n.successions[count:], true
	var command meta.StepDown
	for _, s := range batch {
		command.Successions = append(command.Successions, s.Succession)
	}
	n.options.Propose(command, func(meta.Result, error) { // the image shows the outcome
		n.post(eventFunc(func() {
			n.succeeding = false
			for _, s := range batch {
				s.sending, s.retryAt = false, n.now+proposalRetry
			}
		}))
	})
}

// noteReachability steps all leaders while any broker is unreachable, because that changes no partition.
func (n *Node) noteReachability() {
	before := n.unreachable
	if n.unreachable = n.image.HasUnreachable(); !before && !n.unreachable {
		return
	}
	for _, p := range n.partitions {
		if p.leader != nil {
			p.touch()
		}
	}
}
