package broker

import "ringlog/internal/base/share"

// markHoles takes every offset without a batch of records as lost, as by accept-gap or a mirror that fell behind. It is
// for topics that are not compacted.
func (c *shareChunk) markHoles() {
	next := c.from
	for i := range c.batches {
		b := &c.batches[i]
		end := b.First
		if b.Empty {
			end = b.Last + 1
		}
		if next < end {
			b.Holes = []share.Hole{{First: next, Last: end - 1}}
		}
		next = b.Last + 1
	}
}
