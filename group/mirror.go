package group

import (
	"cmp"
	"math"

	"ringlog/meta"
)

// mirroredEpoch is stored as the leader epoch of an offset or share-partition that a mirror has copied. Clients see -1.
const mirroredEpoch = math.MinInt32

// rewoundEpoch is stored as the leader epoch when a client commits offset 0 without an epoch in a topic of a mirror. It
// tells that commit from the offset 0 of a new partition, which the mirror may replace. Clients see -1.
const rewoundEpoch = -2

// mirroredRefreshMillis is the age at which an unchanged offset is stored again, so that it does not expire soon after a failover.
const mirroredRefreshMillis = 60 * 60 * 1000

// MirrorOffsets stores offsets that a group has committed in the source of a mirror. Its answer is *OffsetsMirrored.
type MirrorOffsets struct {
	GroupID string
	// Final is set by a promotion. Other offsets are ignored once it has begun, because they may be older.
	Final   bool
	Offsets []MirroredOffset
	// IdleMillis is the age of the last commit of a group that has no members at the source, or 0. Offsets that are
	// overdue there are overdue here too, so that abandoned groups cannot use up this cluster's memory.
	IdleMillis int64 `json:",omitempty"`
}

// MirroredOffset is the offset of one partition of a local topic.
type MirroredOffset struct {
	Topic     [16]byte
	Partition int32
	Offset    int64
	Metadata  []byte
}

// OffsetsMirrored answers MirrorOffsets.
type OffsetsMirrored struct {
	// Local says that some offsets were left alone because the group consumes them in this cluster.
	Local bool
	// Changed says that some offsets were new or different.
	Changed bool
	Err     error
}

func (r *MirrorOffsets) step(m *Machine, c call) {
	commit, result := &OffsetCommit{GroupID: r.GroupID, RetentionMillis: -1}, &OffsetsMirrored{}
	if len(r.GroupID) > storedTextBytesMax {
		c.answer(&OffsetsMirrored{Err: ErrInvalidGroupID})
		return
	}
	g := m.makeGroup(r.GroupID)
	if g.share != nil {
		c.answer(&OffsetsMirrored{Err: errShareGroup(r.GroupID)})
		return
	}
	overdue, committing := m.config.KeepOverdue && r.IdleMillis >= m.config.OffsetsRetentionMillis, c
	if overdue {
		committing.nowMillis -= r.IdleMillis
	}
	hasRoom := c.memory.HeldBytes < OverdueTargetBytes(c.memory.MaxBytes)
	for _, o := range r.Offsets {
		topic, ok := m.image.TopicByID(o.Topic)
		if !ok || topic.Mirror == nil {
			result.Err = ErrUnknownTopic
			continue
		}
		var was *committed
		if t := g.offsets.topic(topic.Name); t != nil && (t.id == topic.ID || t.id.IsZero()) {
			was = t.get(o.Partition)
		}
		differs := was == nil || was.leaderEpoch != mirroredEpoch || was.offset != o.Offset || was.metadata != string(o.Metadata)
		switch {
		case topic.Mirror.Phase != meta.MirrorCopying && !r.Final:
		case !g.isEmpty() && g.subscribes(topic.Name), was != nil && was.isLocal(), len(m.unstable[offsetName{g.id, topic.Name, o.Partition}]) > 0:
			result.Local = true
		case overdue && was == nil && !hasRoom && !r.Final: // it would be dropped and copied again and again
		case differs || r.Final || !overdue && c.nowMillis-was.commitMillis > mirroredRefreshMillis:
			result.Changed = result.Changed || differs
			partitions := []OffsetCommitPartition{{Partition: o.Partition, Offset: o.Offset, LeaderEpoch: mirroredEpoch, Metadata: string(o.Metadata)}}
			m.commitTopic(committing, g, commit, &OffsetCommitTopic{Topic: topic.Name, ID: topic.ID, Partitions: partitions})
			result.Err = cmp.Or(result.Err, partitions[0].Err)
		}
	}
	m.measureOverdue(c.nowMillis, g)
	m.maybeRemove(g)
	c.answer(result)
}

// CountMirrored asks how many offsets each group has in the topics that a mirror has stored. Its answer is MirroredCounts.
type CountMirrored struct{ Topics map[string]bool }

// MirroredCounts answers CountMirrored, by group id.
type MirroredCounts map[string]int

func (r *CountMirrored) step(m *Machine, c call) {
	counts := MirroredCounts{}
	for _, g := range m.order {
		for i := 0; g.share != nil && i < len(g.share.states); i++ {
			s := g.share.states[i]
			if topic, ok := m.image.TopicByID(s.Topic); ok && r.Topics[topic.Name] && s.leaderEpoch == mirroredEpoch {
				counts[g.id]++
			}
		}
		for _, t := range g.offsets.topics {
			for i := 0; r.Topics[t.topic] && i < len(t.partitions); i++ {
				if t.partitions[i].leaderEpoch == mirroredEpoch {
					counts[g.id]++
				}
			}
		}
	}
	c.answer(counts)
}

// isLocal reports whether a client of this cluster committed the offset. The offset 0 of a new partition does not count.
func (at *committed) isLocal() bool {
	return at.leaderEpoch != mirroredEpoch && (at.offset != 0 || at.leaderEpoch != -1 || at.metadata != "")
}

// markRewind makes a client's commit local if it looks like the offset of a new partition.
func (m *Machine) markRewind(name string, at *committed) {
	if at.leaderEpoch == mirroredEpoch || at.isLocal() || !m.image.Finalized(meta.FeatureMirrorResets) {
		return
	}
	if topic, ok := m.image.Topic(name); ok && topic.Mirror != nil {
		at.leaderEpoch = rewoundEpoch
	}
}

func (at *committed) visibleEpoch() int32 {
	if at.leaderEpoch == mirroredEpoch || at.leaderEpoch == rewoundEpoch {
		return -1
	}
	return at.leaderEpoch
}
