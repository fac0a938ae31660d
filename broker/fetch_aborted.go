package broker

import (
	"slices"

	"ringlog/broker/internal/node"
	"ringlog/engine"
	"ringlog/record"
)

// abortedIn returns the aborted transactions that overlap what a part has read.
func abortedIn(part *engine.ReadPart) ([]engine.AbortedTxn, error) {
	if len(part.Batches) == 0 {
		return nil, nil
	}
	end, _, err := node.VisitAll(part.Batches[len(part.Batches)-1:], part.Offset, func(record.Batch) (bool, error) { return true, nil })
	if err != nil {
		end = part.Frontiers.Stable // end only narrows the search
	}
	aborted := part.Log.Aborted(nil, part.Offset, end)
	if part.Log.Frontiers().Start > part.Offset { // retention has overtaken the read and pruned the index
		return nil, engine.ErrOffsetOutOfRange
	}
	return withRecords(aborted, part.Batches)
}

// withRecords keeps the transactions that have records in batches. Compaction may have removed the marker of any other,
// and a client would then discard the producer's later transactions too.
func withRecords(aborted []engine.AbortedTxn, batches [][]byte) ([]engine.AbortedTxn, error) {
	if len(aborted) == 0 {
		return nil, nil
	}
	offsets := map[int64][]int64{}
	_, _, err := node.VisitAll(batches, 0, func(batch record.Batch) (bool, error) {
		if batch.Transactional() {
			offsets[batch.ProducerID()] = append(offsets[batch.ProducerID()], batch.BaseOffset())
		}
		return true, nil
	})
	return slices.DeleteFunc(aborted, func(a engine.AbortedTxn) bool {
		own := offsets[a.ProducerID]
		at, _ := slices.BinarySearch(own, a.First)
		return at == len(own) || own[at] > a.Last
	}), err
}
