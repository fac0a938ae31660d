package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"ringlog/engine/compact"
	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/resync"
	"ringlog/engine/segment"
	"ringlog/record"
)

// Repair makes quarantined ranges readable again.
//
// Invariants:
//
//   - It changes only sealed segments.
//   - It counts a holdRewrite, so it never runs concurrently with compaction, and a truncation or a move waits for its end.
//   - A range that is overwritten in place is read back.

// Quarantined ranges are repaired in three steps, of which the engine does the first and the last:
//
//	Narrow: find the corrupt batches ─▶ the caller finds copies ─▶ Patch: write them in place, or rewrite the segment
//
// Both work on sealed segments only, so they share no file with appends or the journal. They exclude compaction, and
// give way to a truncation, a move or a shutdown.

// ErrRepairInterrupted is returned by Narrow and Patch if another operation on the log had priority.
var ErrRepairInterrupted = errors.New("engine: repair interrupted by another operation on the log")

// logRepair is the state of a log's repair.
type logRepair struct {
	lock jobLock
	// While stale is set, batches from staleFrom on are readable that the replica has not been shown. They may belong to
	// aborted transactions, so the last stable offset stays below them.
	stale     bool
	staleFrom int64
}

// repair is one call of Narrow or Patch. It uses the files, the pacing and the swap of a compaction pass.
type repair struct {
	cleanPass
	ctx context.Context // canceled when the repair must stop
}

// repairLog runs work as the only job that changes the log's sealed segments.
func repairLog[T any](ctx context.Context, e *Engine, id LogID, work func(*repair) (T, error)) (T, error) {
	return askLog(ctx, e, id, func(j *job, l *Log) (result T, err error) {
		s := j.shard
		if err := l.repair.lock.lock(j); err != nil {
			return result, err
		}
		defer l.repair.lock.unlock(s)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		context.AfterFunc(ctx, func() { s.inbox.send(message{}) })
		r := &repair{cleanPass{log: l, job: j, view: l.view()}, ctx}
		r.mayNotRepair = func() error {
			if ctx.Err() != nil || l.moving() || s.closing || l.usable() != nil || !s.owns(l) {
				return errCleanStopped
			}
			return nil
		}
		watching := true
		s.start("watch the repair of "+l.label, func(w *job) { // ends a Fetch that is under way
			_ = w.until(func() bool { return !watching || r.stopped() != nil })
			cancel()
		})
		if err = j.until(func() bool { return !l.held(holdRewrite) }); err == nil {
			err = r.stopped()
		}
		var fork *forkedReplay
		if err == nil {
			l.hold(holdRewrite) // a truncation waits for this
			result, err = work(r)
			fork = r.replayAhead()
			l.release(holdRewrite)
			if len(l.corruptRanges) == 0 {
				l.cleaning.retryAt = 0
			}
		}
		watching = false
		if isPreempted(err) {
			err = cmp.Or(l.usable(), fmt.Errorf("%w: %s", ErrRepairInterrupted, l.label))
		}
		err = cmp.Or(r.finishReplay(fork), err)
		l.publishState()
		return result, err
	})
}

// corruptRangesOf returns the quarantined ranges of f in ascending order.
func (l *Log) corruptRangesOf(f *segmentFile) []corruptRange {
	found := slices.DeleteFunc(slices.Clone(l.corruptRanges), func(d corruptRange) bool { return d.file != f })
	slices.SortFunc(found, func(a, b corruptRange) int { return cmp.Compare(a.from.offset, b.from.offset) })
	return found
}

// corruptSegments returns the segments that have quarantined ranges, in ascending order.
func (l *Log) corruptSegments() []*segmentFile {
	return slices.DeleteFunc(slices.Clone(l.segments), func(f *segmentFile) bool {
		return !slices.ContainsFunc(l.corruptRanges, func(d corruptRange) bool { return d.file == f })
	})
}

// seal rolls f if it is active, and waits until it is sealed and no frontier points into it.
func (r *repair) seal(f *segmentFile) error {
	l, j := r.log, r.job
	for {
		l.enterActive()
		if err := r.check(f); err != nil || f.Sealed && l.flushed.segment.BaseOffset > f.BaseOffset {
			return err
		}
		if f == l.active {
			if err := r.locked(func() error { return l.rollByTime(j) }); err != nil {
				return err
			}
		}
		if err := l.waitFlushed(j, l.next.offset); err != nil {
			return err
		}
		l.flushMoved()
		if err := j.until(func() bool {
			l.enterActive()
			return r.check(f) != nil || f == l.active || f.Sealed && (l.flushed.segment != f || l.flushed.offset < l.next.offset)
		}); err != nil {
			return err
		}
	}
}

