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
//
// The pages of dead jobs can exceed a batch, and a crash can then keep only the first batches. In such a step, the pages
// only gain jobs before the snapshot, and only lose jobs after it. Whichever snapshot survives, the pages thus have all
// of its dead jobs. They may have others too, which share.Partition.RestoreDead drops.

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

// recordBytesMax is at least what a record of the group takes in a batch, if it has that much variable data.
func (g *shareGroup) recordBytesMax(dataBytes int) int {
	const fixedBytesMax = 256 // includes the header of the batch
	return fixedBytesMax + len(g.group.id) + dataBytes
}

// changeBytesMax is at least the size of the records that storeChanges writes.
func (s *sharePages) changeBytesMax(id sharePartitionID, changes []share.DeadPage) (total int) {
	for _, page := range changes {
		if !bytes.Equal(s.pages[id][page.ID], page.Data) {
			total += s.group.recordBytesMax(len(page.Data))
		}
	}
	return total
}

// storeAround stores changes to the pages of dead jobs together with their state. storeState writes that state, in
// records of at most stateBytes.
func (s *sharePages) storeAround(c call, id sharePartitionID, changes []share.DeadPage, stateBytes int, storeState func()) {
	if s.changeBytesMax(id, changes)+stateBytes <= coord.BatchBytesMax {
		s.storeChanges(c, id, changes)
		storeState()
		return
	}
	storeAlone := func(page share.DeadPage) {
		if !bytes.Equal(s.pages[id][page.ID], page.Data) {
			s.storePage(c, id, page, false)
		}
	}
	for _, page := range changes {
		storeAlone(page.Including(s.pages[id][page.ID]))
	}
	storeState()
	for _, page := range changes {
		storeAlone(page)
	}
}

func (s *sharePages) storePage(c call, id sharePartitionID, page share.DeadPage, withNext bool) {
	s.put(id, page)
	key := sharePageKey(s.keyType, s.group.group.id, id, page.ID)
	c.effects.Append(coord.Record{Key: key, Value: encodeDeadPage(page.Data), TimestampMillis: c.nowMillis, WithNext: withNext})
}

// storeWithPages stores a state and the changes to its pages.
func (g *shareGroup) storeWithPages(c call, s shareState, dead []share.DeadPage, waiting []share.WaitingPage) {
	stateBytes := g.recordBytesMax(s.variableBytes()) + g.waiting.changeBytesMax(s.id(), waiting)
	g.dead.storeAround(c, s.id(), dead, stateBytes, func() { g.storeWithWaiting(c, s, waiting) })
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

// removeAll removes the pages of a share-partition that has no state.
func (s *sharePages) removeAll(c call, id sharePartitionID) {
	for _, page := range s.changesTo(id, nil) {
		s.storePage(c, id, page, false)
	}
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

// dropOrphanedPages removes the pages of the states that the log has lost or deleted. They would outlast the group's deletion.
func (g *shareGroup) dropOrphanedPages(c call) {
	for _, s := range [...]*sharePages{&g.dead, &g.waiting} {
		ids := slices.SortedFunc(maps.Keys(s.pages), func(a, b sharePartitionID) int {
			return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.partition, b.partition))
		})
		for _, id := range ids {
			if !g.hasState(id.topic, id.partition) {
				s.removeAll(c, id)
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
