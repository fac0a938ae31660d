package broker

import (
	"ringlog/internal/base/share"
	"ringlog/internal/repair"
)

// markHoles finds the offsets of a chunk whose records were lost, as by accept-gap or a mirror that fell behind. In a
// compacted topic, only the gaps in the metadata can be told from compaction.
func (c *shareChunk) markHoles(topic *Topic, partition int32) {
	var gaps repair.Ranges
	if topic.Config.Compact {
		if gaps = offsetsOfGaps(topic.Partitions[partition].Gaps); len(gaps) == 0 {
			return
		}
	}
	next := c.from
	for i := range c.batches {
		b := &c.batches[i]
		end := b.First
		if b.Empty {
			end = b.Last + 1
		}
		holes := repair.Between(next, end)
		if topic.Config.Compact && len(holes) > 0 {
			holes = holes.Within(gaps)
		}
		for _, h := range holes {
			b.Holes = append(b.Holes, share.Hole{First: h.From, Last: h.To - 1})
		}
		next = b.Last + 1
	}
}
