package replication

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"ringlog/engine"
	"ringlog/meta"
)

// A replica that cannot store leaves an ISR that can spare it: see diagnose. This file is about the leader of any other.
//
// A hung leader's acks=1 tail goes to salvage as after a step-down. "cluster elect --unclean" first withdraws a
// poisoned or hung leader, unless a follower is copying from it.
//
// In a compared election, a listed log reports what it knows to be committed and what it had when it became the leader,
// also after its disk was closed. If the eligible replica with that log:
//
//   - shows that the best candidate lacks records, there is no election. A verdict removes such candidates
//     from the ELR, so the objection outlasts that broker;
//   - runs but does not respond, or works again and is still listed, the election waits without a time limit;
//   - stops before it has objected, the election goes on as after the crash of a leader, and its wait for absent
//     replicas begins again;
//   - has not opened the log since its startup, or the log has failed and its topic is relaxed, the election goes on
//     without its report.

// drainWait is how long a poisoned leader waits for an eligible replica to copy from it. That proves the replica
// complete and saves the records that were acknowledged with acks=1.
const drainWait = 3 * time.Second

// unfitness tracks a log that cannot store.
type unfitness struct {
	// waiting says that an eligible replica could take over but has not been copying, since waitingSince.
	waiting      bool
	waitingSince time.Duration
	withdrawn    bool // the log should be listed as offline
	logged       bool
}

// drains reports whether this is a poisoned log that no other replica is in sync with. It can still be read, so it
// feeds followers until one joins the ISR and takes over.
func (p *partition) drains() bool {
	return errors.Is(p.state.Err, engine.ErrPoisoned) && len(p.meta.ISR) == 1
}

// goal returns the offset that r must reach to be level. A poisoned log asks only for what it has acknowledged, and
// only for what may be committed if it cannot be read.
func (l *leader) goal(r *remote) int64 {
	switch s := &l.p.state; {
	case s.Err == nil:
		return s.Next
	case r.feed != nil && r.feed.failing:
		return l.limit
	default:
		return max(l.limit, s.Stored)
	}
}

// checkFitness decides whether the log should be listed as offline. It stays listed until it works again, so the
// leadership cannot return to it before.
func (p *partition) checkFitness() {
	n, u := p.node, &p.unfitness
	broken := p.log == nil || p.state.Err != nil
	if !broken && !p.disk().Stalled || errors.Is(p.fault(), engine.ErrClosed) || len(p.meta.Replicas) == 1 {
		if *u != (unfitness{}) {
			*u = unfitness{}
			delete(n.withdrawn, p)
		}
		return
	}
	if u.withdrawn = n.image.OnOfflineDisk(p.meta, n.options.NodeID) || p.mustWithdraw(); !u.withdrawn {
		delete(n.withdrawn, p)
		return
	}
	if p.leader != nil {
		p.leader.withdrawnUnder = p.meta.PartitionEpoch
	}
	if n.withdrawn[p] = true; !u.logged && p.meta.Leader == n.options.NodeID && !p.diskOffline() {
		u.logged = true
		n.options.Logger.Warn("giving up the leadership of a partition", "topic", p.topic, "partition", p.key.id, "reason", p.fault().Error())
	}
}

func (p *partition) mustWithdraw() bool {
	n, m, u := p.node, p.meta, &p.unfitness
	self := n.options.NodeID
	switch {
	case m.Leader == meta.NoLeader: // unclean.leader.election.enable would wait for ever for a log that is gone
		return errors.Is(p.openErr, engine.ErrUnknownLog) && !n.image.HasStandby(m, self) && slices.Contains(m.ELR, self)
	case m.Leader != self:
		return false
	case p.log == nil:
		return len(m.ISR) == 1 && (p.replica.Made || n.image.HasStandby(m, self))
	case p.state.Err == nil:
		return len(m.ISR) <= int(m.MinISR) && n.image.HasStandby(m, self) && !p.standbysAre(func(r *remote) bool { return r.feed != nil && r.unwritable })
	}
	waiting := len(m.ISR) == 1 && n.image.HasStandby(m, self) && (p.leader == nil || p.standbysAre((*remote).stranded))
	if waiting && !u.waiting {
		u.waitingSince = n.now
	}
	u.waiting = waiting
	return waiting && n.now-u.waitingSince >= drainWait
}

// stranded reports whether r is not receiving records.
func (r *remote) stranded() bool {
	return r.feed == nil || r.feed.failing || r.feed.comparing || r.unwritable
}

// Draining reports whether a follower is copying from this broker's poisoned log, and will then take over.
func (n *Node) Draining(topic meta.TopicID, partition int32) bool {
	p := n.byKey[partitionKey{topic, partition}]
	return p != nil && p.leader != nil && p.drains() && slices.ContainsFunc(p.leader.remotes, func(r *remote) bool { return !r.stranded() })
}

// standbysAre reports whether this broker leads and all other replicas in the ISR and the ELR match.
func (p *partition) standbysAre(match func(*remote) bool) bool {
	return p.leader != nil && !slices.ContainsFunc(p.leader.remotes, func(r *remote) bool {
		return (r.inISR || slices.Contains(p.meta.ELR, r.broker)) && p.node.image.Alive(r.broker) && !match(r)
	})
}

// Withdrawn returns the logs that the broker should list with meta.ReportOfflineLogs because they cannot store.
func (n *Node) Withdrawn() (logs []meta.LogID) {
	for p := range n.withdrawn {
		logs = append(logs, p.replica.ID)
	}
	slices.SortFunc(logs, func(a, b meta.LogID) int { return bytes.Compare(a[:], b[:]) })
	return logs
}