// check says why the work on f must end, or returns nil. It is called between steps, and after waits outside of a view.
func (r *repair) check(f *segmentFile) error {
	if r.log.viewOf(f).overtaken() {
		return errOvertaken
	}
	return r.stopped()
}

// locked runs change under metaLock.
func (r *repair) locked(change func() error) error {
	if err := r.log.metaLock.lock(r.job); err != nil {
		return err
	}
	defer r.log.metaLock.unlock(r.job.shard)
	if err := r.stopped(); err != nil {
		return err
	}
	return change()
}

// saveManifest makes the log's state durable. A failure other than a shortage poisons the log.
func (r *repair) saveManifest() error {
	return r.locked(func() error {
		err := r.log.writeManifest(r.job)
		if err != nil && !isShortage(err) && !isClosed(err) {
			r.log.fail(err)
		}
		return err
	})
}

// ReplicaState is the side state of a log's replica, with the offsets that the log had at that moment.
type ReplicaState struct {
	OffsetRange
	Snapshot []byte
	// Complete says that the replica has seen every batch, even those that are quarantined now.
	Complete bool
	// Transactional is false if it has seen no transaction and has no batches from another cluster.
	Transactional bool
}

// ReplicaState is ReplicaSnapshot with what is needed to judge the snapshot.
func (e *Engine) ReplicaState(ctx context.Context, id LogID) (ReplicaState, error) {
	var captured capturedState
	state, err := askLog(ctx, e, id, func(j *job, l *Log) (ReplicaState, error) {
		err := l.awaitTruncation(j)
		mirrored := l.config.MirroredBelow > 0
		captured = l.captureState()
		return ReplicaState{OffsetRange{l.start, l.next.offset}, nil, !l.incomplete(),
			mirrored || l.published.transactions.Load() != nil}, err
	})
	if err == nil {
		state.Snapshot = captured.encode()
	}
	return state, err
}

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

// Only accept-gap writes a guess between two epochs, or replaces an epoch that the history skips at that place. The
// last batch of a segment is rewritten automatically only if its epoch is impossible there; accept-gap also rewrites it
// if isOwnBatch.
//
// If the partition has other replicas, only an impossible epoch is rewritten: one below the previous batch's or above
// the current one. Otherwise the header may be right, and the replicas may have different records there. A patch, a
// refill or a gap then replaces the batch, and sets it aside if the content differs.

// restoreEpochs rewrites the quarantined batches of f in which only the leader epoch is corrupt. Unless guess is set,
// it leaves those whose epoch is uncertain to a patch. REQUIRES: f is narrowed.
func (r *repair) restoreEpochs(f *segmentFile, guess bool) error {
	l := r.log
	for _, d := range l.corruptRangesOf(f) {
		epoch := l.epochAt(d.from.offset + 1)
		if d.header == nil || d.discarded || d.vanished || f.absent || epoch < 0 || d.header.LeaderEpoch() == epoch {
			continue
		}
		if l.mayBeDivergent(d) && (!guess || l.hasPeers() || !l.isOwnBatch(d)) {
			continue
		}
		if g := l.epochGuess(d); !guess && (g.Max > max(l.epochAt(d.from.offset), 0) || l.mayLackEpoch(d)) {
			continue
		}
		var intact record.Batch
		var w walker
		_, _, err := w.walk(r.job, f, d.from.position, d.to.position, func(batch record.Batch, _ int64) bool {
			if slices.Equal(batch[:record.HeaderBytes], d.header) {
				intact = slices.Clone(batch)
			}
			return false
		})
		if err != nil || intact == nil || r.check(f) != nil { // a patch can still replace what cannot be read
			continue
		}
		intact.SetLeaderEpoch(epoch)
		p := patcher{repair: r, segment: f, cleaned: math.MaxInt64}
		if err := cmp.Or(p.overwrite(d, intact), r.check(f)); err != nil {
			return err
		}
		if len(p.patched) > 0 {
			l.shard.logger.Warn("corrupt leader epoch of an intact batch rewritten", "log", l.label, "from", d.from.offset, "to", d.to.offset-1)
		}
	}
	return r.check(f)
}

