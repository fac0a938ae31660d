package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"

	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
	"ringlog/record"
)

// errMisplaced is the reason for batches that are whole and not at the offset
// where the one before ends. The base offset lies outside of the checksum, so
// that leaders can set it: only its neighbours vouch for it, in a compacted log too
// (package compact leaves no gaps).
var errMisplaced = errors.New("batch offset does not follow the previous batch")

// errOtherEpoch is the reason for batches whose leader epoch, which lies outside
// of the checksum as well, is not the one that the manifest knows.
var errOtherEpoch = errors.New("batch leader epoch is inconsistent with adjacent batches")

// errVanished is the reason for a segment whose file has lost its name.
var errVanished = errors.New("the file is missing from its directory")

// errRemembered is the reason for what was found before a restart, and is no other since.
var errRemembered = errors.New("the stored batch is corrupt")

const (
	// corruptRangesMax is how many ranges of a log are told apart. Of one that is rotten through and
	// through the rest of the segment is fenced each time.
	corruptRangesMax = 256
	// resumesMax is how many entries of an index are tried behind a damaged batch.
	resumesMax = 256
)

// corruptRange is a range of a segment that is not what was written. It is never served;
// what lies before and behind it is.
type corruptRange struct {
	file     *segmentFile
	from, to mark // to is the segment's end when nothing behind the damage can be trusted
	err      error
	vanished bool         // the file has lost its name
	narrowed bool         // see Engine.Narrow
	header   record.Batch // see Defect
	// discarded says that the batches are intact; see Engine.Discard.
	discarded bool
}

func (f *segmentFile) begin() mark { return mark{segment: f, offset: f.BaseOffset} }
func (f *segmentFile) end() mark   { return mark{segment: f, position: f.Bytes, offset: f.NextOffset} }

// noteCorruptRange fences what lies in f between two places.
func (l *Log) noteCorruptRange(f *segmentFile, from, to mark, reason error) error {
	if err := l.corruptionAt(from.offset); err != nil {
		return err
	}
	if len(l.corruptRanges) >= corruptRangesMax {
		to = f.end()
	}
	err := l.quarantineError(f, from, to, reason)
	l.corruptRanges = append(l.corruptRanges, corruptRange{file: f, from: from, to: to, err: err, vanished: reason == errVanished})
	l.shard.counters.corruptions.Add(1)
	l.noteCorruptRanges()
	l.shard.logger.Error("stored batches are damaged and quarantined; other offsets are still served",
		"log", l.label, "from", from.offset, "to", to.offset-1, "error", err)
	l.remember()
	return err
}

func (l *Log) quarantineError(f *segmentFile, from, to mark, reason error) error {
	return &segment.CorruptError{
		File: f.path(), Offset: from.position,
		Reason: fmt.Sprintf("offsets [%d, %d) of %s are quarantined: %v", from.offset, to.offset, l.label, reason),
	}
}

// noteCorruptRanges counts the ranges that are fenced now.
func (l *Log) noteCorruptRanges() {
	n := int64(len(l.corruptRanges))
	if l.closed() {
		n = 0
	}
	if n > 0 || l.corruptRangesCounted > 0 {
		l.invalidateCold()
	}
	l.shard.counters.corruptRanges.Add(n - l.corruptRangesCounted)
	l.corruptRangesCounted = n
	l.publishDiscarded() // first, so that no reader takes them for corrupt
	l.publishQuarantined()
	l.restate()
}

// keepCorruptRanges forgets the ranges of offsets that the log does not have any more.
func (l *Log) keepCorruptRanges() {
	kept := l.corruptRanges[:0]
	for _, d := range l.corruptRanges {
		if d.to.offset = min(d.to.offset, l.next.offset); d.to.offset > l.start && d.from.offset < d.to.offset {
			kept = append(kept, d)
		}
	}
	clear(l.corruptRanges[len(kept):])
	l.corruptRanges = kept
	l.dropGuesses()
	l.noteCorruptRanges()
}

// corruptionAt returns the error of the fenced range that holds offset, or nil.
func (l *Log) corruptionAt(offset int64) error {
	if d := l.corruptRangeAt(offset); d != nil {
		return d.err
	}
	return nil
}

// corruptRangeAt returns the fenced range that holds offset, or nil.
func (l *Log) corruptRangeAt(offset int64) *corruptRange {
	for i := range l.corruptRanges {
		if d := &l.corruptRanges[i]; offset >= d.from.offset && offset < d.to.offset {
			return d
		}
	}
	return nil
}

