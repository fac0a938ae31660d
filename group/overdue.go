package group

import (
	"math"
	"slices"

	"ringlog/meta"
)

// An offset is overdue when nobody has used it for offsets.retention.minutes. If the operator has set that, it then
// expires. Otherwise it stays, because a consumer that returns without it would skip the records that arrived meanwhile.
// An overdue offset does not count against the memory limit, is hidden from the lag monitor, and goes in two ways:
//
//	broker ──ListOverdue──▶ partitions ──leaders──▶ LogRanges ──▶ the next sweep expires what retention has left behind
//	broker ──ListOverdue──▶ groups ──oldest first──▶ DropOverdue, when memory is needed
//
// Nothing is stored for this: being overdue follows from the times in the log.

// noneOverdue is the result of overdueUntil if no offset is overdue.
const noneOverdue = math.MinInt64

// overdueUntil returns the commit time up to which a group's offsets in a topic are overdue.
func (m *Machine) overdueUntil(nowMillis int64, g *group, t *topicOffsets) int64 {
	until := nowMillis - m.config.OffsetsRetentionMillis
	switch members := g.membership(); {
	case !m.config.KeepOverdue:
		return noneOverdue
	case members == nil:
		return until
	case members.isEmpty() && members.emptySinceMillis() <= until:
		return until
	case !members.isEmpty() && g.mayDeleteOffsets(t.topic):
		return until
	}
	return noneOverdue
}

// isOverdue is false for an offset whose client has chosen its expiry.
func (at *committed) isOverdue(untilMillis int64) bool {
	return at.expireMillis == 0 && at.commitMillis <= untilMillis
}

func (t *topicOffsets) countOverdue(untilMillis int64) (count int) {
	for i := range t.partitions {
		if t.partitions[i].isOverdue(untilMillis) {
			count++
		}
	}
	return count
}

// overdueTopic returns a group's offsets in a topic if all of them are overdue, and otherwise nil.
func (m *Machine) overdueTopic(nowMillis int64, g *group, name string) *topicOffsets {
	t := g.offsets.topic(name)
	if t == nil || t.countOverdue(m.overdueUntil(nowMillis, g, t)) < len(t.partitions) {
		return nil
	}
	return t
}

// ReclaimableBytes implements coord.Reclaimer.
func (m *Machine) ReclaimableBytes() int64 { return min(int64(m.overdueBytes), m.HeldBytes()) }

// measureOverdue updates what DropOverdue would free of a group. It returns the newest commit time among those offsets.
func (m *Machine) measureOverdue(nowMillis int64, g *group) (newestMillis int64) {
	bytes, count, empty := 0, 0, g.isEmpty()
	for _, t := range g.offsets.topics {
		until, before := m.overdueUntil(nowMillis, g, t), count
		for i := range t.partitions {
			if at := &t.partitions[i]; at.isOverdue(until) {
				count++
				bytes += offsetHeldBytes + len(at.metadata)
				newestMillis = max(newestMillis, at.commitMillis)
			}
		}
		if !empty && count-before == len(t.partitions) {
			t.unsubscribed = true
		} else if t.unsubscribed && g.isSubscribedTopic(t.topic) {
			t.unsubscribed = false
		}
	}
	if empty && count > 0 && count == g.offsets.count() {
		bytes += g.bytes()
	}
	m.overdueBytes += bytes - g.overdueBytes
	g.overdueBytes = bytes
	return newestMillis
}

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     meta.TopicID
	Partition int32
}

// LogRange is the log start offset, including tiered storage, and the log end offset.
type LogRange struct{ Start, End int64 }

// LogRanges is the notice that replaces what a machine knows about logs. The map must not change afterwards.
type LogRanges struct{ Ranges map[TopicPartition]LogRange }

func (r *LogRanges) step(m *Machine, _ call) { m.logs = r.Ranges }