// mayLackEpoch reports whether the header of d has an epoch that fits between the log's epochs of that batch and the next.
// The header may then be right, and the checkpoint or manifest restored from before that epoch.
func (l *Log) mayLackEpoch(d corruptRange) bool {
	epoch := d.header.LeaderEpoch()
	return l.epochAt(d.from.offset+1) < epoch && epoch < l.epochAt(d.to.offset+1)
}

// isOwnBatch reports whether the batch of d is the one that the log had there: the segment's summary has its timestamp
// or, if that is of another batch, no truncation can have replaced it.
func (l *Log) isOwnBatch(d corruptRange) bool {
	if d.file.MaxTimestampOffset == d.from.offset {
		return d.file.MaxTimestamp == d.header.MaxTimestamp()
	}
	return l.gen == 0
}

// mayBeDivergent reports whether the batch of d may really be of its header's epoch, as in a file that was restored from
// before a truncation. No batch of this log would follow it in that file. With peers, any batch may be: if the log's
// epochs are from a restored file, it has matched a leader that has other records there, and has copied what follows.
func (l *Log) mayBeDivergent(d corruptRange) bool {
	if !l.hasPeers() && d.to.position < d.file.Bytes && l.corruptRangeAt(d.to.offset) == nil {
		return false
	}
	lowest, epoch := int32(0), d.header.LeaderEpoch()
	if d.from.position > 0 && d.from.offset > l.start && l.corruptRangeAt(d.from.offset-1) == nil {
		lowest = l.epochAt(d.from.offset)
	}
	return epoch >= lowest && (l.epochLead < 0 || epoch <= max(l.epochLead, l.lastEpoch()))
}

func (l *Log) hasPeers() bool { return l.replication.role.Kind != RoleSole }

// errDiscarded is the reason for intact batches that Discard has quarantined.
var errDiscarded = errors.New("an operator has given these records up")

// Discard quarantines the batches that overlap offsets, although they are intact, so that Patch replaces them. Narrow
// leaves them quarantined, as a rule until the log is opened again.
func (e *Engine) Discard(ctx context.Context, id LogID, offsets OffsetRange) error {
	_, err := repairLog(ctx, e, id, func(r *repair) (none struct{}, _ error) {
		for _, f := range slices.Clone(r.log.segments) {
			if f.BaseOffset < min(offsets.To, r.log.next.offset) && (f == r.log.active || f.NextOffset > offsets.From) {
				if err := r.discardIn(f, offsets); err != nil {
					return none, err
				}
			}
		}
		return none, nil
	})
	return err
}

func (r *repair) discardIn(f *segmentFile, offsets OffsetRange) error {
	if err := r.seal(f); err != nil || f.NextOffset <= offsets.From {
		return err
	}
	return r.job.within(r.log.viewOf(f), func() error { return r.discardSealed(f, offsets) })
}

// discardSealed is discardIn within a view of f.
func (r *repair) discardSealed(f *segmentFile, offsets OffsetRange) error {
	l, j := r.log, r.job
	index, err := l.indexOf(j, f)
	if err != nil {
		return err
	}
	first, end := max(offsets.From, f.BaseOffset), min(offsets.To, f.NextOffset)
	position, _ := index.Find(first)
	for _, d := range l.corruptRangesOf(f) { // the walk cannot pass them
		if d.to.offset <= first {
			position = max(position, d.to.position)
		}
	}
	d := corruptRange{file: f, narrowed: true, discarded: true}
	var w walker
	_, _, err = w.walk(j, f, position, f.Bytes, func(batch record.Batch, at int64) bool {
		if batch.BaseOffset() <= first {
			d.from = mark{position: at, offset: batch.BaseOffset()}
		}
		d.to = mark{position: at + int64(len(batch)), offset: batch.LastOffset() + 1}
		return d.to.offset < end && r.stopped() == nil
	})
	if err := cmp.Or(r.stopped(), err); err != nil {
		return err
	}
	if d.to.offset > first {
		d.err = l.quarantineError(f, d.from, d.to, errDiscarded)
		l.corruptRanges = append(l.corruptRanges, d)
		l.noteCorruptRanges()
	}
	if d.to.offset < end {
		return cmp.Or(l.findCorruption(j, f, max(first, d.to.offset)), fmt.Errorf("%w: %s", ErrRepairInterrupted, l.label))
	}
	return nil
}

