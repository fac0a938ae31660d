package replication

import (
	"cmp"
	"slices"

	"ringlog/engine"
	"ringlog/meta"
)

// SurveyItem asks for a replica's log under one leader epoch.
type SurveyItem struct {
	Topic       [16]byte // a meta.TopicID, which JSON cannot decode
	Partition   int32
	LeaderEpoch int32
}

// LogSummary describes one replica's log for a comparison.
type LogSummary struct {
	SurveyItem
	Broker      int32
	BrokerEpoch int64
	// Failed says that the log cannot be used. If it is or was open, Epochs, End and Led are still set, and HighWatermark is the
	// end of the records that a successor must have.
	Failed                    bool
	Epochs                    engine.Epochs
	Start, HighWatermark, End int64
	// KnownEpoch is at least the last leader epoch in which the log may have helped to commit, even if it got no records then.
	KnownEpoch int32
	// Led is the last epoch in which this process was the leader, or 0. HighWatermark is exact for that epoch.
	Led int32 `json:",omitempty"`
	// Unreadable counts the quarantined offsets.
	Unreadable int64 `json:",omitempty"`
	// Peers were in the ISR when this log could last receive records, and still have the same logs.
	Peers []int32 `json:",omitempty"`
	// Insists is true for every usable log. Only an elector of release 0.8.0 that has yet to learn of level 3 reads it.
	Insists bool `json:",omitempty"`
	// EpochUnconfirmed is that of engine.LogState.
	EpochUnconfirmed bool `json:",omitempty"`
	// AloneSince, unless 0, is the partition's UncommittedEpoch at a time since which this replica has followed no leader.
	// It has therefore helped to commit no batch of that or a later epoch.
	AloneSince int32 `json:",omitempty"`
}

// Survey summarizes the local logs. It omits those that are not yet at the requested epoch or, in a leaderless
// partition, not yet at rest: an election must not count records that are not stored or can still arrive.
func (n *Node) Survey(items []SurveyItem) (summaries []LogSummary) {
	for _, item := range items {
		p := n.byKey[partitionKey{item.Topic, item.Partition}]
		if p == nil || p.meta.LeaderEpoch != item.LeaderEpoch {
			continue
		}
		summary := LogSummary{SurveyItem: item, Broker: n.options.NodeID, BrokerEpoch: n.options.BrokerEpoch, Failed: p.log == nil || p.log.State().Err != nil}
		listed := n.image.OnOfflineDisk(p.meta, n.options.NodeID)
		if listed && !summary.Failed && !p.diskOffline() && !p.disk().Stalled {
			continue // it works again, and will be a candidate as soon as the metadata says so
		}
		if summary.Failed = summary.Failed || listed; summary.Failed {
			p.testify(&summary)
		} else {
			s := p.log.State()
			if p.rewinding || s.Role.Epoch != item.LeaderEpoch || p.meta.Leader == meta.NoLeader && s.Stored < s.Next {
				continue
			}
			_, asked := p.ownDispute() // with a leader, the survey may be about another replica only
			_, reviewed := p.meta.Review(n.options.NodeID)
			p.shown = p.shown || p.meta.Leader == meta.NoLeader || asked || reviewed
			summary.Epochs, summary.Start, summary.HighWatermark, summary.End = s.Epochs, s.Start, s.HighWatermark, s.Next
			summary.KnownEpoch, summary.Led, summary.Unreadable = p.knownEpoch, p.ledEpoch, s.Unreadable
			summary.AloneSince = p.aloneSince
			summary.EpochUnconfirmed = s.EpochUnconfirmed
			if summary.Peers, summary.Insists = p.peers(), true; p.meta.UncommittedEpoch == 0 {
				summary.KnownEpoch = max(p.knownEpoch, s.Epochs.Last())
			}
		}
		summaries = append(summaries, summary)
	}
	return summaries
}

