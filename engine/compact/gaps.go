package compact

import "ringlog/record"

// firstAcceptanceSequence is the base sequence of the batches in the first gap of a cluster's partition. Later ones are lower.
const firstAcceptanceSequence = -3

// provesAcceptance reports whether a batch is a gap batch, or a marker in a gap that a cluster has accepted. Compaction
// keeps it unchanged, because nothing else tells its log from one that was restored from before the acceptance, or
// lost records from compacted ones.
func provesAcceptance(batch record.Batch) bool {
	return batch.Control() && batch.BaseSequence() <= firstAcceptanceSequence || batch.RecordCount() == 0 && batch.ProducerEpoch() == record.GapProducerEpoch
}
