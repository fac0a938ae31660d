package group

import (
	"maps"
	"slices"
	"strings"

	"ringlog/meta"
)

// Positions asks for groups with all that they have committed: from the id From on, in the order of their ids, until
// OffsetsMax offsets are together, but whole groups and one at least. Its answer is *PositionsPage. (Not those behind
// an id: the empty one is a group's, too.)
type Positions struct {
	From       string
	OffsetsMax int
}

// PositionsPage are some groups of a machine.
type PositionsPage struct {
	Groups []GroupPositions
	// More says that there are others, from the id Next on.
	More bool
	Next string
}

// GroupPositions is where one group stands.
type GroupPositions struct {
	GroupID  string
	Topics   []TopicPositions
	Activity Activity
}

// Count is how many offsets the group has committed.
func (g *GroupPositions) Count() (total int) {
	for i := range g.Topics {
		total += len(g.Topics[i].Partitions)
	}
	return total
}

// TopicPositions is where it stands in one topic that it has committed in, or that its members are subscribed to.
type TopicPositions struct {
	Topic string
	// ID is the topic's, zero when no commit knew it.
	ID meta.TopicID
	// Partitions are those with a commit, in the order of their numbers.
	Partitions []Position
}

// Position is one committed offset.
type Position struct {
	Partition int32
	Offset    int64
	// CommitMillis is when it was committed.
	CommitMillis int64
	// LossToldUntil is the offset below which operators know what was deleted before the group had committed it;
	// 0 when nothing was. See LossTold.
	LossToldUntil int64
}

func (r *Positions) step(m *Machine, c call) {
	page := &PositionsPage{}
	at, _ := slices.BinarySearchFunc(m.order, r.From, compareGroupID)
	for offsets := 0; at < len(m.order); at++ {
		g := m.order[at]
		if g.share != nil {
			continue
		}
		if len(page.Groups) > 0 && offsets+g.offsets.count() > r.OffsetsMax {
			page.More, page.Next = true, g.id
			break
		}
		offsets += g.offsets.count()
		page.Groups = append(page.Groups, g.positions(c.nowMillis))
	}
	c.answer(page)
}

func (g *group) positions(nowMillis int64) GroupPositions {
	positions := GroupPositions{GroupID: g.id, Activity: g.describeActivity(nowMillis), Topics: make([]TopicPositions, len(g.offsets.topics))}
	for i, t := range g.offsets.topics {
		topic := &positions.Topics[i]
		*topic = TopicPositions{Topic: t.topic, ID: t.id, Partitions: make([]Position, len(t.partitions))}
		for j := range t.partitions {
			at := &t.partitions[j]
			topic.Partitions[j] = Position{Partition: at.partition, Offset: at.offset, CommitMillis: at.commitMillis, LossToldUntil: at.lossToldUntil}
		}
	}
	for _, name := range g.subscribedTopics() {
		if g.offsets.topic(name) == nil {
			positions.Topics = append(positions.Topics, TopicPositions{Topic: name})
		}
	}
	slices.SortFunc(positions.Topics, func(a, b TopicPositions) int { return strings.Compare(a.Topic, b.Topic) })
	return positions
}

// subscribedTopics are the topics that members read, as of the last assignment, sorted and distinct. They need not exist.
func (g *group) subscribedTopics() (names []string) {
	switch {
	case g.classic != nil:
		names = slices.Sorted(maps.Keys(g.classic.topics))
	case g.hasStreamsMembers():
		names = slices.Sorted(maps.Keys(g.streams.readers))
	case g.consumer != nil:
		for _, set := range g.consumer.subscriptions.sets {
			names = append(names, set.names...)
			if set.regex != nil {
				names = append(names, set.regex.matches...)
			}
		}
		slices.Sort(names)
	}
	return slices.Compact(names)
}

// isSubscribedTopic reports whether subscribedTopics has the name, without listing them.
func (g *group) isSubscribedTopic(name string) bool {
	if g.classic != nil {
		return g.classic.topics[name]
	}
	return (g.hasStreamsMembers() || g.consumer != nil) && g.subscribes(name)
}

// LossTold notes that operators were told what retention has deleted before a group had committed it. It is stored with the
// offset, until the group commits another one: so nobody is told twice, after a restart or by another coordinator. Its
// answer is *LossNoted.
type LossTold struct {
	GroupID   string
	Topic     string
	Partition int32
	// Offset is what the group had committed. What it has committed since, from records that it had read before, may be
	// further; if it is behind the loss, or before Offset, there is nothing to note.
	Offset int64
	// Until is the first offset that was not lost.
	Until int64
}

// LossNoted answers LossTold once it is stored.
type LossNoted struct{}

func (r *LossTold) step(m *Machine, c call) {
	if g := m.group(r.GroupID); g != nil {
		t := g.offsets.topic(r.Topic)
		if at := t.get(r.Partition); at != nil && at.offset >= r.Offset && at.offset < r.Until && at.lossToldUntil < r.Until {
			at.lossToldUntil = r.Until
			c.effects.Append(offsetRecord(g.id, t.topic, t.id, at))
		}
	}
	c.answer(&LossNoted{})
}
