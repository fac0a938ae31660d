package group

import (
	"slices"

	"ringlog/internal/base/census"
)

// visitsPerStepMax is about how many groups and offsets one step of a walk over all groups visits.
const visitsPerStepMax = 4096

func (m *Machine) listUsage(c call, r *census.List) {
	page, visits := &census.Page{}, 0
	at, _ := slices.BinarySearchFunc(m.order, r.From, compareGroupID)
	for _, g := range m.order[at:] {
		if visits >= visitsPerStepMax {
			page.More, page.Next = true, g.id
			break
		}
		if visits += 1 + g.offsets.count(); g.share == nil {
			page.Groups = append(page.Groups, g.usage())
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
			page.Groups = append(page.Groups, g.positions(c.nowMillis))
		}
	}
	c.answer(page)
}
