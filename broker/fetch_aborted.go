package broker

import (
	"ringlog/engine"
	"ringlog/record"
)

// abortedIn returns the aborted transactions that overlap what a part has read.
func abortedIn(part *engine.ReadPart) ([]engine.AbortedTxn, error) {
	if len(part.Batches) == 0 {
		return nil, nil
	}
	end, _, err := visitAll(part.Batches[len(part.Batches)-1:], part.Offset, func(record.Batch) (bool, error) { return true, nil })
	if err != nil {
		return nil, err
	}
	aborted := part.Log.Aborted(nil, part.Offset, end)
	if part.Log.Frontiers().Start > part.Offset { // retention has overtaken the read and pruned the index
		return nil, engine.ErrOffsetOutOfRange
	}
	return aborted, nil
}
