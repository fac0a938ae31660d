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
	"ringlog/engine/segment"
	"ringlog/record"
)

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
