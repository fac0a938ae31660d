package engine

import (
	"errors"

	"ringlog/engine/internal/rule"
)

var errFaultsNotCompiled = errors.New(`engine: cannot break a rule (Options.Breaking) without the build tag "planted": build with -tags=planted`)

// faults switches off single rules of docs/internals/engine.md so that a test can show
// that it notices. The switches exist only with the build tag "planted".
type faults struct {
	requested bool // Breaking was called

	flushCoversInFlight   faultSwitch // rule 2: a flush releases writes that were in flight when it was submitted
	releaseOutOfOrder     faultSwitch // rule 2: a completed write releases bytes above an earlier one that has not
	countShortWrites      faultSwitch // a short write counts as whole
	ackUnnamedSegment     faultSwitch // rule 6: bytes of a segment are released before the manifest names it
	skipDirectorySync     faultSwitch // rule 6: a rename is taken for durable
	retryFailedFlush      faultSwitch // rule 13: a failed flush is tried again
	keepLeftovers         faultSwitch // rule 9: what lies behind the recovered end stays
	trustCheckpointEnd    faultSwitch // rule 9: an end below the checkpoint's is taken for a torn tail
	openBeforeFlush       faultSwitch // rule 9: the high watermark is published before what was accepted is flushed
	ignoreLimit           faultSwitch // rule 9: writes pass the checkpoint's limit
	overlapTailBlock      faultSwitch // rule 18: the tail block is rewritten while a write of it is in flight
	sealBeforeFlush       faultSwitch // rule 6: the manifest calls a segment sealed before it is durable
	trustIndex            faultSwitch // rule 12: side state above the recovered end is used
	forgetCut             faultSwitch // rule 7: the state "cutting" is not recorded
	recycleBeforeManifest faultSwitch // rule 8: a segment is reused before the manifest forgets it
	acknowledgeWritten    faultSwitch // rule 1: what is written counts as durable
	flushOneFile          faultSwitch // rule 2: one file's flush stands for those of all
	skipFileFlush         faultSwitch // rule 6: a file that replaces another is not flushed before its rename
	publishStartEarly     faultSwitch // rule 6: a new start offset is published before the manifest has it
	flushActiveOnly       faultSwitch // rule 9: recovery flushes the last segment alone
	trustNames            faultSwitch // rule 9: recovery builds on names that it did not make durable
	directInFlight        faultSwitch // rule 3: a log goes direct while entries of it are in flight
	leaveDirectEarly      faultSwitch // rule 3: entries begin where segment writes end that are not flushed
	trimBeforeSync        faultSwitch // rule 14: a trim does not flush what it wrote back
	trimByWritten         faultSwitch // rule 8: the checkpoint lets go of entries that are written back and not flushed
	reuseBeforeCheckpoint faultSwitch // rule 8: the ring is reused before the checkpoint lets go of it
	keepRun               faultSwitch // rule 5: a restart does not raise the run
	applyDropped          faultSwitch // rule 5: frames behind the journal's end are merged
	trustDamage           faultSwitch // rule 5: a damaged frame that was flushed condemns nobody
	applyOlderGen         faultSwitch // rule 9: entries of an older generation are merged
	skipGaps              faultSwitch // rule 9: entries are merged behind a gap
	forgetSpill           faultSwitch // rule 13: entries of a failed log are not put aside when the ring is trimmed
	claimFlushed          faultSwitch // rule 4: a frame calls others flushed that are only written
	checkpointAhead       faultSwitch // rule 9: the checkpoint records more than what is durable
	keepSideState         faultSwitch // rule 12: a truncation leaves the replica what it knew of batches that are gone
	moveUnflushed         faultSwitch // rule 17: a log changes its shard before all of it is flushed to its segments
	swapBeforeManifest    faultSwitch // rule 8: segments that compaction replaced are gone before the manifest has the new one
	swapUnflushed         faultSwitch // rule 6: the manifest names a compacted segment that is not flushed
	forgetProducers       faultSwitch // rule 12: compaction drops sequence numbers that a replay needs
	forgetSkipped         faultSwitch // rule 8: tombstones may go although a segment before them was left as it is
	ignoreStaged          faultSwitch // replay skips the staging files
	freeStagedEarly       faultSwitch // staged batches are overwritten before the device has them
	countStagedGap        faultSwitch // staged batches count although earlier ones are neither staged nor written
	durableCoversEarlier  faultSwitch // a durable write of a frame counts for earlier frames too
	acknowledgeOutOfOrder faultSwitch // a durable frame is acknowledged before its predecessors
}

// Breaking returns options under which an engine does not keep a rule. It is for Ringlog's own tests:
// without the build tag "planted", [New] and [NewStepper] reject these options.
func (o Options) Breaking(r rule.Rule) Options {
	o.faults.requested = true
	o.faults.enable(r)
	return o
}
