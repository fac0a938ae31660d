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
		}
		summaries = append(summaries, summary)
	}
	return summaries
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

// extends reports whether s has all records of other, and more.
func (s *LogSummary) extends(other *LogSummary) bool {
	return s.End > other.End && commonEnd(s, other) == other.End
}

// refutes reports whether s has committed records where other has only uncommitted ones, or none.
func (s *LogSummary) refutes(other *LogSummary) bool {
	common := commonEnd(s, other)
	return s.HighWatermark > common && other.HighWatermark <= common
}
