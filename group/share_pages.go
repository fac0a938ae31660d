package group

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"ringlog/group/coord"
	"ringlog/group/share"
)

// Each page of a share-partition's dead or waiting jobs is a record of its own. A step stores the changed pages and the
// snapshot in one batch, so a job is always either in the snapshot or in a page.

// deadJobsShare and waitingJobsShare are the parts of the groups' memory that one queue may fill with pages. A queue that
// rejects or postpones records all the time must not keep other groups from joining or committing.
const deadJobsShare, waitingJobsShare = 8, 4

// waitingJobsScarceShare replaces waitingJobsShare while memory is scarce.
const waitingJobsScarceShare = 256

type sharePartitionID struct {
	topic     [16]byte
	partition int32
}

func (s *ShareState) id() sharePartitionID { return sharePartitionID{s.Topic, s.Partition} }

// sharePages are a group's pages of one kind.
type sharePages struct {
	group   *shareGroup
	keyType uint16
	// pages has those of each state, by id.
	pages map[sharePartitionID]map[int64][]byte
	// bytes is their part of the group's heldBytes.
	bytes int
}

func newSharePages(g *shareGroup, keyType uint16) sharePages {
	return sharePages{group: g, keyType: keyType, pages: map[sharePartitionID]map[int64][]byte{}}
}

func (g *shareGroup) pagesOf(keyType int16) *sharePages {
	if keyType == keyShareWaiting {
		return &g.waiting
	}
	return &g.dead
}

// list returns the pages of a share-partition in the order of their ids.
func (s *sharePages) list(id sharePartitionID) (pages []share.DeadPage) {
	for _, number := range slices.Sorted(maps.Keys(s.pages[id])) {
		pages = append(pages, share.DeadPage{ID: number, Data: s.pages[id][number]})
	}
	return pages
}

// put adds or replaces a page, or removes one that has no data.
func (s *sharePages) put(id sharePartitionID, page share.DeadPage) {
	s.group.machine.touch(s.group.group)
	if before, found := s.pages[id][page.ID]; found {
		s.countBytes(-share.DeadPage{Data: before}.HeldBytes())
		delete(s.pages[id], page.ID)
	}
	if len(page.Data) == 0 {
		if len(s.pages[id]) == 0 {
			delete(s.pages, id)
		}
		return
	}
	if s.pages[id] == nil {
		s.pages[id] = map[int64][]byte{}
	}
	s.pages[id][page.ID] = page.Data
	s.countBytes(page.HeldBytes())
}

func (s *sharePages) countBytes(change int) {
	s.bytes += change
	s.group.heldBytes += change
}

// storeChanges must come just before the record of the state. It writes no record for a page that is stored already.
func (s *sharePages) storeChanges(c call, id sharePartitionID, changes []share.DeadPage) {
	for _, page := range changes {
		if !bytes.Equal(s.pages[id][page.ID], page.Data) {
			s.storePage(c, id, page, true)
		}
	}
}

// inSafeOrder returns new pages first, and removals last. A dead job moves only to a new page or out of one that is
// removed. If a store exceeds a batch, a crash can thus leave a job in two pages, which a load repairs, but not in none.
func (s *sharePages) inSafeOrder(id sharePartitionID, changes []share.DeadPage) []share.DeadPage {
	var added, changed, removed []share.DeadPage
	for _, page := range changes {
		switch {
		case len(page.Data) == 0:
			removed = append(removed, page)
		case s.pages[id][page.ID] == nil:
			added = append(added, page)
		default:
			changed = append(changed, page)
		}
	}
	return slices.Concat(added, changed, removed)
}

func (s *sharePages) storePage(c call, id sharePartitionID, page share.DeadPage, withNext bool) {
	s.put(id, page)
	key := sharePageKey(s.keyType, s.group.group.id, id, page.ID)
	c.effects.Append(coord.Record{Key: key, Value: encodeDeadPage(page.Data), TimestampMillis: c.nowMillis, WithNext: withNext})
}

