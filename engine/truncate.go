package engine

import (
	"fmt"

	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

// truncation is a truncation under way.
type truncation struct {
	recorded bool // manifests say so: everything up to the end was durable when the first did
	offset   int64
	job      *job // that truncates; nil in recovery, when no other job can reach the log
}

// truncatedBy reports whether j is carrying out a truncation of the log.
func (l *Log) truncatedBy(j *job) bool {
	return l.truncating() && (l.truncation.job == j || l.truncation.job == nil)
}

// truncate removes everything at and above offset (rule 7):
//
//	hold appends ─▶ write and flush all ─▶ manifest: cutting ─▶ destroy ─▶ flush ─▶ manifest: gen+1 ─▶ go on
//
// A restart in between finds "cutting" and goes on from there. A batch that
// holds offset goes as a whole. It waits for an earlier truncation, reset or replay after a repair.
func (l *Log) truncate(j *job, offset int64) error {
	if err := l.retry(j, func() error { return l.quarantineBelow(j, offset) }); err != nil {
		return err
	}
	if offset < l.start || offset < l.segments[0].BaseOffset {
		return fmt.Errorf("%w: truncation of %s at %d, which starts at %d", ErrOffsetOutOfRange, l.label, offset, l.start)
	}
	if offset >= l.next.offset {
		return nil
	}
	return l.holdAppends(j, offset, func() error { return l.runTruncate(j) })
}

// holdAppends makes appends wait while change moves the log's end to offset. A failure poisons the log.
// REQUIRES: no other job holds them.
func (l *Log) holdAppends(j *job, offset int64, change func() error) error {
	l.startTruncation(truncation{offset: offset, job: j})
	err := change()
	l.stopTruncation()
	if err != nil {
		if !isClosed(err) {
			l.highWatermark = min(l.highWatermark, l.next.offset)
			l.fail(err) // "cutting" may be recorded: the restart finishes it
		}
		return err
	}
	l.retryWaiting()
	if l.space.full != nil {
		l.prepare() // its timer may have fired meanwhile
	}
	return nil
}

// quarantineBelow looks for damage in the segment of a cut, below it, while the log goes on. The cut is where an unbroken run of batches ends, so what
// is not known to be damaged would take all behind it along.
func (l *Log) quarantineBelow(j *job, offset int64) error {
	if offset < l.start || offset >= l.next.offset {
		return nil
	}
	if err := l.waitFlushed(j, offset); err != nil {
		return err
	}
	f := l.segments[l.segmentAt(offset)]
	return j.within(l.viewOf(f), func() error {
		for l.usable() == nil {
			x, reason, err := l.runBelow(j, f, offset)
			if err != nil || reason == nil {
				return err
			}
			if err := l.findCorruption(j, f, x.NextOffset); err == nil || isClosed(err) || l.corruptRangeAt(x.NextOffset) == nil {
				return err // it reads well now
			}
			if l.corruptRangeAt(x.NextOffset).to.offset > offset {
				break
			}
		}
		return nil
	})
}

func (l *Log) runTruncate(j *job) error {
	return l.quiesced(j, func() error {
		l.truncation.recorded = true
		if err := l.writeManifest(j); err != nil {
			return err
		}
		if err := l.truncateFiles(j); err != nil {
			return err
		}
		if l.plain {
			r := recovery{log: l, snapshots: l.side.snapshots}
			r.noteSide(0, false)
			return nil
		}
		// What the replica knows of producers is of batches that are gone: it starts
		// over from a snapshot below the cut, as a recovery does.
		if !l.shard.faults.keepSideState.on() {
			r := recovery{log: l, snapshots: l.side.snapshots}
			if err := r.replay(j); err != nil {
				return err
			}
		}
		return nil
	})
}

// quiesced calls change under metaLock, with everything durable and nothing in flight, and then announces the new end.
func (l *Log) quiesced(j *job, change func() error) error {
	if err := l.waitFlushed(j, l.next.offset); err != nil {
		return err
	}
	if err := j.until(func() bool {
		l.shard.journal.flushNow()                            // a relaxed log's entry would wait for the clock
		return l.usable() != nil || !l.busy(forTruncation, 0) // a journal that has failed finishes nothing
	}); err != nil {
		return err
	}
	if err := l.metaLock.lock(j); err != nil {
		return err
	}
	defer l.metaLock.unlock(l.shard)
	if err := l.usable(); err != nil {
		return err
	}
	if err := l.forgetFreed(j); err != nil {
		return err
	}
	l.releaseStored(l.next.offset)
	l.beforeTruncation = &durableEnd{l.label, l.gen, l.durable}
	if err := change(); err != nil {
		return err
	}
	l.beforeTruncation = nil
	l.highWatermark = min(l.highWatermark, l.next.offset)
	l.step(Event{Kind: EventTruncated})
	l.publish()
	l.shard.reads.wake(l)
	return nil
}

// forgetFreed removes the files that were segments and are to be written over. What compaction replaced may lie above the cut: those
// offsets come again, and a scan would take the older batches for what was appended. So do the names of segments: files
// that still have theirs lose them first. REQUIRES: metaLock; nothing is being prepared.
func (l *Log) forgetFreed(j *job) error {
	if err := j.until(func() bool { return !l.held(holdRecycle) || l.usable() != nil }); err != nil {
		return err
	}
	if err := l.usable(); err != nil {
		return err
	}
	files := l.spares
	if l.coming != nil && l.coming.recycled {
		files = append(files, l.coming)
		l.coming, l.space.lookAt = nil, 0
	}
	l.spares = nil
	for _, f := range files {
		if err := l.shard.files.close(j, f); err != nil {
			return err
		}
		if err := l.unlink(j, f.name); err != nil {
			return err
		}
	}
	return nil
}

// setAside begins to finish a cut that was under way, if one was, and takes the
// segments above it out of sight.
func (r *recovery) setAside() []*segmentFile {
	l := r.log
	if r.manifest.State != segment.Cutting {
		return nil
	}
	l.startTruncation(truncation{recorded: true, offset: r.manifest.Cut})
	kept := l.segmentAt(l.truncation.offset) + 1
	later := append([]*segmentFile(nil), l.segments[kept:]...)
	l.segments = l.segments[:kept:kept]
	l.active = l.segments[kept-1]
	return later
}

// resumeTruncation finishes the truncation in Log.truncation.
func (r *recovery) resumeTruncation(j *job) error {
	if err := r.clearUnproven(j); err != nil {
		return err
	}
	r.hasCheckpoint = false // of an older generation from now on
	return r.log.finishTruncation(j)
}

// finishTruncation does what a cut that a crash interrupted has left to do.
func (l *Log) finishTruncation(j *job) error {
	if err := l.metaLock.lock(j); err != nil {
		return err
	}
	defer l.metaLock.unlock(l.shard)
	err := l.truncateFiles(j)
	l.stopTruncation()
	return err
}

// truncateFiles destroys what lies at and above the cut, and makes that the log's
// state. It depends only on the manifest and the files, so it can be done again.
// REQUIRES: metaLock; the manifest says "cutting"; nothing is in flight.
func (l *Log) truncateFiles(j *job) error {
	end, err := l.findTruncationPoint(j)
	if err != nil {
		return err
	}
	f := end.segment
	if err := l.truncateSideState(j, end); err != nil {
		return err
	}
	f.pin()
	defer f.unpin()
	if err := l.shard.files.open(j, f); err != nil {
		return err
	}
	// From here on nobody is served what lies above, also when this fails half way.
	l.highWatermark = min(l.highWatermark, max(end.offset, l.start))
	l.publish()
	if err := l.destroy(j, f, end.position, f.prepared); err != nil {
		return err
	}
	if err := l.shard.syncAll(j, f); err != nil {
		return err
	}
	kept := l.segmentAt(f.BaseOffset) + 1
	gone := append([]*segmentFile(nil), l.segments[kept:]...)
	l.shard.indexes.release(gone)
	l.segments = l.segments[:kept:kept]
	l.active = f
	f.Sealed, f.limit = false, noLimit
	f.revision++
	f.Bytes, f.NextOffset = end.position, end.offset
	f.MaxTimestamp, f.MaxTimestampOffset = f.index.MaxTimestamp, f.index.MaxTimestampOffset
	l.dropTail()
	l.setEnd(end)
	l.noteStored()
	l.truncateEpochs(end.offset)
	l.start = min(l.start, end.offset) // the batch that holds both went as a whole
	l.forgetRememberedFrom(end.offset)
	l.keepCorruptRanges()
	l.cleaning.cleaned = min(l.cleaning.cleaned, end.offset)
	l.gen++
	l.truncation.recorded = false
	if err := l.writeManifest(j); err != nil {
		l.truncation.recorded = true
		return err
	}
	for _, f := range gone {
		if err := l.removeSegment(j, f); err != nil {
			return err
		}
	}
	if err := l.syncDirectory(j); err != nil {
		return err
	}
	l.shard.checkpointer.dirty = true
	l.side.bytes, l.side.saved = 0, mark{}
	if l.opening() {
		return nil // recovery loads the tail
	}
	return l.loadTail(j, new(walker))
}

// dropTail forgets the cached and read-ahead batches of a log whose end moves.
func (l *Log) dropTail() {
	l.tail.drop(l)
	l.shard.tail.missesUntil(l.shard.now)
	l.invalidateCold()
	l.writes.ends = deque[mark]{}
}

// opening says whether the log is still being recovered.
func (l *Log) opening() bool { return l.shard.opening[l.id] }

// findTruncationPoint returns the place of the first batch that ends at or above the cut, and gives
// that segment an index that ends there.
func (l *Log) findTruncationPoint(j *job) (mark, error) {
	f := l.segments[l.segmentAt(l.truncation.offset)]
	x, _, err := l.runBelow(j, f, l.truncation.offset)
	l.shard.indexes.forget(f)
	if err != nil {
		return mark{}, err
	}
	f.index = x
	return mark{segment: f, position: x.Position, offset: x.NextOffset}, nil
}

// runBelow returns an index of the batches of f that end below the offset cut, over ranges that are fenced. reason is why it ends before, nil when it does not.
func (l *Log) runBelow(j *job, f *segmentFile, cut int64) (x *segment.Index, reason, err error) {
	f.pin()
	defer f.unpin()
	var w walker
	x = newIndex(f.BaseOffset)
	known := f.index
	if known == nil && l.plain {
		known = l.loadIndex(j, f)
	}
	if known != nil && (l.replication.enabled || l.plain) {
		x = known.Prefix(cut) // a failover cannot wait for a scan of the whole segment
	}
	interval := int64(l.config.IndexIntervalBytes)
	limit := f.Bytes
	if !f.Sealed {
		limit = f.prepared
	}
	for {
		reached := false
		_, reason, err = w.walk(j, f, x.Position, limit, func(batch record.Batch, _ int64) bool {
			follows := plan.Batch{
				BaseOffset: batch.BaseOffset(), LastOffset: batch.LastOffset(), Epoch: batch.LeaderEpoch(),
				Next: x.NextOffset, LastEpoch: -1, Segment: f.BaseOffset,
			}.Follows()
			if reached = follows && batch.LastOffset() >= cut; reached || !follows {
				return false
			}
			x.Add(batch.BaseOffset(), batch.LastOffset()+1, batch.MaxTimestamp(), len(batch), interval)
			return true
		})
		if err != nil || reached || x.NextOffset >= cut || x.Position >= limit {
			return x, nil, err
		}
		if reason == nil {
			reason = errMisplaced
		}
		to, ok := l.quarantinedTo(f, x.NextOffset)
		if !ok || to.offset > cut {
			return x, reason, nil
		}
		x.Skip(to.position, to.offset)
	}
}

// quarantinedTo returns the end of the quarantined range of f that begins at offset, also of one that only the manifest knows yet.
func (l *Log) quarantinedTo(f *segmentFile, offset int64) (to mark, ok bool) {
	if d := l.corruptRangeAt(offset); d != nil {
		return d.to, true
	}
	for _, d := range l.memory.corruptRanges {
		if d.Segment == f.BaseOffset && d.Pass == f.Pass && d.From == offset && d.To > offset && d.ToPosition <= f.prepared {
			return mark{position: d.ToPosition, offset: d.To}, true
		}
	}
	return mark{}, false
}

// truncateSideState removes the side files that tell of what is cut.
func (l *Log) truncateSideState(j *job, end mark) error {
	for i := l.segmentAt(end.segment.BaseOffset); i < len(l.segments); i++ {
		if err := l.removeIndexFiles(j, l.segments[i]); err != nil {
			return err
		}
	}
	kept := l.side.snapshots[:0]
	for _, offset := range l.side.snapshots {
		if offset <= end.offset {
			kept = append(kept, offset)
			continue
		}
		if err := l.removeSnapshot(j, offset); err != nil {
			return err
		}
	}
	l.side.snapshots = kept
	return l.syncDirectory(j)
}
