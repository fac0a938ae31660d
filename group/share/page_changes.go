package share

import (
	"maps"
	"slices"
)

// pageChanges has, by id, the pages that no committed store has. A page without data was removed.
type pageChanges map[int64]pageChange

type pageChange struct {
	data     []byte
	sequence uint64
}

func (c *pageChanges) note(page DeadPage, sequence uint64) {
	if *c == nil {
		*c = pageChanges{}
	}
	(*c)[page.ID] = pageChange{page.Data, sequence}
}

// commit forgets the changes that the store with that sequence number had.
func (c pageChanges) commit(sequence uint64) {
	for id, change := range c { // the result is the same in any order
		if change.sequence <= sequence {
			delete(c, id)
		}
	}
}

func (c pageChanges) list() (pages []DeadPage) {
	if len(c) == 0 { // sorting would allocate in every store
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(c)) {
		pages = append(pages, DeadPage{id, c[id].data})
	}
	return pages
}
