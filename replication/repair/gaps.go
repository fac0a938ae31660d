package repair

import "ringlog/record"

// If another copy has only a part of a segment, the leader fetches that part before an acceptance, so that the offsets
// it names include those that turn out to be unusable.
//
// A replica checks the gaps when it opens its log, under each new leader epoch and after each acceptance. No patch or
// upload takes batches that a gap has replaced. Until they are quarantined, a fetch that includes them fails with
// KAFKA_STORAGE_ERROR, and a coordinator does not load them. Batches of a later epoch follow a truncation, and stay.
// When a follower and its leader compare a record, they skip the markers of gaps.

// The gap batches and markers that stand in a gap have the base sequence gapSequence minus the number of the acceptance
// that wrote them. Other markers have record.NoSequence.
const gapSequence int32 = -2

// gap has the fields of meta.Gap.
type gap = struct {
	From, To          int64
	Epoch, Acceptance int32
}

func isGapBatch(batch record.Batch) bool {
	return batch.RecordCount() == 0 && batch.ProducerEpoch() == record.GapProducerEpoch
}

// GapOptions describes a gap batch that belongs to no acceptance in the metadata.
func GapOptions(offset int64) record.BuilderOptions {
	return record.BuilderOptions{BaseOffset: offset, Idempotent: true, ProducerID: record.NoProducerID, ProducerEpoch: record.GapProducerEpoch, BaseSequence: gapSequence}
}

// GivenUp returns the gaps in which consecutive batches have records or markers from before the gap was accepted, or the
// gap batches of an earlier acceptance.
func GivenUp[G ~gap](gaps []G, batches []byte) Ranges { return findGaps(gaps, batches, precedes) }

// findGaps returns the gaps that overlap a matching batch.
func findGaps[G ~gap](gaps []G, batches []byte, matches func(record.Batch, gap) bool) (found Ranges) {
	if len(gaps) == 0 || len(batches) < record.HeaderBytes {
		return nil
	}
	first, last := record.Batch(batches).BaseOffset(), lastOffset(batches)
	for _, listed := range gaps {
		g := gap(listed)
		if g.To <= first || g.From > last {
			continue
		}
		for batch, rest, err := record.Next(batches); err == nil && batch.BaseOffset() < g.To; batch, rest, err = record.Next(rest) {
			if batch.LastOffset() >= g.From && matches(batch, g) {
				found = found.Union(Between(g.From, g.To))
				break
			}
		}
	}
	return found
}

func lastOffset(batches []byte) int64 {
	last := int64(-1)
	for batch, rest, err := record.Next(batches); err == nil; batch, rest, err = record.Next(rest) {
		last = batch.LastOffset()
	}
	return last
}

// precedes reports whether a batch that overlaps a gap has something that the gap has replaced.
func precedes(batch record.Batch, g gap) bool {
	switch {
	case batch.LeaderEpoch() > g.Epoch:
		return false
	case isGapBatch(batch), batch.Control() && batch.RecordCount() > 0:
		return gapSequence-batch.BaseSequence() < g.Acceptance
	}
	return hasRecordIn(batch, g.From, g.To)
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

// Unproven returns the gaps after aborted transactions in which consecutive stored batches are not those of an acceptance.
// Compaction keeps these, so such a log is from before the acceptance, even if the transaction and its marker are gone.
// start is the log's start offset.
func Unproven[G ~gap, D ~Decision](gaps []G, decisions []D, start int64, batches []byte) Ranges {
	var afterAborts Ranges
	for _, listed := range decisions {
		if d := Decision(listed); d.Aborted && d.Last >= start {
			afterAborts = append(afterAborts, Between(d.Last+1, d.Through)...)
		}
	}
	if afterAborts = afterAborts.Union(nil); len(afterAborts) == 0 {
		return nil
	}
	return findGaps(gaps, batches, func(batch record.Batch, g gap) bool {
		accepted := (isGapBatch(batch) || batch.Control()) && batch.BaseSequence() < gapSequence
		overlap := Between(max(g.From, batch.BaseOffset()), min(g.To, batch.LastOffset()+1))
		return !accepted && batch.LeaderEpoch() <= g.Epoch && len(overlap.Within(afterAborts)) > 0
	}).Within(afterAborts)
}

// AcceptedAborts returns the abort markers that acceptances have written among consecutive batches.
func AcceptedAborts(batches []byte) (found []Marker) {
	for batch, rest, err := record.Next(batches); err == nil; batch, rest, err = record.Next(rest) {
		if kind, _, isMarker := batch.Marker(); isMarker && kind == record.ControlAbort && batch.BaseSequence() < gapSequence {
			found = append(found, Marker{Offset: batch.BaseOffset(), Kind: kind, ProducerID: batch.ProducerID()})
		}
	}
	return found
}
