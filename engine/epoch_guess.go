package engine

import (
	"errors"
	"slices"

	"ringlog/engine/segment"
)

// A range that recovery finds corrupt above the checkpoint's EpochsBelow has only guessed leader epochs, and a patch
// replaces them by those of its batches. Until then EpochsBelow stays at that range, so a restart does not confirm the guess.
//
// Recovery has no epoch history below level 3, after the loss of a checkpoint or manifest, at a startup that adds
// shards, after a crash during a move or reset, or while an earlier guess is unresolved. Below EpochsBelow the manifest
// has all epochs, and a batch with another one is corrupt. Above it, recovery restores such a batch from the journal if
// that has it, and otherwise has only the batch headers:
//
//   - An intact batch that raises the epoch above that of the next intact batch is quarantined.
//   - On a standalone broker, so is a last batch whose epoch is above the partition's.
//   - The epochs of a corrupt range are guessed from what is left of its headers: at most the next batch's or, at the
//     end of the log, 16 above the previous one. Offsets without a usable header get the next batch's epoch, so that a
//     previous leader's divergent records do not match.
//   - If no second batch confirms the last epoch of a replica that is not eligible, that epoch does not win against two
//     replicas that agree. A single one that loses to it sets its records aside (level 3).
//
// A patch takes the epochs of its source if they lie between the epochs before and after the range. Otherwise the log
// keeps its own, and takes a batch with another epoch only from a replica that matches the leader, or if the corrupt
// header has that batch's checksum, because tiered storage can hold another history. A follower that must truncate
// offsets which its leader has quarantined sets them aside (level 3).

// EpochGuess says which leader epochs a quarantined range may have. The zero value allows only those of the log.
type EpochGuess struct {
	OffsetRange
	// Max is the epoch of the batches after the range, or the highest possible one at the end of the log.
	Max int32
}

// Correct returns epochs in which the offsets [from, to) have epoch, if the guess allows that. It does not modify its argument.
func (g EpochGuess) Correct(epochs Epochs, from, to int64, epoch int32) Epochs {
	if from < g.From || to > g.To || from >= to || epoch > g.Max || epoch < max(epochAt(epochs, from), 0) {
		return epochs
	}
	corrected := slices.DeleteFunc(slices.Clone(epochs), func(e segment.Epoch) bool { return e.Start >= from })
	later := slices.DeleteFunc(slices.Clone(epochs), func(e segment.Epoch) bool { return e.Start <= to })
	for _, e := range append(Epochs{{Epoch: epoch, Start: from}, {Epoch: epochAt(epochs, to+1), Start: to}}, later...) {
		if e.Epoch > corrected.Last() {
			corrected = append(corrected, e)
		}
	}
	return corrected
}

// noteGuess marks the epochs of the corrupt offsets [from, to) as guessed, as far as the checkpoint does not confirm them.
func (r *recovery) noteGuess(from, to int64) {
	if from = max(from, r.epochsKnownBelow()); from < to {
		r.log.side.epochsGuessed = append(r.log.side.epochsGuessed, OffsetRange{from, to})
	}
}

func (d corruptRange) overlaps(r OffsetRange) bool {
	return d.from.offset < r.To && r.From < d.to.offset
}

// dropGuesses forgets the guessed ranges that are no longer quarantined.
func (l *Log) dropGuesses() {
	if len(l.memory.corruptRanges) > 0 { // they are not quarantined again yet
		return
	}
	l.side.epochsGuessed = slices.DeleteFunc(l.side.epochsGuessed, func(r OffsetRange) bool {
		return !slices.ContainsFunc(l.corruptRanges, func(d corruptRange) bool { return d.overlaps(r) })
	})
}

func (l *Log) epochGuess(d corruptRange) EpochGuess {
	to := d.from.offset
	for next := &d; next != nil && slices.ContainsFunc(l.side.epochsGuessed, next.overlaps); next = l.corruptRangeAt(to) {
		to = next.to.offset
	}
	switch r := (OffsetRange{d.from.offset, to}); to {
	case r.From:
		return EpochGuess{}
	case l.next.offset:
		return EpochGuess{r, max(l.lastEpoch(), l.epochLead)}
	default:
		return EpochGuess{r, l.epochAt(to + 1)}
	}
}

// correctEpochs gives the offsets [from, to) of d the epoch that a copy has for them, if theirs is a guess.
func (l *Log) correctEpochs(d corruptRange, from, to int64, epoch int32) {
	if len(l.side.epochsGuessed) > 0 && to > l.start {
		l.epochs = l.epochGuess(d).Correct(l.epochs, from, to, epoch)
		l.truncateEpochs(l.next.offset)
	}
}

// lastEpochUnconfirmed reports whether neither the checkpoint nor a second intact batch confirms the last leader epoch.
func (r *recovery) lastEpochUnconfirmed() bool {
	epochs := r.log.epochs
	return len(epochs) > 0 && epochs[len(epochs)-1].Start >= max(r.epochsKnownBelow(), r.lastBase)
}

// dropUnissuedEpoch lets a log without replicas be led under epoch although corruption has raised that of its last batch
// above it. The batch is quarantined until Narrow rewrites it.
func (l *Log) dropUnissuedEpoch(j *job, epoch int32) error {
	r := &l.replication
	unissued := func() bool {
		return r.epochUnconfirmed && !r.enabled && l.epochLead < 0 && l.usable() == nil && l.lastEpoch() > max(epoch, Epochs(l.side.epochsSaved).Last()) &&
			epoch >= max(Epochs(l.epochs[:len(l.epochs)-1]).Last(), 0)
	}
	if !unissued() {
		return nil
	}
	if err := l.metaLock.lock(j); err != nil { // a manifest write in flight may save it
		return err
	}
	l.metaLock.unlock(l.shard)
	if !unissued() {
		return nil
	}
	start := l.epochs[len(l.epochs)-1].Start
	l.truncateEpochs(start)
	l.noteEpoch(epoch, start)
	if err := l.findCorruption(j, l.segments[l.segmentAt(start)], start); !errors.Is(err, ErrCorrupt) {
		return err
	}
	return nil
}