// Discarded returns the quarantined ranges that come from Discard, in no order. The caller must not modify them.
func (l *Log) Discarded() []OffsetRange {
	if ranges := l.published.discarded.Load(); ranges != nil {
		return *ranges
	}
	return nil
}

func (l *Log) publishDiscarded() {
	var ranges []OffsetRange
	for _, d := range l.corruptRanges {
		if d.discarded {
			ranges = append(ranges, OffsetRange{d.from.offset, d.to.offset})
		}
	}
	if !slices.Equal(ranges, l.Discarded()) {
		l.published.discarded.Store(new(ranges))
	}
}

func (p *patcher) keeps(d corruptRange) bool {
	return d.discarded && slices.ContainsFunc(p.Keep, func(r OffsetRange) bool { return r.From <= d.from.offset && d.to.offset <= r.To })
}

// Narrow and Patch exclude compaction, and give way to a truncation, a move or a shutdown. An overwritten range is read
// back. During a rewrite, an empty NAME.log.new tells recovery that an unlisted NAME.log has replaced nothing.
//
// In a compacted log, the cleaned offset falls to the source's, so that superseded records are removed again before
// their tombstones. If a patch brings back transactional batches that this log had compacted, later snapshots are
// deleted and the log is replayed, because they may not know that those were aborted.

// inPlaceBytesMax bounds a range that is overwritten in place, for which all of its batches must be in memory.
const inPlaceBytesMax = 16 << 20

// Patch says where the batches of quarantined ranges come from.
type Patch struct {
	// Available has the offsets that Fetch can supply, ascending and with adjacent ranges joined.
	Available []OffsetRange
	// Keep has discarded ranges that are not replaced, even if available. A rewrite of their segment copies their batches,
	// and ends their quarantine.
	Keep []OffsetRange
	// Fetch returns one or more batches that begin exactly at offset and end within the defect. It runs outside the shard.
	Fetch func(ctx context.Context, defect Defect, offset int64) (PatchBatches, error)
}

// PatchBatches is a result of Patch.Fetch.
type PatchBatches struct {
	Batches []byte
	// Cleaned is the offset below which their source is compacted.
	Cleaned int64
}

// Patch durably replaces the quarantined ranges that are available, and returns them even with an error. Batches of the
// same size as the range overwrite it. Otherwise the segment is rewritten, which needs all of its ranges to be available.
func (e *Engine) Patch(ctx context.Context, id LogID, patch Patch) ([]OffsetRange, error) {
	type outcome struct {
		patched []OffsetRange
		err     error
	}
	o, err := repairLog(ctx, e, id, func(r *repair) (o outcome, _ error) {
		for _, f := range r.log.corruptSegments() {
			p := &patcher{repair: r, Patch: patch, segment: f, cleaned: math.MaxInt64}
			err := p.run()
			if o.patched, o.err = append(o.patched, p.patched...), cmp.Or(o.err, err); isPreempted(err) || isClosed(err) {
				o.err = fmt.Errorf("%w: %s", ErrRepairInterrupted, r.log.label)
				break
			}
		}
		return o, nil
	})
	return o.patched, cmp.Or(err, o.err)
}

// patcher patches one segment.
type patcher struct {
	*repair
	Patch
	segment *segmentFile
	patched []OffsetRange

	// What the fetched batches mean for the log; see prepareLog.
	cleaned        int64 // the highest offset that Log.cleaning.cleaned may keep
	horizon        int64
	compactedBelow int64 // their source may have removed markers below this offset
	compacted      bool  // a source has begun to compact
	mayBeAborted   bool  // some are transactional, and their source has not compacted them
}

func (p *patcher) available(d corruptRange) bool {
	return slices.ContainsFunc(p.Available, func(r OffsetRange) bool { return r.From <= max(d.from.offset, p.log.start) && d.to.offset <= r.To })
}

