package replication

import (
	"slices"

	"ringlog/meta"
)

// disputeTruncation reports whether the log must keep its records from offset on although the leader lacks them:
// they are committed, or this log was not compared when the leader was elected. The checkpointed high watermark
// trails the real one, so only the comparison protects the newest acknowledged records.
func (p *partition) disputeTruncation(offset int64) bool {
	n, s := p.node, &p.state
	if p.relaxed || p.meta.Overrules(s.Epochs.Last()) {
		return false
	}
	dispute := meta.Dispute{Broker: n.options.NodeID, From: offset, To: max(offset, s.HighWatermark), LastEpoch: s.Epochs.Last()}
	if !dispute.Committed() && !slices.Contains(p.meta.Uncompared, dispute.Broker) {
		return false
	}
	finalized := n.image.Finalized(meta.FeatureComparedElections)
	if dispute.Committed() && n.now >= p.complainAt {
		p.complainAt = n.now + faultRetry
		remedy := "run ringlog cluster status"
		if !finalized {
			remedy = "run ringlog cluster upgrade finalize, then ringlog cluster status"
		}
		n.options.Logger.Error("the leader lacks committed records that this replica holds; not truncating", "topic", p.topic,
			"partition", p.key.id, "broker", p.meta.Leader, "from", dispute.From, "to", dispute.To-1, "remedy", remedy)
	}
	if finalized && !slices.Contains(p.meta.Disputes, dispute) && len(n.disputes) < commandItemsMax {
		n.disputes = append(n.disputes, meta.DisputeReport{Topic: p.key.topic, Partition: p.key.id, LeaderEpoch: p.meta.LeaderEpoch, Dispute: dispute})
	}
	p.backoff = retryMax
	p.retry() // the next attempt repeats a report that was lost
	return true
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
