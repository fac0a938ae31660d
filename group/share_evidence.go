package group

import (
	"cmp"
	"hash/fnv"

	"ringlog/meta"
)

// A share group may lack the record of a topic name: it was not written below feature level 3, and the
// log can lose it. This file keeps other evidence that the group is not new to a topic.

// absentSharesMax bounds each generation of absentShares.
const absentSharesMax = 4096

// absentShares says, by a hash of their ids, whether share groups that do not exist were lost or deleted.
type absentShares struct{ recent, older map[uint64]shareAbsence }

type shareAbsence uint8

const (
	shareDeleted shareAbsence = iota + 1
	shareLost
)

func absenceKey(id string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(id))
	return h.Sum64()
}

func (a *absentShares) of(id string) shareAbsence {
	return cmp.Or(a.recent[absenceKey(id)], a.older[absenceKey(id)])
}

func (a *absentShares) note(id string, why shareAbsence) {
	if a.recent == nil || len(a.recent) >= absentSharesMax {
		a.recent, a.older = map[uint64]shareAbsence{}, a.recent
	}
	a.recent[absenceKey(id)] = why
}

// noteLostShare takes the heartbeat of a member whose group is neither known nor deleted as evidence of a loss.
func (m *Machine) noteLostShare(r *ShareHeartbeat) {
	if r.Epoch > JoinEpoch && m.group(r.GroupID) == nil && m.absentShares.of(r.GroupID) == 0 {
		m.absentShares.note(r.GroupID, shareLost)
	}
}

// loseNames makes the group read the topics that seem new to it from their start, for offsets.retention.minutes.
func (g *shareGroup) loseNames(c call, reason string) {
	g.namesLostMillis = max(c.nowMillis, 1)
	c.effects.Event("a share group ignores share.auto.offset.reset so that it skips no records", "group", g.group.id, "reason", reason)
}

func (g *shareGroup) topicDeleted(s *shareState) bool {
	_, exists := g.machine.image.TopicByID(s.Topic)
	return !exists && g.machine.image.Index >= s.imageIndex
}

func (g *shareGroup) knownIDs() map[meta.TopicID]bool {
	ids := make(map[meta.TopicID]bool, len(g.known))
	for _, t := range g.known { // the result is the same in any order
		ids[t.id] = true
	}
	return ids
}

// checkNames looks, after a load, for the state of a deleted topic whose name was not stored.
func (g *shareGroup) checkNames(c call) {
	known := g.knownIDs()
	for _, s := range g.states {
		if !known[s.Topic] && g.topicDeleted(s) {
			g.loseNames(c, "the name of a deleted topic was not stored")
			return
		}
	}
}
