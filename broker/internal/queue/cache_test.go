package queue

import (
	"testing"

	"ringlog/record"
)

// A read that ends in compacted offsets ends with such a batch. A position without an epoch could not reveal a loss.
func TestEmptyBatchGivesAQueueItsEpoch(t *testing.T) {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: 9, LeaderEpoch: 4})
	b.SetLastOffsetDelta(0)
	marker, _ := b.Build()
	c := newShareChunk(5, len(marker))
	if _, err := c.add(marker, nil, false); err != nil || len(c.batches) != 1 || c.batches[0].Epoch != 4 {
		t.Errorf("%+v, %v", c.batches, err)
	}
}
