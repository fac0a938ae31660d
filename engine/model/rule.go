package model

// rules is a set of broken rules; 0 keeps them all.
type rules uint64

// The rules that a machine can be made to break, in the terms of docs/internals/journal.md.
const (
	// flushCoversInFlight: a flush of segments releases writes that were in
	// flight when it was submitted.
	flushCoversInFlight rules = 1 << iota
	// journalFlushCoversInFlight: the same of the journal.
	journalFlushCoversInFlight
	// releaseBehindHole: a flush of the journal releases a frame though an
	// earlier one was in flight.
	releaseBehindHole
	// writeBehindHole: W counts a completed write above one in flight.
	writeBehindHole
	// splitBatch: W counts a part of a batch.
	splitBatch
	// flushOneFile: S rises with the flush of one of two files.
	flushOneFile
	// journalFlushRaisesS: what the journal flushed counts as flushed in the segments.
	journalFlushRaisesS
	// jWithoutContiguity: J is the end of the last durable entry.
	jWithoutContiguity
	// jFromAboveS: J's run may begin above S.
	jFromAboveS
	// anyWay: a log goes direct while entries of it are in flight, and back while
	// what it wrote is not flushed.
	anyWay
	// directDuringEntry: only the first half of anyWay.
	directDuringEntry
	// backBeforeFlush: only the second half of anyWay.
	backBeforeFlush
	// reuseBeforeCheckpoint: the ring is reused when the checkpoint is submitted.
	reuseBeforeCheckpoint
	// checkpointBeforeSync: a checkpoint counts on the flush in flight.
	checkpointBeforeSync
	// fromByWritten: from moves by W instead of S.
	fromByWritten
	// syncWithoutFlush: a syncfs that does not reach the device.
	syncWithoutFlush
	// olderGenerationApplied: recovery applies entries of another generation.
	olderGenerationApplied
	// generationStays: a truncation does not raise the generation.
	generationStays
	// truncateAtDurable: a truncation waits for D instead of S.
	truncateAtDurable
	// sealAtDurable: a segment is sealed at D instead of S.
	sealAtDurable
	// unnamedReleased: S counts in a segment whose name is not durable.
	unnamedReleased
	// journaledUncapped: J counts across a segment whose name is not durable,
	// and only S stops there.
	journaledUncapped
	// gapSkipped: a merge goes on behind a gap.
	gapSkipped
	// behindEndApplied: frames behind the journal's end are applied.
	behindEndApplied
	// badFrameEnds: a bad frame that a later one calls flushed is taken for the end.
	badFrameEnds
	// runStays: a start does not raise the run.
	runStays
	// openBeforeCheckpoint: appends begin before the checkpoint of the new run is durable.
	openBeforeCheckpoint
	// checkpointBeforeMerged: recovery's checkpoint does not wait for its syncfs.
	checkpointBeforeMerged
	// namesTrusted: recovery builds on a manifest that it did not make durable.
	namesTrusted
	// keepLeftovers: what lies behind a recovered end stays.
	keepLeftovers
	// forgetAsked: the entries of a log are given up when its deletion is asked for.
	forgetAsked
	// dropBeforeMerge: a second segment whose predecessor is short in the
	// segments is emptied before the merge fills it.
	dropBeforeMerge
	// releaseOutOfOrder: a durable frame is acknowledged and called flushed while an earlier one is in flight.
	releaseOutOfOrder
	// durableCoversEarlier: a durable write counts for an earlier frame that is written but not flushed.
	durableCoversEarlier
	// releaseAfterFailure: a durable frame is acknowledged although the write of an earlier one has failed.
	releaseAfterFailure
)

var ruleNames = []string{
	"flush covers in-flight", "journal flush covers in-flight", "release behind a hole", "write behind a hole", "split batch",
	"flush one file", "journal flush raises S", "J without contiguity", "J from above S", "any way", "direct during entry",
	"back before flush", "reuse before checkpoint", "checkpoint before sync", "from by written", "sync without flush",
	"older generation applied", "generation stays", "truncate at durable", "seal at durable", "unnamed released",
	"journaled uncapped", "gap skipped", "behind end applied", "bad frame ends", "run stays", "open before checkpoint",
	"checkpoint before merged", "names trusted", "keep leftovers", "forget asked", "drop before merge",
	"release out of order", "durable covers earlier", "release after failure",
}

// String names the broken rules.
func (r rules) String() string {
	names := ""
	for i, name := range ruleNames {
		if r&(1<<i) == 0 {
			continue
		}
		if names != "" {
			names += " + "
		}
		names += name
	}
	return names
}

// breaks says whether any of the rules is broken.
func (r rules) breaks(any rules) bool { return r&any != 0 }
