package group

import (
	"slices"

	"ringlog/meta"
)

// firstOffsetsPerStepMax is about how many offsets of new partitions one step writes; the rest follows in the next, so that
// requests of other groups are not held up by a batch of megabytes.
const firstOffsetsPerStepMax = 1000

// PartitionsAdded is the notice that topics of the image have got partitions (meta.Growth). Every group that reads such
// a topic gets a commit of offset 0 in each new partition, unless it has committed there itself: consumers with
// auto.offset.reset=latest would otherwise begin behind what was written before they saw the partition.
//
// The notice has to come before any client can learn of the partitions. Who asks for offsets later then finds them. A machine
// that is loaded does the same by its image, until no growth is left in it.
type PartitionsAdded struct{ Image *meta.Image }

func (r *PartitionsAdded) step(m *Machine, c call) { m.startNewPartitions(c, r.Image) }

// MeasureFirstOffsets asks how much memory the offsets will take that groups get once partitions are added: one request may
// bring each of thousands of groups thousands of offsets. Its answer is *FirstOffsetsMeasured.
type MeasureFirstOffsets struct{ Topics []GrowingTopic }

// GrowingTopic is a topic that may get so many more partitions.
type GrowingTopic struct {
	Topic *meta.Topic
	More  int
}

// FirstOffsetsMeasured answers MeasureFirstOffsets.
type FirstOffsetsMeasured struct {
	// Bytes counts as HeldBytes does. It leaves out the groups whose offsets in the topic are overdue.
	Bytes int64
}

func (r *MeasureFirstOffsets) step(m *Machine, c call) {
	offsets := 0
	for _, growing := range r.Topics {
		for _, g := range m.order {
			if g.reads(growing.Topic) && m.overdueTopic(c.nowMillis, g, growing.Topic.Name) == nil {
				offsets += growing.More
			}
		}
	}
	c.answer(&FirstOffsetsMeasured{Bytes: int64(offsets) * offsetHeldBytes})
}

// AwaitFirstOffsets asks to be told when the offsets of all new partitions that the machine knows of are written. Its answer
// is *FirstOffsetsWritten.
type AwaitFirstOffsets struct{}

// FirstOffsetsWritten answers AwaitFirstOffsets.
type FirstOffsetsWritten struct{}

func (*AwaitFirstOffsets) step(m *Machine, c call) {
	if len(m.first.unwritten) > 0 {
		m.first.waiting = append(m.first.waiting, c.token)
		return
	}
	c.answer(&FirstOffsetsWritten{})
}

// firstOffsets are offsets 0 that groups have in new partitions and the log does not have yet.
type firstOffsets struct {
	unwritten []firstOffset
	writing   timer
	waiting   []uint64 // tokens of AwaitFirstOffsets
}

// firstOffset are those of one group in the partitions from next to end, as far as the group has committed none itself.
type firstOffset struct {
	group, topic string
	next, end    int32
	commitMillis int64
}

// startNewPartitions commits offset 0 in new partitions for the groups that read their topics. All is in the state at once, since
// the next request may ask for it.
func (m *Machine) startNewPartitions(c call, image *meta.Image) {
	othersBytes := c.memory.HeldBytes - m.HeldBytes()
	for _, growth := range image.Growths() {
		topic, ok := image.TopicByID(growth.Topic)
		if !ok {
			continue
		}
		for _, g := range slices.Clone(m.order) { // a copy: a group may be removed
			if !g.reads(topic) {
				continue
			}
			overdue := m.overdueTopic(c.nowMillis, g, topic.Name)
			excessBytes := othersBytes + m.HeldBytes() - c.memory.MaxBytes
			switch {
			case overdue == nil:
				m.startPartitions(g, topic, growth.From, c.nowMillis)
			case c.memory.MaxBytes > 0 && excessBytes > c.memory.MaxBytes/2: // too much to wait for DropOverdue
				m.lose(c, g, overdue)
			default: // the new offsets are overdue too
				m.startPartitions(g, topic, growth.From, overdue.partitions[0].commitMillis)
			}
			m.measureOverdue(c.nowMillis, g)
		}
	}
	m.writeFirstOffsets(c)
}

// startPartitions commits offset 0 for one group in those partitions of a topic, from one on, that it has no offset in.
func (m *Machine) startPartitions(g *group, topic *meta.Topic, from int32, commitMillis int64) {
	first := firstOffset{group: g.id, topic: topic.Name, end: int32(len(topic.Partitions)), commitMillis: commitMillis}
	for partition := from; partition < first.end; partition++ {
		if g.offsets.topic(topic.Name).get(partition) != nil {
			continue
		}
		if first.next == 0 { // nobody adds the partition 0
			first.next = partition
		}
		m.setOffset(g, topic.Name, topic.ID, committed{partition: partition, leaderEpoch: -1, commitMillis: commitMillis})
	}
	if first.next > 0 {
		m.first.unwritten = append(m.first.unwritten, first)
	}
}

// writeFirstOffsets writes the next offsets of new partitions to the log.
func (m *Machine) writeFirstOffsets(c call) {
	for left := firstOffsetsPerStepMax; len(m.first.unwritten) > 0 && left > 0; left-- {
		first := &m.first.unwritten[0]
		if first.next == first.end {
			m.first.unwritten = m.first.unwritten[1:]
			continue
		}
		if g := m.group(first.group); g != nil { // else it was deleted meanwhile
			t := g.offsets.topic(first.topic)
			// What the group has committed itself by now has a record of its own.
			if at := t.get(first.next); at != nil && at.offset == 0 && at.commitMillis == first.commitMillis {
				c.effects.Append(offsetRecord(g.id, t.topic, t.id, at))
			}
		}
		first.next++
	}
	if len(m.first.unwritten) > 0 {
		m.timers.arm(&m.first.writing, c.nowMillis+1)
		return
	}
	m.first.unwritten = nil
	for _, token := range m.first.waiting {
		c.effects.Answer(token, &FirstOffsetsWritten{})
	}
	m.first.waiting = nil
}

// reads says whether the group has committed offsets for the topic, or a member that is subscribed to it.
func (g *group) reads(topic *meta.Topic) bool {
	if t := g.offsets.topic(topic.Name); t != nil && (t.id.IsZero() || t.id == topic.ID) {
		return true
	}
	switch {
	case g.classic != nil:
		return g.classic.hasSubscriber(topic.Name)
	case g.streams != nil:
		return g.streams.subscribes(topic.Name)
	case g.consumer != nil:
		return g.consumer.subscribes(topic.Name)
	}
	return false
}

// hasSubscriber says whether a member has named the topic, those included that have only begun to join. Other than with subscribes,
// what cannot be read names nothing: a group of another kind must not get offsets.
func (g *classicGroup) hasSubscriber(topic string) bool {
	if g.protocolType != protocolTypeConsumer {
		return false
	}
	return slices.ContainsFunc(g.members, func(member *classicMember) bool {
		return slices.ContainsFunc(member.protocols, func(protocol Protocol) bool {
			topics := map[string]bool{}
			return addSubscribedTopics(topics, protocol.Metadata) && topics[topic]
		})
	})
}
