package group

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"ringlog/group/coord"
	"ringlog/group/share"
)

// Each page of a share-partition's dead jobs is a record of its own. A step stores the changed pages and the snapshot
// in one batch, so a job is always either unfinished or in a page.

// deadJobsShare is the part of the groups' memory that one queue may fill with dead jobs. A queue that rejects records
// all the time must not keep other groups from joining or committing.
const deadJobsShare = 8

type sharePartitionID struct {
	topic     [16]byte
	partition int32
}

func (s *ShareState) id() sharePartitionID { return sharePartitionID{s.Topic, s.Partition} }

// deadPages returns the pages of a share-partition in the order of their ids.
func (g *shareGroup) deadPages(id sharePartitionID) (pages []share.DeadPage) {
	for _, number := range slices.Sorted(maps.Keys(g.dead[id])) {
		pages = append(pages, share.DeadPage{ID: number, Data: g.dead[id][number]})
	}
	return pages
}

// putDeadPage adds or replaces a page, or removes one that has no data.
func (g *shareGroup) putDeadPage(id sharePartitionID, page share.DeadPage) {
	g.machine.touch(g.group)
	if before, found := g.dead[id][page.ID]; found {
		g.countDeadBytes(-share.DeadPage{Data: before}.HeldBytes())
		delete(g.dead[id], page.ID)
	}
	if len(page.Data) == 0 {
		if len(g.dead[id]) == 0 {
			delete(g.dead, id)
		}
		return
	}
	if g.dead[id] == nil {
		g.dead[id] = map[int64][]byte{}
	}
	g.dead[id][page.ID] = page.Data
	g.countDeadBytes(page.HeldBytes())
}

func (g *shareGroup) countDeadBytes(change int) {
	g.deadBytes += change
	g.heldBytes += change
}

// deadBytesMax returns the size to which the leader must shrink a share-partition's pages, or 0 if they may stay. Only a
// partition with more than an equal part of the queue's limit gives way.
func (g *shareGroup) deadBytesMax(c call, id sharePartitionID) int {
	limit := c.memory.MaxBytes / deadJobsShare
	excess := int64(g.deadBytes) - limit
	if limit == 0 || excess <= 0 {
		return 0
	}
	var own int64
	for _, data := range g.dead[id] { // the sum is the same in any order
		own += int64(share.DeadPage{Data: data}.HeldBytes())
	}
	return int(max(own-excess, limit/int64(len(g.dead)), 1))
}

// storeDeadChanges must come just before the record of the state. It writes no record for a page that is stored already.
func (g *shareGroup) storeDeadChanges(c call, id sharePartitionID, changes []share.DeadPage) {
	for _, page := range changes {
		if !bytes.Equal(g.dead[id][page.ID], page.Data) {
			g.putDeadPage(id, page)
			c.effects.Append(coord.Record{Key: shareDeadKey(g.group.id, id, page.ID), Value: encodeDeadPage(page.Data), TimestampMillis: c.nowMillis, WithNext: true})
		}
	}
}

// replaceDeadPages makes pages the only ones of a share-partition.
func (g *shareGroup) replaceDeadPages(c call, id sharePartitionID, pages []share.DeadPage) {
	kept := map[int64]bool{}
	for _, page := range pages {
		kept[page.ID] = true
	}
	var removed []share.DeadPage
	for _, page := range g.deadPages(id) {
		if !kept[page.ID] {
			removed = append(removed, share.DeadPage{ID: page.ID})
		}
	}
	g.storeDeadChanges(c, id, append(removed, pages...))
}

// dropOrphanedPages removes the pages of the states that the log has lost. They would outlast the group's deletion.
func (g *shareGroup) dropOrphanedPages(c call) {
	ids := slices.SortedFunc(maps.Keys(g.dead), func(a, b sharePartitionID) int {
		return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.partition, b.partition))
	})
	for _, id := range ids {
		if !g.hasState(id.topic, id.partition) {
			g.replaceDeadPages(c, id, nil)
		}
	}
}

// ReadShareState asks for the stored state of one share-partition, with all its dead jobs. Its answer is a *ShareState,
// whose snapshot is empty if the group has no position there.
type ReadShareState struct {
	GroupID   string
	Topic     [16]byte
	Partition int32
}

func (r *ReadShareState) step(m *Machine, c call) {
	state := ShareState{Topic: r.Topic, Partition: r.Partition}
	if g, err := m.shareGroupOf(r.GroupID); err == nil {
		if at, found := g.findState(r.Topic, r.Partition); found {
			state = g.states[at].ShareState
			state.Dead = g.deadPages(state.id())
		}
	}
	c.answer(&state)
}