// openToRead opens the file of a segment that the log has. One that is not there is damage: all of it,
// unless an interrupted move may have renamed the directory.
func (l *Log) openToRead(j *job, f *segmentFile) error {
	err := fs.ErrNotExist
	if !f.absent {
		err = j.shard.files.openReadable(j, f)
	}
	if errors.Is(err, fs.ErrNotExist) && !l.viewOf(f).overtaken() && f.named && len(j.shard.engine.mover.undecided(l.id)) == 0 {
		return l.noteCorruptRange(f, f.begin(), f.end(), errVanished)
	}
	switch {
	case err == nil:
		return nil
	case l.closed():
		return l.closeCause
	}
	return unreadable(f, 0, err) // for want of a descriptor, say: who reads may try again
}

// follows returns why a stored batch cannot be the one at offset next, or nil.
func (l *Log) follows(batch record.Batch, next int64) error {
	if batch.BaseOffset() != next {
		return errMisplaced
	}
	// Epochs that ended below the start offset are forgotten.
	if known := l.epochAt(next + 1); known >= 0 && known != batch.LeaderEpoch() {
		return errOtherEpoch
	}
	return nil
}

// chain is what the batches of a segment say themselves, each where the one before ends.
type chain struct {
	index  *segment.Index // of what follows
	reason error          // why it ended before its limit, or nil
	known  *segment.Index // that the segment had until now, or nil
	agrees bool           // the entries of known, as far as the chain goes, are true
}

// followChain reads f from its begin up to position limit. REQUIRES: the job is within a view of f.
func (l *Log) followChain(j *job, f *segmentFile, known *segment.Index, limit int64) (c chain, err error) {
	c = chain{index: newIndex(f.BaseOffset), known: known, agrees: known != nil}
	interval := int64(l.config.IndexIntervalBytes)
	entry := 0
	var w walker
	var broken error
	_, c.reason, err = w.walk(j, f, 0, limit, func(batch record.Batch, position int64) bool {
		if broken = l.follows(batch, c.index.NextOffset); broken != nil {
			return false
		}
		for c.agrees && entry < known.Entries() {
			at, offset, _ := known.Entry(entry)
			if at > position {
				break
			}
			c.agrees = at == position && offset == batch.BaseOffset()
			entry++
		}
		c.index.Add(batch.BaseOffset(), batch.LastOffset()+1, batch.MaxTimestamp(), len(batch), interval)
		return true
	})
	if c.index.Position < limit && c.reason == nil {
		c.reason = broken
	}
	return c, err
}

// findCorruption is called when what a read for offset found in f is not what should be there.
// It may not be the log's fault: an index that lies leads into the middle of a batch, and a bit
// may have flipped on the way. So the segment is read from its begin, and
// what its own chain of batches cannot confirm is fenced: up to the next mark that the index knows and
// that holds what it should. nil: everything is as it should be now, and may be read again.
func (l *Log) findCorruption(j *job, f *segmentFile, offset int64) error {
	defer func(class scheduler.Class) { j.class = class }(j.class)
	j.class = scheduler.Foreground // consumers and repairs may wait for the lock
	v := l.viewOf(f)
	l.hold(holdJob) // no move while it waits for the lock
	defer l.release(holdJob)
	if err := l.corruptionLock.lock(j); err != nil {
		return unlessOvertaken(err)
	}
	defer l.corruptionLock.unlock(j.shard)
	if err := l.corruptionAt(offset); err != nil {
		return err
	}
	if !j.shard.owns(l) || v.overtaken() { // a truncation's own replay quarantines nothing either
		return nil
	}
	return unlessOvertaken(j.within(v, func() error { return l.quarantineFrom(j, f, offset) }))
}

// quarantineFrom is findCorruption under its lock and view.
func (l *Log) quarantineFrom(j *job, f *segmentFile, offset int64) error {
	limit, known := l.storedEnd(f), f.index
	if known == nil {
		known = l.loadIndex(j, f)
	}
	c, err := l.followChain(j, f, known, limit)
	from := mark{position: c.index.Position, offset: c.index.NextOffset}
	switch {
	case err != nil:
		return unreadable(f, from.position, err)
	case from.position >= limit:
		l.confirmed(j, f, &c)
		return nil
	}
	to, err := l.resume(j, f, &c, limit)
	if err != nil {
		return err
	}
	_ = l.noteCorruptRange(f, from, to, c.reason)
	l.findFurtherCorruption(j, f, from.offset, offset)
	return l.corruptionAt(offset)
}

