package group

import "slices"

// Census lists how large groups are and when they were last used, in the order of their ids from From on. It omits share
// groups. Its response is *CensusPage.
type Census struct{ From string }

// CensusPage has some groups of a machine.
type CensusPage struct {
	Groups []Usage
	// More says that there are others, from the id Next on.
	More bool
	Next string
}

// Usage describes one group.
type Usage struct {
	GroupID    string
	Offsets    int
	HasMembers bool
	// UsedMillis is the time of the last commit or of the last member's departure. It is 0 while the group has members.
	UsedMillis int64
}

// visitsPerStepMax is about how many groups and offsets one step of a walk over all groups visits.
const visitsPerStepMax = 4096

func (r *Census) step(m *Machine, c call) {
	page, visits := &CensusPage{}, 0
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

func (g *group) usage() Usage {
	u := Usage{GroupID: g.id, Offsets: g.offsets.count(), HasMembers: !g.isEmpty()}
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

// PositionsOf asks for the positions of the named groups, as far as they exist. Its response is *PositionsPage.
type PositionsOf struct{ GroupIDs []string }

func (r *PositionsOf) step(m *Machine, c call) {
	page := &PositionsPage{}
	for _, id := range r.GroupIDs {
		if g := m.groups[id]; g != nil && g.share == nil {
			page.Groups = append(page.Groups, g.positions(c.nowMillis))
		}
	}
	c.answer(page)
}
