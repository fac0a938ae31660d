package replication

import (
	"cmp"
	"slices"
	"time"

	"ringlog/meta"
	"ringlog/replication/salvage"
)

// insistAfter is how long an uncompared follower waits to be dismissed before it disputes its whole suffix.
const insistAfter = 5 * time.Second

// disputeTruncation reports whether the log must keep its records from offset on although the leader lacks them:
// they are committed, or this log was not compared when the leader was elected. The checkpointed high watermark
// trails the real one, so only the comparison protects the newest acknowledged records.
func (p *partition) disputeTruncation(offset int64) bool {
	n, s := p.node, &p.state
	end, uncompared := max(offset, s.HighWatermark), slices.Contains(p.meta.Uncompared, n.options.NodeID)
	if p.missedByComparison() {
		uncompared, p.unmatched = true, cmp.Or(p.unmatched, new(meta.Review))
	}
	if s.Epochs.Last() > p.meta.LeaderEpoch || p.doubtsLastEpoch() { // written in another history
		end = s.Next
	}
	if end == offset && !uncompared {
		return false
	}
	if _, asked := p.ownDispute(); uncompared && asked {
		p.insistAt = cmp.Or(p.insistAt, n.now+insistAfter)
		if n.now >= p.insistAt {
			end = s.Next
		}
	}
	p.dispute(offset, end)
	p.backoff = retryMax
	p.retry() // the next attempt repeats a report that was lost
	return true
}

// missedByComparison reports whether the leader may have been elected by comparing another copy of this log, as when the
// broker ran on a snapshot until its disk came back. The skipped epochs show such an election.
func (p *partition) missedByComparison() bool {
	last := p.state.Epochs.Last()
	dispute, asked := p.ownDispute()
	pending := !p.shown || asked && !dispute.Committed() // a survey may end without a verdict
	return pending && !p.meta.AcceptedLossOf(last) && MayHaveMissedElection(p.meta, last)
}

// MayHaveMissedElection reports whether the epochs skipped since a log's last one leave room for a compared or unclean election.
func MayHaveMissedElection(p *meta.Partition, lastEpoch int32) bool {
	return p.LeaderEpoch-lastEpoch >= epochSkipMin
}

func (p *partition) ownDispute() (meta.Dispute, bool) {
	if at := slices.IndexFunc(p.meta.Disputes, func(d meta.Dispute) bool { return d.Broker == p.node.options.NodeID }); at >= 0 {
		return p.meta.Disputes[at], true
	}
	return meta.Dispute{}, false
}

// unreviewedSalvage reports whether a truncation that is not disputed must set the records aside. A restore may have
// brought back what an earlier review had set aside, and the metadata no longer shows that.
func (p *partition) unreviewedSalvage() (reason salvage.Reason, keep bool) {
	last := p.state.Epochs.Last()
	if p.meta.AcceptedLossOf(last) {
		return salvage.ReasonUncleanElection, true
	}
	return salvage.ReasonUncommitted, p.meta.MayLackRecordsOf(last)
}

// settleDoubts runs when the leader has confirmed that this log is a prefix of its own.
func (p *partition) settleDoubts() {
	p.unmatched, p.unreplicatedFailures, p.shown = nil, 0, true
	p.node.setDoubt(p.replica.ID, false)
	if dispute, _ := p.ownDispute(); dispute.Committed() {
		p.dispute(p.state.Next, p.state.Next)
	}
}

// dispute reports that the log keeps the offsets [from, to), unless the metadata says so already.
func (p *partition) dispute(from, to int64) {
	n := p.node
	dispute := meta.Dispute{Broker: n.options.NodeID, From: from, To: to, LastEpoch: p.state.Epochs.Last()}
	if !slices.Contains(p.meta.Disputes, dispute) && len(n.disputes) < commandItemsMax {
		n.disputes = append(n.disputes, meta.DisputeReport{Topic: p.key.topic, Partition: p.key.id, LeaderEpoch: p.meta.LeaderEpoch, Dispute: dispute})
	}
}

// reportDisputes sends the queued reports in one command.
func (n *Node) reportDisputes() {
	if len(n.disputes) == 0 || n.disputing {
		return
	}
	command := meta.ReportDisputes{BrokerEpoch: n.options.BrokerEpoch, Reports: n.disputes}
	n.disputes, n.disputing = nil, true
	n.options.Propose(command, func(meta.Result, error) { n.post(eventFunc(func() { n.disputing = false })) })
}
