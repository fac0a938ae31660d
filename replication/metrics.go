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
	// Workers is how many partitions can be processed at the same time.
	Workers int64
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

// Metrics returns the figures of all workers.
func (s *Service) Metrics() (sum Metrics) {
	s.Each(func(n *Node) {
		m := n.Metrics()
		sum.SentBytes += m.SentBytes
		sum.ReceivedBytes += m.ReceivedBytes
		sum.CrossRackBytes += m.CrossRackBytes
		sum.ThrottledBytes += m.ThrottledBytes
		sum.ISRShrinks += m.ISRShrinks
		sum.ISRExpands += m.ISRExpands
		sum.Truncations += m.Truncations
		sum.Resets += m.Resets
		sum.Repairs += m.Repairs
		sum.StallRemovals += m.StallRemovals
		sum.Leaders += m.Leaders
		sum.Followers += m.Followers
		sum.LagMax = max(sum.LagMax, m.LagMax)
		sum.Workers++
	})
	return sum
}
