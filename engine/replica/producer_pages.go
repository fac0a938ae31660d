package replica

import "slices"

// pageProducers makes a full page 40 KiB.
const pageProducers = 256

// producerPages is a copy-on-write array of producers. Neither growing nor sharing it copies all entries,
// which would stall the shard.
type producerPages struct {
	pages []producerPage
	count int32
}

type producerPage struct {
	entries []producer
	shared  bool // another goroutine may be reading entries
}

// at returns an entry for reading.
func (p *producerPages) at(slot int32) *producer {
	return &p.pages[slot/pageProducers].entries[slot%pageProducers]
}

// edit returns an entry for writing.
func (p *producerPages) edit(slot int32) *producer {
	return &p.ownPage(slot).entries[slot%pageProducers]
}

func (p *producerPages) ownPage(slot int32) *producerPage {
	page := &p.pages[slot/pageProducers]
	if page.shared {
		*page = producerPage{entries: slices.Clone(page.entries)}
	}
	return page
}

// push appends an entry and returns its slot.
func (p *producerPages) push(e producer) int32 {
	slot := p.count
	if int(slot) == len(p.pages)*pageProducers { // only the first page starts small
		p.pages = append(p.pages, producerPage{entries: make([]producer, 0, min(slot, pageProducers))})
	}
	page := p.ownPage(slot)
	page.entries = append(page.entries, e)
	p.count++
	return slot
}

// pop removes the last entry and returns it.
func (p *producerPages) pop() producer {
	p.count--
	e, last := *p.at(p.count), int(p.count/pageProducers)
	page := &p.pages[last]
	page.entries = page.entries[:len(page.entries)-1]
	// One empty page stays, because a table at its bound pops and pushes in turn.
	p.pages = slices.Delete(p.pages, last+1, len(p.pages))
	return e
}

// share returns a read-only copy that later changes do not affect.
func (p *producerPages) share() producerPages {
	for i := range p.pages {
		p.pages[i].shared = true
	}
	return producerPages{slices.Clone(p.pages), p.count}
}
