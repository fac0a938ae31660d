package engine

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/resync"
	"ringlog/engine/segment"
	"ringlog/record"
)

// Defect is a quarantined range within one segment. It may begin below the log's start offset.
type Defect struct {
	OffsetRange
	// Header is the stored header if the range is one batch whose length and offsets are intact, and otherwise nil.
	// No checksum vouches for it.
	Header record.Batch
	// Epochs are those of the log.
	Epochs Epochs
	// Guess says which other epochs a patch may have.
	Guess EpochGuess
	// File names the segment in the log's directory. The range should be at its bytes from Position to End.
	File          string
	Position, End int64
}

func (l *Log) defect(d corruptRange) Defect {
	return Defect{OffsetRange{d.from.offset, d.to.offset}, d.header, slices.Clone(l.epochs), l.epochGuess(d),
		d.file.Name(segment.LogSuffix), d.from.position, d.to.position}
}

// Narrow reads the quarantined ranges again, and releases the batches in them that are intact, including those of a
// file that was put back. Unless again is set it leaves out ranges that it has read before. It returns those that remain.
// It rewrites the leader epoch of a batch that has no other corruption; with again, even if the right one is a guess.
// If the partition has other replicas, it rewrites only an impossible epoch.
func (e *Engine) Narrow(ctx context.Context, id LogID, again bool) ([]Defect, error) {
	return repairLog(ctx, e, id, func(r *repair) (defects []Defect, err error) {
		l := r.log
		for _, f := range l.corruptSegments() {
			if err := r.narrowSegment(f, again); err != nil {
				return nil, err
			}
			if err := r.restoreEpochs(f, again); err != nil {
				return nil, err
			}
			for _, d := range l.corruptRangesOf(f) {
				defects = append(defects, l.defect(d))
			}
		}
		return defects, nil
	})
}

// Narrowed reports whether Narrow has read every quarantined range. It is safe for concurrent use.
func (l *Log) Narrowed() bool { return !l.published.coarse.Load() }

func (r *repair) narrowSegment(f *segmentFile, again bool) error {
	l := r.log
	if err := r.seal(f); err != nil {
		return err
	}
	size, err := r.sizeOf(f)
	if err != nil {
		return err
	}
	if size == 0 || f.sealedAbsent() {
		for i := range l.corruptRanges {
			l.corruptRanges[i].narrowed = l.corruptRanges[i].narrowed || l.corruptRanges[i].file == f
		}
		l.noteCorruptRanges()
		return nil
	}
	again = again || plan.RoundDown(size) != f.prepared
	due := slices.DeleteFunc(l.corruptRangesOf(f), func(d corruptRange) bool { return d.discarded || !again && d.narrowed && !d.vanished })
	if len(due) == 0 {
		return nil
	}
	// The cached descriptor may be of a file that has been replaced.
	if err := r.job.until(func() bool { return f.pins == 0 || r.check(f) != nil }); err != nil || r.check(f) != nil {
		return cmp.Or(err, errCleanStopped)
	}
	if f.absent {
		l.expose(f.BaseOffset)
	}
	f.absent, f.prepared = false, plan.RoundDown(size)
	if err := r.job.shard.files.close(r.job, f); err != nil {
		return err
	}
	for _, d := range due {
		if err := r.survey(f, d.from, d.to); err != nil {
			return err
		}
	}
	return nil
}

