package broker

import (
	"context"

	"ringlog/internal/base/share"
	"ringlog/record"
)

func isGapBatch(batch record.Batch) bool {
	return batch.RecordCount() == 0 && batch.ProducerEpoch() == record.GapProducerEpoch
}

// markHoles adds to the gap batches the offsets without any batch, and those that a mirror has not copied. Other empty
// batches cover unused or compacted offsets. It is for topics that are not compacted.
func (c *shareChunk) markHoles(mirroredBelow int32) {
	next := c.from
	for i := range c.batches {
		b := &c.batches[i]
		end := b.First
		if len(b.Holes) > 0 || b.Empty && b.Epoch < mirroredBelow {
			end = b.Last + 1
		}
		if next < end {
			b.Holes = []share.Hole{{First: next, Last: end - 1}}
		}
		next = b.Last + 1
	}
}

// passEmpty moves a state that has gone back from offset before over the offsets without records. Their jobs are finished
// or were counted when it went back. After a failed read the state stays, and they are counted again.
func (l shareLog) passEmpty(ctx context.Context, state *share.Partition, before int64) {
	next, _ := state.Position()
	if next >= before || next < l.local.Frontiers().Start {
		return
	}
	_ = l.broker.node.ScanBy(ctx, l.local, next, 1, func(batch record.Batch) (bool, error) {
		if batch.RecordCount() > 0 {
			return false, nil
		}
		state.Pass(min(batch.LastOffset()+1, before), batch.LeaderEpoch())
		return batch.LastOffset()+1 < before, nil
	})
}

// unusedOffsets returns share.Partition.Unused.
func unusedOffsets(topic *Topic, partition int32) (unused []share.Hole) {
	for _, u := range topic.Partitions[partition].Unused {
		unused = append(unused, share.Hole(u))
	}
	return unused
}