// testify adds what a failed log knows to be committed. A new leader's high watermark lags behind its predecessor's, so
// it also vouches for what it has inherited. The records of a relaxed topic may be lost with a disk.
func (p *partition) testify(summary *LogSummary) {
	if s := p.lastState(); s != nil && (s.Err == nil || !p.relaxed) {
		summary.Epochs, summary.HighWatermark, summary.End, summary.Led = s.Epochs, max(s.HighWatermark, min(p.inherited, s.Next)), s.Next, p.ledEpoch
	}
}

// lastState returns the state of the log, also if it has been closed since, or nil if it has never been open.
func (p *partition) lastState() *engine.LogState {
	if p.log == nil {
		return p.closed
	}
	return new(p.log.State())
}

// recall takes what this broker's disk knew at startup; stored may be nil. A broker stores an epoch before it acts
// on it, and a restored disk brings back both the log and that knowledge.
func (p *partition) recall(stored *meta.Image) {
	if stored == nil {
		return
	}
	if topic, ok := stored.TopicByID(p.key.topic); ok && int(p.key.id) < len(topic.Partitions) {
		m := &topic.Partitions[p.key.id]
		log, _ := m.Log(p.node.options.NodeID)
		p.health.found = log.ID == p.replica.ID
		if p.health.found && p.log != nil && p.log.State().Epochs.Last() > m.LeaderEpoch { // the metadata was restored, and the log was not
			p.node.setDoubt(log.ID, true)
		}
		p.trackAlone(m)
		if p.knownEpoch = m.LeaderEpoch; slices.Contains(m.ISR, p.node.options.NodeID) {
			p.activeUnder = m
		}
	}
}

// trackAlone updates LogSummary.AloneSince. A follower can help to commit before it learns that the ISR has grown,
// unless it is under review.
func (p *partition) trackAlone(m *meta.Partition) {
	self := p.node.options.NodeID
	switch _, reviewed := m.Review(self); {
	case reviewed:
	case m.Leader == self || m.Leader == meta.NoLeader:
		p.aloneSince = m.UncommittedEpoch
	default:
		p.aloneSince = 0
	}
}

// peers returns LogSummary.Peers.
func (p *partition) peers() (brokers []int32) {
	if p.activeUnder == nil {
		return nil
	}
	for _, broker := range p.activeUnder.ISR {
		then, _ := p.activeUnder.Log(broker)
		if now, _ := p.meta.Log(broker); now.ID == then.ID && broker != p.node.options.NodeID {
			brokers = append(brokers, broker)
		}
	}
	return brokers
}

// compareEnds orders logs by last epoch and end offset.
func compareEnds(a, b *LogSummary) int {
	return cmp.Or(cmp.Compare(a.Epochs.Last(), b.Epochs.Last()), cmp.Compare(a.End, b.End))
}

// startOf returns where the batches of epoch and all later epochs begin.
func (s *LogSummary) startOf(epoch int32) int64 {
	_, start := s.Epochs.End(epoch-1, s.End)
	return start
}

// below returns the summary of the log without the offsets from end on.
func (s *LogSummary) below(end int64) *LogSummary {
	prefix := *s
	for prefix.End = min(end, s.End); len(prefix.Epochs) > 0 && prefix.Epochs[len(prefix.Epochs)-1].Start >= end; {
		prefix.Epochs = prefix.Epochs[:len(prefix.Epochs)-1]
	}
	return &prefix
}

// commonEnd returns the offset below which two logs of one history have the same records.
func commonEnd(a, b *LogSummary) int64 {
	for epoch := min(a.Epochs.Last(), b.Epochs.Last()); epoch >= 0; {
		epochA, endA := a.Epochs.End(epoch, a.End)
		epochB, endB := b.Epochs.End(epoch, b.End)
		if epochA == epochB {
			return min(endA, endB)
		}
		epoch = min(epochA, epochB)
	}
	return min(a.End, b.End) // one log has no batches
}