// sizeOf returns the size of the file that has the name of f now, or 0 if there is none.
func (r *repair) sizeOf(f *segmentFile) (int64, error) {
	file, size, err := r.job.open(f.path(), disk.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return size, r.job.close(file)
}

// survey reads f between two places, quarantines exactly the corrupt batches there, and brings the index up to date.
func (r *repair) survey(f *segmentFile, from, to mark) error {
	l, j := r.log, r.job
	if err := l.corruptionLock.lock(j); err != nil {
		return err
	}
	defer l.corruptionLock.unlock(j.shard)
	if err := j.within(l.viewOf(f), func() error { return r.surveyInView(f, from, to) }); err != nil {
		return err
	}
	l.storeIndex(j, f, f.index)
	f.revision++ // a move may have copied the old index, or a corrupt file that has been replaced since
	return r.saveManifest()
}

// surveyInView is the part of survey that reads f and changes what is in memory.
func (r *repair) surveyInView(f *segmentFile, from, to mark) error {
	l, j := r.log, r.job
	old, x, err := r.rewindIndex(f, from)
	if err != nil {
		return err
	}
	if old == nil {
		to = f.end()
	}
	begin, interval := x.NextOffset, int64(l.config.IndexIntervalBytes)
	var found []corruptRange
	var w walker
	for x.NextOffset < to.offset {
		_, reason, err := w.walk(j, f, x.Position, to.position, func(batch record.Batch, _ int64) bool {
			if l.follows(batch, x.NextOffset) != nil || batch.LastOffset() >= to.offset || r.stopped() != nil {
				return false
			}
			x.Add(batch.BaseOffset(), batch.LastOffset()+1, batch.MaxTimestamp(), len(batch), interval)
			return true
		})
		if err := cmp.Or(r.stopped(), err); err != nil {
			return err
		}
		if x.NextOffset >= to.offset {
			break
		}
		d := corruptRange{file: f, from: mark{position: x.Position, offset: x.NextOffset}, to: to, narrowed: true}
		if len(l.corruptRanges)+len(found) < narrowedMax {
			if err := r.measure(&d, old); err != nil {
				return err
			}
		}
		d.err = l.quarantineError(f, d.from, d.to, cmp.Or(reason, errMisplaced))
		found = append(found, d)
		x.Skip(d.to.position, d.to.offset)
	}
	if x.Position != to.position {
		return &segment.CorruptError{File: f.path(), Offset: x.Position, Reason: "the batches end before the position that log.meta or the index has for them"}
	}
	if old != nil {
		x.Splice(old)
	}
	r.replaceCorruptRanges(f, OffsetRange{begin, to.offset}, found)
	l.invalidateCold()
	j.shard.indexes.forget(f)
	f.index, f.MaxTimestamp, f.MaxTimestampOffset = x, x.MaxTimestamp, x.MaxTimestampOffset
	j.shard.indexes.add(f)
	return nil
}

// narrowedMax bounds the ranges of a log that Narrow tells apart.
const narrowedMax = 16 * corruptRangesMax

// rewindIndex returns the index of f and a copy that ends at an intact place at or before from. If there is no index
// to believe, old is nil and the copy is empty.
func (r *repair) rewindIndex(f *segmentFile, from mark) (old, part *segment.Index, err error) {
	l := r.log
	if old = f.index; old == nil {
		old = l.loadIndex(r.job, f)
	}
	if old != nil && old.Position == f.Bytes && old.NextOffset == f.NextOffset {
		part = old.Rewind(from.position)
		at := mark{position: part.Position, offset: part.NextOffset}
		sound := at.position == 0 || at.position == from.position && at.offset == from.offset
		if !sound {
			sound, err = l.beginsAt(r.job, f, at, f.Bytes)
		}
		if sound || err != nil {
			return old, part, err
		}
	}
	return nil, newIndex(f.BaseOffset), nil
}

// measure lowers d.to to the first place after d.from where the segment provably goes on.
func (r *repair) measure(d *corruptRange, index *segment.Index) error {
	l, j, f := r.log, r.job, d.file
	if index != nil {
		at, err := l.resume(j, f, &chain{index: &segment.Index{Position: d.from.position}, known: index, agrees: true}, d.to.position)
		if err != nil {
			return err
		}
		if at.position < d.to.position && at.offset > d.from.offset {
			d.to = at
		}
	}
	open := func() resync.Reader { return &segmentReader{job: j, file: f, walker: walker{next: walkBytesFirst}} }
	search := resync.Search{
		Manifest: new(segment.Manifest), Segment: f.BaseOffset, Bytes: d.to.position, Open: open,
		From:       resync.Place{Position: d.from.position, Offset: d.from.offset},
		Checkpoint: &segment.CheckpointLog{Segment: f.BaseOffset, Position: d.to.position, Offset: d.to.offset},
		RightEpoch: func(batch record.Batch) bool { return l.follows(batch, batch.BaseOffset()) == nil },
	}
	if d.from.position >= min(d.to.position, f.prepared) {
		return nil
	}
	place, ok, err := search.Find(nil)
	if err != nil {
		return err
	}
	if ok && place.Position > d.from.position && place.Position < d.to.position && place.Offset > d.from.offset && place.Offset < d.to.offset {
		d.to = mark{position: place.Position, offset: place.Offset}
	}
	view, err := open().View(d.from.position, record.HeaderBytes, d.to.position)
	if header := record.Batch(view); err == nil && len(view) >= record.HeaderBytes && header.Magic() == record.Magic &&
		int64(header.SizeBytes()) == d.to.position-d.from.position && header.BaseOffset() == d.from.offset && header.LastOffset()+1 == d.to.offset {
		d.header = slices.Clone(header[:record.HeaderBytes])
	}
	return err
}

// replaceCorruptRanges puts found in the place of the quarantined ranges of f that lie within surveyed.
func (r *repair) replaceCorruptRanges(f *segmentFile, surveyed OffsetRange, found []corruptRange) {
	l := r.log
	l.corruptRanges = slices.DeleteFunc(l.corruptRanges, func(d corruptRange) bool {
		within := d.file == f && d.from.offset >= surveyed.From && d.to.offset <= surveyed.To
		if within && !slices.ContainsFunc(found, func(x corruptRange) bool { return x.from.offset <= d.from.offset && x.to.offset >= d.to.offset }) {
			l.expose(d.from.offset)
		}
		return within
	})
	l.corruptRanges = append(l.corruptRanges, found...)
	l.keepCorruptRanges()
}
