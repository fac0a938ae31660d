package replication

import (
	"cmp"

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
	// Failed says that the log cannot be used; the remaining fields are then unset.
	Failed                    bool
	Epochs                    engine.Epochs
	Start, HighWatermark, End int64
	// KnownEpoch is at least the last leader epoch in which the log took part, even if it got no records then.
	KnownEpoch int32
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
		if !summary.Failed {
			s := p.log.State()
			if p.rewinding || s.Role.Epoch != item.LeaderEpoch || p.meta.Leader == meta.NoLeader && s.Stored < s.Next {
				continue
			}
			summary.Epochs, summary.Start, summary.HighWatermark, summary.End = s.Epochs, s.Start, s.HighWatermark, s.Next
			summary.KnownEpoch = max(p.knownEpoch, s.Epochs.Last())
		}
		summaries = append(summaries, summary)
	}
	return summaries
}

// storedEpoch returns the leader epoch that this broker's disk knew at startup. A broker stores an epoch before it acts
// on it, and a restored disk brings back both the log and that knowledge.
func (n *Node) storedEpoch(id meta.TopicID, current *meta.Partition) int32 {
	if n.options.Stored != nil {
		if topic, ok := n.options.Stored.TopicByID(id); ok && int(current.ID) < len(topic.Partitions) {
			return topic.Partitions[current.ID].LeaderEpoch
		}
	}
	return current.LeaderEpoch
}

// compareLogs orders logs by last epoch, end offset and start offset.
func compareLogs(a, b *LogSummary) int {
	return cmp.Or(cmp.Compare(a.Epochs.Last(), b.Epochs.Last()), cmp.Compare(a.End, b.End), cmp.Compare(a.Start, b.Start))
}

// commonEnd returns the offset below which two logs have the same records.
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

// supersedes reports whether s can lead instead of other without losing a record that other knows to be committed or
// may have helped to commit.
func (s *LogSummary) supersedes(other *LogSummary) bool {
	common := commonEnd(s, other)
	switch {
	case other.HighWatermark > common:
		return false
	case s.HighWatermark > common:
		return true
	case s.Start < other.Start:
		return false // s is the older log, and has records that were deleted since
	case common == other.End:
		return s.End > other.End
	}
	// The logs diverge. A higher last epoch is not enough: a still later leader may have committed the records of other.
	return s.Epochs.Last() > other.Epochs.Last() && s.Epochs.Last() >= other.KnownEpoch
}