func (p *patcher) run() error {
	l, f := p.log, p.segment
	if !slices.ContainsFunc(l.corruptRangesOf(f), p.available) {
		return nil
	}
	if err := p.seal(f); err != nil {
		return err
	}
	var misfit []byte // the beginning of the first range that needs a rewrite
	for _, d := range l.corruptRangesOf(f) {
		size := d.to.position - d.from.position
		if !p.available(d) || d.vanished || d.discarded || f.absent || size > inPlaceBytesMax {
			continue
		}
		var batches []byte
		next := d.from.offset
		for next < d.to.offset && int64(len(batches)) < size {
			more, err := p.fetch(d, next)
			if err != nil {
				return err
			}
			batches, next = append(batches, more...), lastOffset(more)+1
		}
		if next == d.to.offset && int64(len(batches)) == size {
			if err := p.overwrite(d, batches); err == nil {
				continue
			} else if !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		if misfit == nil {
			misfit = batches
		}
	}
	rest := slices.DeleteFunc(l.corruptRangesOf(f), p.keeps)
	if len(rest) == 0 || slices.ContainsFunc(rest, func(d corruptRange) bool { return !p.available(d) }) {
		return nil
	}
	return p.rewrite(rest, misfit)
}

// fetch returns verified batches of d from offset on.
func (p *patcher) fetch(d corruptRange, offset int64) ([]byte, error) {
	l, defect := p.log, p.log.defect(d)
	var got PatchBatches
	err := p.job.offload(func() (err error) {
		got, err = p.Fetch(p.ctx, defect, offset)
		return err
	})
	if err := cmp.Or(p.check(p.segment), err); err != nil {
		return nil, err
	}
	next := offset
	for rest := got.Batches; len(rest) > 0 || next == offset; {
		var batch record.Batch
		if batch, rest, err = record.Next(rest); err == nil {
			err = batch.Check()
		}
		if err == nil && (batch.BaseOffset() != next || batch.LastOffset() >= d.to.offset) {
			err = errMisplaced
		}
		if err == nil {
			l.correctEpochs(d, next, batch.LastOffset()+1, batch.LeaderEpoch())
			err = l.follows(batch, next)
		}
		if err != nil {
			return nil, fmt.Errorf("engine: the patch for offset %d of %s is invalid: %w", next, l.label, err)
		}
		if horizon, ok := batch.DeleteHorizon(); ok {
			p.horizon = earlierHorizon(p.horizon, horizon)
		}
		next = batch.LastOffset() + 1
		p.mayBeAborted = p.mayBeAborted || next > got.Cleaned && batch.Transactional() && !batch.Control()
	}
	p.cleaned = min(p.cleaned, max(got.Cleaned, offset))
	p.compacted = p.compacted || got.Cleaned > 0
	if got.Cleaned > offset {
		p.compactedBelow = max(p.compactedBelow, next)
	}
	p.job.shard.counters.patchFetched.Add(int64(len(got.Batches)))
	return got.Batches, nil
}

func earlierHorizon(a, b int64) int64 {
	if a == compact.NoHorizon || b != compact.NoHorizon && b < a {
		return b
	}
	return a
}

// prepareLog durably does what must precede the first use of the fetched batches.
//
// A source that has compacted less may bring superseded records back. They count as dirty, so the next pass removes them
// before it can remove their tombstones. A source that has compacted more may have removed a marker that a replay from an
// older snapshot would wait for, so such snapshots go.
func (p *patcher) prepareLog() error {
	l, j, f := p.log, p.job, p.segment
	err := p.locked(func() error {
		l.side.patches++
		if len(l.side.snapshots) == 0 || l.side.snapshots[0] >= p.compactedBelow {
			return nil
		}
		for len(l.side.snapshots) > 0 && l.side.snapshots[0] < p.compactedBelow {
			if err := l.removeSnapshot(j, l.side.snapshots[0]); err != nil {
				return err
			}
			l.side.snapshots = l.side.snapshots[1:]
		}
		if l.side.remembered < p.compactedBelow {
			l.side.remembered = 0
		}
		return l.syncDirectory(j)
	})
	cleaned := min(l.cleaning.cleaned, p.cleaned)
	if l.cleaning.cleaned > 0 || p.compacted {
		cleaned = max(cleaned, 1) // the log may have compacted batches; see cleanPass.swap
	}
	if horizon := earlierHorizon(f.HorizonMillis, p.horizon); err == nil && (cleaned > 0 || horizon != f.HorizonMillis || l.hasUnsavedEpochs()) {
		l.cleaning.cleaned, f.HorizonMillis = cleaned, horizon
		l.publishState()
		err = p.saveManifest()
	}
	return err
}

// doubtReplica has the log replayed from before the offsets [from, to), now and after a crash. The fetched batches may
// belong to aborted transactions that compaction had removed from this log before its replica saw it.
func (p *patcher) doubtReplica(from, to int64) error {
	l, j := p.log, p.job
	l.side.missedBelow = max(l.side.missedBelow, to)
	l.expose(from)
	if err := j.until(func() bool { return !l.side.saving && !l.side.sealing || p.stopped() != nil }); err != nil {
		return err
	}
	return p.locked(func() error {
		for n := len(l.side.snapshots) - 1; n >= 0 && l.side.snapshots[n] > from; n-- {
			if err := l.removeSnapshot(j, l.side.snapshots[n]); err != nil {
				return err
			}
			l.side.snapshots, l.side.saved, l.side.remembered = l.side.snapshots[:n], mark{}, 0
			l.side.patches++ // the replay may save another state under the same name
		}
		return l.syncDirectory(j)
	})
}

// overwrite writes batches over d, which has their size. Other bytes of the first and the last block are written as they
// are, so an interrupted write harms nothing outside of d.
func (p *patcher) overwrite(d corruptRange, batches []byte) error {
	l, j, f := p.log, p.job, p.segment
	if err := p.prepareLog(); err != nil {
		return err
	}
	f.pin()
	defer f.unpin()
	file, size, err := j.open(f.path(), 0) // the cached descriptor may be of a file that has lost its name
	if err != nil {
		return err
	}
	l.expose(d.from.offset)
	l.leaveBehind(l.segments[:l.segmentAt(f.BaseOffset)+1]) // memory may have the original of what a gap replaces
	f.revision++                                            // a move to another disk copies the file again
	err = p.writeBlocks(file, size, d.from.position, batches)
	f.revision++
	if err := cmp.Or(err, j.close(file)); err != nil {
		return fmt.Errorf("engine: patch %s: %w", f.path(), err)
	}
	f.prepared = max(f.prepared, plan.RoundUp(d.to.position))
	if err := p.survey(f, d.from, d.to); err != nil {
		return err
	}
	if slices.ContainsFunc(l.corruptRanges, func(x corruptRange) bool { return x.from.offset < d.to.offset && x.to.offset > d.from.offset }) {
		return nil // the disk does not return what was written, so the segment is rewritten elsewhere
	}
	p.done(d)
	return nil
}

func (p *patcher) writeBlocks(file disk.File, size, position int64, batches []byte) error {
	j, start := p.job, plan.RoundDown(position)
	data := disk.AlignedBytes(int(plan.RoundUp(position+int64(len(batches))) - start))
	for _, at := range []int{0, len(data) - plan.BlockBytes} {
		if _, err := j.readAll(file, data[at:at+plan.BlockBytes], start+int64(at)); err != nil {
			return err
		}
	}
	copy(data[position-start:], batches)
	if growth := start + int64(len(data)) - size; growth > 0 {
		if err := j.shard.space.borrow(j, growth); err != nil {
			return err
		}
		defer j.shard.space.give(growth)
	}
	if err := j.writePieces(file, data, start, &j.shard.counters.patchWritten); err != nil {
		return err
	}
	return j.flush(file)
}

func (p *patcher) done(d corruptRange) {
	p.log.dropGuesses()
	p.patched = append(p.patched, OffsetRange{d.from.offset, d.to.offset})
	p.job.shard.counters.patches.Add(1)
}

// rewrite replaces the segment by a new file with its intact batches and the fetched ones. fetched may have the first
// batches of one of the ranges.
func (p *patcher) rewrite(corruptRanges []corruptRange, fetched []byte) error {
	l, j, f, out := p.log, p.job, p.segment, &p.file
	marker := segment.PassName(f.BaseOffset, l.cleaning.pass+1, segment.LogSuffix) + segment.NewSuffix
	if err := p.createMarker(marker); err != nil {
		return err
	}
	keep, err := false, out.create(j, l, f.BaseOffset)
	if err == nil {
		err = cmp.Or(p.copyAll(corruptRanges, fetched), p.check(f))
	}
	if err == nil {
		err = out.finish(&p.cleanPass)
	}
	if err == nil {
		err = p.prepareLog()
	}
	discarded := slices.ContainsFunc(corruptRanges, func(d corruptRange) bool { return d.discarded })
	// A copy of the same size has the same batches. A smaller one has no others, unless a part of it is compacted further.
	if err == nil && (discarded || p.mayBeAborted && (out.index.Position > f.Bytes || out.index.Position < f.Bytes && p.compactedBelow > 0)) {
		err = p.doubtReplica(corruptRanges[0].from.offset, f.NextOffset)
	}
	if err == nil {
		l.expose(corruptRanges[0].from.offset)
		l.leaveBehind(l.segments[:l.segmentAt(f.BaseOffset)+1])
		keep, err = p.swap([]*segmentFile{f}, out.summary([]*segmentFile{f}, f.HorizonMillis), false)
	}
	if err == nil {
		f.named = false // its blocks may be bad, so it is not reused
		for _, d := range corruptRanges {
			p.done(d)
		}
	}
	return p.endRewrite(marker, keep, err)
}

// endRewrite removes the marker and, after a failure, the new file. keep and err are as from swap.
func (p *patcher) endRewrite(marker string, keep bool, err error) error {
	l, j := p.log, p.job
	switch {
	case err == nil:
	case keep: // the manifest may name either file
		return err
	default:
		if p.file.discard(j); l.syncDirectory(j) != nil {
			return err
		}
	}
	return cmp.Or(err, l.unlink(j, marker))
}

// createMarker durably creates the empty file that tells recovery that a segment file is the output of a patch.
func (p *patcher) createMarker(name string) error {
	l, j := p.log, p.job
	file, _, err := j.open(l.directory+"/"+name, disk.Create|disk.Truncate)
	if err != nil {
		return err
	}
	return cmp.Or(j.close(file), l.syncDirectory(j))
}

func (p *patcher) copyAll(corruptRanges []corruptRange, fetched []byte) error {
	defer p.job.releaseStep()
	at := p.segment.begin()
	for _, d := range corruptRanges {
		if err := p.copyIntact(at, d.from); err != nil {
			return err
		}
		for next := max(d.from.offset, p.file.index.NextOffset); next < d.to.offset; next = p.file.index.NextOffset {
			batches, err := fetched, error(nil)
			if len(fetched) == 0 || record.Batch(fetched).BaseOffset() != next {
				batches, err = p.fetch(d, next)
			}
			if err == nil {
				err = p.put(batches)
			}
			if err != nil {
				return err
			}
		}
		if d.to.offset > at.offset { // ranges may nest
			at = d.to
		}
	}
	return p.copyIntact(at, p.segment.end())
}

// copyIntact copies the batches between two places. Corruption that it finds is quarantined, for the next attempt.
func (p *patcher) copyIntact(from, to mark) error {
	l, f, next := p.log, p.segment, from.offset
	if from.offset >= to.offset {
		return nil
	}
	var failed error
	w := walker{full: to.position}
	end, _, err := w.walk(p.job, f, from.position, to.position, func(batch record.Batch, _ int64) bool {
		if l.follows(batch, next) != nil {
			return false
		}
		next, failed = batch.LastOffset()+1, p.put(batch)
		return failed == nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		return l.noteCorruptRange(f, mark{position: from.position, offset: from.offset}, to, errVanished)
	}
	if err = cmp.Or(failed, err); err != nil || next == to.offset {
		return err
	}
	if err := p.survey(f, from, to); err != nil {
		return err
	}
	if next < l.start && f.index != nil { // deleted records are not quarantined, and need no copy
		if position, offset, ok := f.index.Behind(end); ok && offset <= min(l.start, to.offset) {
			if err := p.putGap(next, offset); err != nil {
				return err
			}
			return p.copyIntact(mark{position: position, offset: offset}, to)
		}
	}
	return fmt.Errorf("%w: offset %d of %s", ErrCorrupt, next, l.label)
}

// putGap adds an empty batch for the offsets [from, to).
func (p *patcher) putGap(from, to int64) error {
	var b record.Builder
	b.Reset(record.BuilderOptions{BaseOffset: from, LeaderEpoch: max(p.log.epochAt(from+1), 0)})
	b.SetLastOffsetDelta(int32(to - 1 - from))
	empty, err := b.Build()
	return cmp.Or(err, p.put(empty))
}

// put adds whole batches to the new file.
func (p *patcher) put(batches []byte) error {
	if err := p.file.add(batches, int64(p.log.config.IndexIntervalBytes)); err != nil || int64(p.file.have) < max(p.job.claimStep(), plan.PieceBytes) {
		return err
	}
	err := p.file.write(&p.cleanPass, plan.PieceBytes)
	return cmp.Or(err, p.check(p.segment))
}

// A replica that was restored over a quarantined range lacks the producers and transactions in it. After a repair the log
// is replayed into a second replica while appends go on. They wait only for the last batches, and the replica then
// takes the second one's state.

const (
	// replayStepBytes is how much is replayed between two checks whether the repair must stop.
	replayStepBytes = 16 << 20
	// replayHeldBytes is how much may be left for the time when appends wait.
	replayHeldBytes = 1 << 20
	// replayRoundsMax bounds the attempts to get that close to the end of a busy log.
	replayRoundsMax = 16
)

// forkedReplay is a replay into a fork that has reached the offset next.
type forkedReplay struct {
	recovery
	replica           Replica
	next, missedBelow int64
}

// expose must be called before quarantined batches from offset on become readable.
func (l *Log) expose(offset int64) {
	if x := &l.repair; l.incomplete() && offset < l.side.missedBelow && (!x.stale || offset < x.staleFrom) {
		x.stale, x.staleFrom = true, offset
		l.publish()
	}
}

// replayAhead replays most of the log into a fork. It returns nil if that is not needed or was not possible.
func (r *repair) replayAhead() *forkedReplay {
	l, j := r.log, r.job
	if !l.repair.stale {
		return nil
	}
	x := &forkedReplay{recovery: recovery{log: l}, replica: l.replica.Fork(), next: -1}
	for _, offset := range slices.Backward(slices.Clone(l.side.snapshots)) {
		if !x.outdated(offset) && l.restoreTo(j, x.replica, offset) {
			x.next = offset
			break
		}
	}
	if x.next < 0 {
		if x.next = l.segments[0].BaseOffset; x.replica.Restore(nil) != nil {
			return nil
		}
	}
	for range replayRoundsMax {
		if r.stopped() != nil || l.waitFlushed(j, l.next.offset) != nil {
			return nil
		}
		var bytes int64
		for end := l.completed.offset; x.next < end; {
			n, err := x.step(j)
			if bytes += n; err != nil || r.stopped() != nil {
				return nil
			}
		}
		if bytes <= replayHeldBytes {
			break
		}
	}
	return x
}

// step replays a part of one segment, and returns about how many bytes that were. REQUIRES: next is below Log.completed.
func (x *forkedReplay) step(j *job) (bytes int64, err error) {
	l := x.log
	if x.outdated(x.next) {
		return 0, errCleanStopped // retention was quicker
	}
	f := l.segmentOf(x.next)
	err = j.within(l.viewOf(f), func() (err error) {
		bytes, err = x.stepIn(j, f)
		return err
	})
	return bytes, err
}

// stepIn is step within a view of f, the segment that holds next.
func (x *forkedReplay) stepIn(j *job, f *segmentFile) (bytes int64, err error) {
	l := x.log
	end := f.end()
	if f == l.completed.segment {
		end = l.completed
	}
	if !f.absent {
		index, err := l.indexOf(j, f)
		if err != nil {
			return 0, err
		}
		from, _ := index.Find(x.next)
		if position, offset, ok := index.Behind(from + replayStepBytes); ok && position < end.position {
			end = mark{position: position, offset: offset}
		}
		bytes = end.position - from
	}
	err = x.replaySegment(j, f, x.next, end.position, x.replica, func(to int64) {
		x.missedBelow = max(x.missedBelow, to)
		x.replica.Missed()
	})
	x.next = end.offset
	return bytes, err
}

// finishReplay gives the replica the state of the whole log, if it had missed batches that are readable now.
func (r *repair) finishReplay(x *forkedReplay) error {
	l, j := r.log, r.job
	if !l.repair.stale {
		return nil
	}
	if err := l.awaitTruncation(j); err != nil || l.usable() != nil || j.shard.closing {
		return cmp.Or(err, l.usable(), ErrClosed)
	}
	err := l.holdAppends(j, l.next.offset, func() error {
		return l.quiesced(j, func() error {
			if x == nil || r.view.changed() || x.outdated(x.next) {
				return (&recovery{log: l, snapshots: l.side.snapshots}).replay(j)
			}
			for x.next < l.next.offset {
				if _, err := x.step(j); err != nil {
					return err
				}
			}
			l.replica.Adopt(x.replica)
			l.side.missedBelow = x.missedBelow
			return nil
		})
	})
	if err != nil {
		return err
	}
	l.repair.stale = false
	l.publish()
	j.shard.reads.wake(l)
	if !l.side.saving {
		l.startSave()
	}
	return nil
}