// keepsOverdue reports whether an offset stays beyond its retention. One that the log start has passed stays while most
// of its unread records exist, so that a consumer that returns learns of the gap. With a steady producer, that is one
// more retention of the topic.
func (m *Machine) keepsOverdue(t *topicOffsets, at *committed) bool {
	if !m.config.KeepOverdue || at.expireMillis != 0 || at.offset < 0 {
		return false
	}
	log, known := m.logs[TopicPartition{m.topicID(t), at.partition}]
	return !known || at.offset >= log.Start || log.Start-at.offset < log.End-log.Start
}

// topicID uses the image for offsets that were stored without an id.
func (m *Machine) topicID(t *topicOffsets) meta.TopicID {
	if !t.id.IsZero() {
		return t.id
	}
	if topic, ok := m.image.Topic(t.topic); ok {
		return topic.ID
	}
	return meta.TopicID{}
}

// ListOverdue lists the groups with overdue offsets, from the id From on. Its response is *OverduePage.
type ListOverdue struct{ From string }

// OverduePage has some groups of a machine.
type OverduePage struct {
	Groups []OverdueGroup
	// Partitions are those in which these groups have overdue offsets.
	Partitions map[TopicPartition]bool
	// More says that there are others, from the id Next on.
	More bool
	Next string
}

// OverdueGroup describes the overdue offsets of a group.
type OverdueGroup struct {
	GroupID string
	// UsedMillis is their last commit, or the later departure of the last member.
	UsedMillis int64
	// Bytes is what DropOverdue frees.
	Bytes int64
}

func (r *ListOverdue) step(m *Machine, c call) {
	groups, next, more := m.pageFrom(r.From)
	page := &OverduePage{Partitions: map[TopicPartition]bool{}, More: more, Next: next}
	for _, g := range groups {
		usedMillis := m.measureOverdue(c.nowMillis, g)
		if g.overdueBytes == 0 {
			continue
		}
		if members := g.membership(); members != nil {
			usedMillis = max(usedMillis, members.emptySinceMillis())
		}
		page.Groups = append(page.Groups, OverdueGroup{GroupID: g.id, UsedMillis: usedMillis, Bytes: int64(g.overdueBytes)})
		for _, t := range g.offsets.topics {
			id, until := m.topicID(t), m.overdueUntil(c.nowMillis, g, t)
			for i := range t.partitions {
				if at := &t.partitions[i]; at.isOverdue(until) {
					page.Partitions[TopicPartition{id, at.partition}] = true
				}
			}
		}
	}
	c.answer(page)
}

// DropOverdue removes those offsets of some groups that are still overdue, and a group that then has nothing left. The
// caller checks that expiry is not paused. Its response is *OverdueDropped.
type DropOverdue struct{ GroupIDs []string }

// OverdueDropped answers DropOverdue.
type OverdueDropped struct {
	// Handled is how many of the groups, from the first on, fitted into this step.
	Handled int
}

func (r *DropOverdue) step(m *Machine, c call) {
	handled := 0
	for handled < min(len(r.GroupIDs), visitsPerStepMax) && len(c.effects.Records) < tombstonesPerStepMax {
		if g := m.group(r.GroupIDs[handled]); g != nil && g.share == nil {
			m.dropOverdue(c, g)
		}
		handled++
	}
	c.answer(&OverdueDropped{Handled: handled})
}

func (m *Machine) dropOverdue(c call, g *group) {
	for _, t := range slices.Clone(g.offsets.topics) {
		until := m.overdueUntil(c.nowMillis, g, t)
		for i := len(t.partitions) - 1; i >= 0; i-- {
			if at := t.partitions[i]; at.isOverdue(until) {
				m.unsetOffset(g, t.topic, at.partition)
				c.effects.Append(offsetTombstone(g.id, t.topic, at.partition, c.nowMillis))
			}
		}
	}
	m.measureOverdue(c.nowMillis, g)
	if g.isEmpty() && len(g.offsets.topics) == 0 {
		m.deleteGroup(c, g)
	}
}

// OverdueTargetBytes is the memory down to which overdue offsets are dropped once the limit is exceeded. The margin makes
// that rare, since it takes a walk over all groups.
func OverdueTargetBytes(maxBytes int64) int64 { return maxBytes - maxBytes/16 }
