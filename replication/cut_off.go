package replication

// A broker is cut off when it has no lease and has lost a broker with which it shares a partition. The other nodes may then
// have gone on without it, and it would not learn of that. This does not apply while it leads a partition whose in-sync
// followers still follow it. Then it is more likely that the metadata quorum is down, and clients are better off staying.

import "slices"

// checkCutOff runs at every sweep.
func (n *Node) checkCutOff() {
	unconfirmed := !n.leaving && !n.options.LeaseValid()
	n.followed.Store(!unconfirmed || slices.ContainsFunc(n.partitions, (*partition).followed))
	n.lostPeer.Store(unconfirmed && slices.ContainsFunc(n.partitions, (*partition).lostPeer))
}

func (p *partition) followed() bool {
	return p.leader != nil && len(p.meta.ISR) > 1 && !p.leader.isolated()
}

// lostPeer reports whether a leader is isolated, or a follower keeps failing to open a cursor.
func (p *partition) lostPeer() bool {
	if p.leader != nil {
		return p.leader.isolated()
	}
	return p.backoff > 0 && (p.follower == nil || !p.follower.accepted)
}

// CutOff reports whether the broker is cut off. It does not block.
func (s *Service) CutOff() bool {
	return slices.ContainsFunc(s.workers, func(w *worker) bool { return w.node.lostPeer.Load() }) &&
		!slices.ContainsFunc(s.workers, func(w *worker) bool { return w.node.followed.Load() })
}
