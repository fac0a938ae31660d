package group

import (
	"slices"

	"ringlog/group/census"
)

// visitsPerStepMax is about how many groups and offsets one step of a walk over all groups visits.
const visitsPerStepMax = 4096

// pageFrom returns the groups for one step of a walk, from an id on, and where the next step begins.
func (m *Machine) pageFrom(id string) (groups []*group, next string, more bool) {
	at, _ := slices.BinarySearchFunc(m.order, id, compareGroupID)
	groups, visits := m.order[at:], 0
	for i, g := range groups {
		if visits >= visitsPerStepMax {
			return groups[:i], g.id, true
		}
		visits += 1 + g.offsets.count()
	}
	return groups, "", false
}

func (m *Machine) listUsage(c call, r *census.List) {
	groups, next, more := m.pageFrom(r.From)
	page := &census.Page{More: more, Next: next}
	for _, g := range groups {
		if g.share != nil {
			continue
		}
		usage := g.usage()
		unmonitored := m.countUnmonitored(c.nowMillis, g)
		usage.Offsets -= unmonitored
		if usage.HasMembers || usage.Offsets > 0 || unmonitored == 0 {
			page.Groups = append(page.Groups, usage)
		}
	}
	c.answer(page)
}

func (g *group) usage() census.Usage {
	u := census.Usage{GroupID: g.id, Offsets: g.offsets.count(), HasMembers: !g.isEmpty()}
	if u.HasMembers {
		return u
	}
	if members := g.membership(); members != nil {
		u.UsedMillis = members.emptySinceMillis()
	}
	for _, t := range g.offsets.topics {
		for i := range t.partitions {
			u.UsedMillis = max(u.UsedMillis, t.partitions[i].commitMillis)
		}
	}
	return u
}

func (m *Machine) listPositions(c call, r *census.PositionsOf) {
	page := &PositionsPage{}
	for _, id := range r.GroupIDs {
		if g := m.groups[id]; g != nil && g.share == nil {
			page.Groups = append(page.Groups, m.monitoredPositions(c.nowMillis, g))
		}
	}
	c.answer(page)
}

// unmonitoredUntil is overdueUntil for the lag monitor. A topic that the members have given up stays unmonitored when
// they rebalance or leave, although its offsets are not overdue then.
func (m *Machine) unmonitoredUntil(nowMillis int64, g *group, t *topicOffsets) int64 {
	if t.unsubscribed && !g.isSubscribedTopic(t.topic) {
		return nowMillis
	}
	return m.overdueUntil(nowMillis, g, t)
}

func (m *Machine) countUnmonitored(nowMillis int64, g *group) (count int) {
	for _, t := range g.offsets.topics {
		count += t.countOverdue(m.unmonitoredUntil(nowMillis, g, t))
	}
	return count
}

// monitoredPositions leaves out overdue offsets, so that they cause no series, alert or log line.
func (m *Machine) monitoredPositions(nowMillis int64, g *group) GroupPositions {
	positions := g.positions(nowMillis)
	monitored := positions.Topics[:0]
	for _, topic := range positions.Topics {
		if t := g.offsets.topic(topic.Topic); t != nil {
			until := m.unmonitoredUntil(nowMillis, g, t)
			topic.Partitions = slices.DeleteFunc(topic.Partitions, func(p Position) bool { return t.get(p.Partition).isOverdue(until) })
			if len(topic.Partitions) == 0 {
				continue
			}
		}
		monitored = append(monitored, topic)
	}
	positions.Topics = monitored
	return positions
}
