package group

import (
	"maps"
	"slices"
)

// shrinkAfterMillis is how long an empty group keeps its rebalance history for an investigation.
const shrinkAfterMillis = 12 * 3_600_000

// shrinkIfAbandoned frees what a long-empty group kept for its members, since it may wait a week for its expiry. Maps
// and slices never shrink by themselves.
func (g *group) shrinkIfAbandoned(nowMillis int64) {
	members := g.membership()
	if members == nil || !members.isEmpty() {
		return
	}
	sinceMillis := members.emptySinceMillis()
	if nowMillis-sinceMillis < shrinkAfterMillis || g.activity.shrunkMillis > sinceMillis {
		return
	}
	switch {
	case g.classic != nil:
		c := g.classic
		c.members, c.byID, c.static, c.supporters = fittedSlice(c.members), fittedMap(c.byID), fittedMap(c.static), fittedMap(c.supporters)
		if c.pending.len() == 0 {
			c.pending = pendingMembers{}
		}
		c.history.keepLast()
	case g.consumer != nil:
		c := g.consumer
		clear(c.owners) // it has a slot for each partition, and none has an owner
		c.votes, c.owners = fittedMap(c.votes), fittedMap(c.owners)
		c.roster.shrink()
		c.history.keepLast()
	case g.streams != nil:
		s := g.streams
		s.active, s.copies = fittedMap(s.active), fittedMap(s.copies)
		s.roster.shrink()
		s.history.keepLast()
	default:
		return
	}
	a := &g.activity
	a.rebalances, a.losses, a.departed, a.departures, a.shrunkMillis = nil, nil, nil, nil, nowMillis
}

func (r *roster[M]) shrink() {
	r.members, r.order, r.instances = fittedMap(r.members), fittedSlice(r.order), fittedMap(r.instances)
}

func (h *history) keepLast() { h.rebalances = fittedSlice(h.rebalances[max(len(h.rebalances)-1, 0):]) }

func fittedSlice[E any](s []E) []E { return slices.Concat(s) }

func fittedMap[K comparable, V any](m map[K]V) map[K]V {
	return maps.Collect(maps.All(m)) // the copy is the same in any order
}
