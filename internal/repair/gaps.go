package repair

import "ringlog/record"

// gapSequence is the base sequence of a marker that stands in a gap. Other markers have record.NoSequence.
const gapSequence int32 = -2

// gap has the fields of meta.Gap.
type gap = struct {
	From, To int64
	Epoch    int32
}

// GivenUp returns the gaps in which the batches have records or markers from before the gap was accepted.
func GivenUp[G ~gap](gaps []G, batches []byte) (found Ranges) {
	for len(gaps) > 0 {
		batch, rest, err := record.Next(batches)
		if err != nil {
			break
		}
		if batches = rest; batch.RecordCount() == 0 || batch.Control() && batch.BaseSequence() == gapSequence {
			continue
		}
		for _, listed := range gaps {
			if g := gap(listed); batch.LeaderEpoch() <= g.Epoch && batch.BaseOffset() < g.To && batch.LastOffset() >= g.From && hasRecordIn(batch, g.From, g.To) {
				found = found.Union(Between(g.From, g.To))
			}
		}
	}
	return found
}

// hasRecordIn is needed because compaction extends a batch over the gap batches that follow it.
func hasRecordIn(batch record.Batch, from, to int64) bool {
	var reader record.Reader
	defer reader.Close()
	for reader.Skim(batch); reader.Next(); {
		if offset := reader.Record().Offset; from <= offset && offset < to {
			return true
		}
	}
	return false
}
