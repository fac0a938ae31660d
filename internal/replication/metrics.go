package replication

// Metrics describes the replication of one broker.
type Metrics struct {
	// Counters since startup. CrossRackBytes and ThrottledBytes are parts of SentBytes.
	SentBytes, ReceivedBytes, CrossRackBytes, ThrottledBytes int64
	ISRShrinks, ISRExpands                                   int64
	Truncations, Resets, Repairs                             int64
	// StallRemovals counts the proposals to remove a follower that stalls commits.
	StallRemovals int64
	// Leaders and Followers count the local replicas by role.
	Leaders, Followers int64
	// LagMax is the most offsets that a follower lacks, over the partitions that this broker leads.
	LagMax int64
}

// Metrics returns the current figures.
func (n *Node) Metrics() Metrics {
	m := n.metrics
	for _, p := range n.partitions {
		if p.meta.Leader != n.options.NodeID {
			m.Followers++
			continue
		}
		if m.Leaders++; p.leader == nil {
			continue
		}
		for _, r := range p.leader.remotes {
			if r.end >= 0 {
				m.LagMax = max(m.LagMax, p.state.Next-r.end)
			}
		}
	}
	return m
}