// findFurtherCorruption follows the batches of f from the end of the quarantined range at offset, and quarantines each further
// corrupt one up to the offset last. REQUIRES: the job is within a view of f.
func (l *Log) findFurtherCorruption(j *job, f *segmentFile, offset, last int64) {
	limit, index := l.storedEnd(f), f.index
	if index == nil {
		index = l.loadIndex(j, f)
	}
	for d := l.corruptRangeAt(offset); d != nil && d.file == f && d.to.position < limit && d.to.offset <= last; d = l.corruptRangeAt(offset) {
		var w walker
		offset = d.to.offset
		end, reason, err := w.walk(j, f, d.to.position, limit, func(batch record.Batch, _ int64) bool {
			follows := l.follows(batch, offset) == nil
			if follows {
				offset = batch.LastOffset() + 1
			}
			return follows && offset <= last
		})
		if err != nil || end >= limit || offset > last {
			return
		}
		to, err := l.resume(j, f, &chain{index: &segment.Index{Position: end}, known: index, agrees: index != nil}, limit)
		if err != nil {
			return
		}
		_ = l.noteCorruptRange(f, mark{position: end, offset: offset}, to, cmp.Or(reason, errMisplaced))
	}
}

// storedEnd is the position up to which f holds what was written.
func (l *Log) storedEnd(f *segmentFile) int64 {
	switch at := l.completed; {
	case f.BaseOffset < at.segment.BaseOffset:
		return f.Bytes
	case f == at.segment:
		return at.position
	}
	return 0
}

// confirmed takes the chain of a segment in which nothing is wrong. An index that says something else
// is replaced.
func (l *Log) confirmed(j *job, f *segmentFile, c *chain) {
	if c.agrees || !f.Sealed {
		l.shard.counters.rereads.Add(1)
		l.shard.logger.Warn("two reads of the same position differed; retrying", "log", l.label, "segment", f.BaseOffset)
		return
	}
	l.shard.counters.indexesRebuilt.Add(1)
	l.shard.logger.Warn("an index has wrong positions and is rebuilt", "log", l.label, "segment", f.BaseOffset)
	l.shard.indexes.forget(f)
	f.index = c.index
	l.shard.indexes.add(f)
	l.storeIndex(j, f, c.index)
}

// storeIndex writes a rebuilt index. When that fails, only the next reader's time is lost.
func (l *Log) storeIndex(j *job, f *segmentFile, x *segment.Index) {
	index, timeIndex := x.Encode()
	err := j.within(l.viewOf(f), func() error { return l.writeIndex(j, f, index, timeIndex) })
	if unlessOvertaken(err) != nil && !isClosed(err) {
		l.shard.logger.Warn("a rebuilt index cannot be stored", "log", l.label, "segment", f.BaseOffset, "error", err)
	}
}

// resume returns the first place behind a chain from which f is whole again: where its index
// says that a batch begins, and one does. It is the end of the segment when there is none, or the
// index is none to believe.
func (l *Log) resume(j *job, f *segmentFile, c *chain, limit int64) (mark, error) {
	if !c.agrees {
		return f.end(), nil
	}
	at := mark{position: c.index.Position}
	for range resumesMax {
		var ok bool
		if at.position, at.offset, ok = c.known.Behind(at.position); !ok || at.position >= limit {
			break
		}
		if whole, err := l.beginsAt(j, f, at, limit); err != nil {
			return mark{}, err
		} else if whole {
			return at, nil
		}
	}
	return f.end(), nil
}

// beginsAt says whether a batch that is as it was written begins at a place.
func (l *Log) beginsAt(j *job, f *segmentFile, at mark, limit int64) (whole bool, err error) {
	var w walker
	_, _, err = w.walk(j, f, at.position, limit, func(batch record.Batch, _ int64) bool {
		whole = l.follows(batch, at.offset) == nil
		return false
	})
	if err != nil {
		return false, unreadable(f, at.position, err)
	}
	return whole, nil
}

// unreadable says that the disk did not give what it has.
func unreadable(f *segmentFile, position int64, err error) error {
	if isClosed(err) || errors.Is(err, errOvertaken) {
		return err
	}
	f.log.shard.counters.readErrors.Add(1)
	return fmt.Errorf("%w: %s at %d: %w", ErrUnreadable, f.path(), position, err)
}