// storeWithWaiting stores a state and the changes to its pages of waiting jobs. The removals of obsolete pages come last,
// because they can exceed a batch, and a load does not depend on them.
func (g *shareGroup) storeWithWaiting(c call, s shareState, changes []share.WaitingPage) {
	if len(changes) == 0 {
		g.storeState(c, s)
		return
	}
	isObsolete, stored := share.ObsoleteWaitingPages(s.Snapshot), g.waiting.pages[s.id()]
	var needed, obsolete []share.WaitingPage
	for _, page := range changes {
		if len(page.Data) == 0 && isObsolete(stored[page.ID]) {
			obsolete = append(obsolete, page)
		} else {
			needed = append(needed, page)
		}
	}
	g.waiting.storeChanges(c, s.id(), needed)
	g.storeState(c, s)
	for _, page := range obsolete {
		g.waiting.storePage(c, s.id(), page, false)
	}
}

// replace makes pages the only ones of a share-partition.
func (s *sharePages) replace(c call, id sharePartitionID, pages []share.DeadPage) {
	s.storeChanges(c, id, s.changesTo(id, pages))
}

// changesTo returns the changes that make pages the only ones of a share-partition.
func (s *sharePages) changesTo(id sharePartitionID, pages []share.DeadPage) []share.DeadPage {
	kept := map[int64]bool{}
	for _, page := range pages {
		kept[page.ID] = true
	}
	var removed []share.DeadPage
	for _, page := range s.list(id) {
		if !kept[page.ID] {
			removed = append(removed, share.DeadPage{ID: page.ID})
		}
	}
	return append(removed, pages...)
}

// equal reports whether pages, in the order of their ids, are those of a share-partition.
func (s *sharePages) equal(id sharePartitionID, pages []share.DeadPage) bool {
	return slices.EqualFunc(s.list(id), pages, func(a, b share.DeadPage) bool { return a.ID == b.ID && bytes.Equal(a.Data, b.Data) })
}

// deadBytesMax returns the size to which the leader must shrink a share-partition's pages, or 0 if they may stay. Only a
// partition with more than an equal part of the queue's limit gives way.
func (g *shareGroup) deadBytesMax(c call, id sharePartitionID) int {
	limit := c.memory.MaxBytes / deadJobsShare
	excess := int64(g.dead.bytes) - limit
	if limit == 0 || excess <= 0 {
		return 0
	}
	var own int64
	for _, data := range g.dead.pages[id] { // the sum is the same in any order
		own += int64(share.DeadPage{Data: data}.HeldBytes())
	}
	return int(max(own-excess, limit/int64(len(g.dead.pages)), 1))
}

// waitingFull reports whether the leaders must stop parking waiting jobs. Once less than one queue's share is free, the
// limit is much lower, so that several queues together cannot fill the memory either.
func (g *shareGroup) waitingFull(c call) bool {
	limit := c.memory.MaxBytes / waitingJobsShare
	if c.memory.NeededBytes > c.memory.MaxBytes-limit {
		limit = c.memory.MaxBytes / waitingJobsScarceShare
	}
	return c.full || limit > 0 && int64(g.waiting.bytes) >= limit
}

// dropOrphanedPages removes the pages of the states that the log has lost. They would outlast the group's deletion.
func (g *shareGroup) dropOrphanedPages(c call) {
	for _, s := range [...]*sharePages{&g.dead, &g.waiting} {
		ids := slices.SortedFunc(maps.Keys(s.pages), func(a, b sharePartitionID) int {
			return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.partition, b.partition))
		})
		for _, id := range ids {
			if !g.hasState(id.topic, id.partition) {
				s.replace(c, id, nil)
			}
		}
	}
}

// ReadShareState asks for the stored state of one share-partition, with all its pages. Its answer is a *ShareState,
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
			state.Dead, state.Waiting = g.dead.list(state.id()), g.waiting.list(state.id())
		}
	}
	c.answer(&state)
}
