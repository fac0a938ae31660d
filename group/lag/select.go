package lag

import (
	"slices"
	"time"
)

// Select is Snapshot for the groups that keep accepts. reads reports whether the group is watched in a topic.
func (m *Monitor) Select(keep func(group string, reads func(topic string) bool) bool) (s Snapshot) {
	for _, g := range m.groups {
		if keep(g.id, g.reads) {
			s.Groups = append(s.Groups, g.standing())
		}
	}
	return s
}

func (g *watchedGroup) reads(topic string) bool {
	return slices.ContainsFunc(g.topics, func(t *watchedTopic) bool { return t.topic == topic })
}

// Total is a group's lag in all partitions with a committed offset.
type Total struct {
	Group   string
	Records int64
	// Age is that of the oldest uncommitted record.
	Age time.Duration
}

// Totals returns the lag of every group, by id. It is much cheaper than Snapshot.
func (m *Monitor) Totals() []Total {
	totals := make([]Total, len(m.groups))
	for i, g := range m.groups {
		total := &totals[i]
		total.Group = g.id
		for _, t := range g.topics {
			for j := range t.partitions {
				last := &t.partitions[j].last
				age, _ := last.age()
				total.Records, total.Age = total.Records+max(last.records(), 0), max(total.Age, age)
			}
		}
	}
	return totals
}

// Renamed returns the standing with another group id, and leaves g unchanged.
func (g GroupStanding) Renamed(id string) GroupStanding {
	if id == g.Group {
		return g
	}
	g.Group, g.Topics = id, slices.Clone(g.Topics)
	for i := range g.Topics {
		t := &g.Topics[i]
		t.Partitions = slices.Clone(t.Partitions)
		for j := range t.Partitions {
			t.Partitions[j].Group = id
		}
	}
	return g
}
