package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
)

// startRetention starts a job that rolls and deletes what is due, if anything is.
func (l *Log) startRetention() {
	if !l.retentionDue() {
		return
	}
	l.hold(holdRetention)
	l.runMeta("retention", func(j *job) error { return l.runRetention(j) }, func() { l.release(holdRetention) })
}

func (l *Log) retentionDue() bool {
	if !l.steady() || l.held(holdRetention) {
		return false
	}
	l.followClock()
	r := l.retainPlan()
	return r.Count(l.complete()) > 0 || l.rollDue(r) || !l.in(listRewrite) && l.rewriteDue()
}

// rollDue reports whether the active segment must be rolled because of its age, or because its records are
// deleted and their space is needed.
func (l *Log) rollDue(r plan.Retain) bool {
	if l.trimmedPlan(l.active).RollDue() {
		return true
	}
	if !l.config.FreeTrimmed && l.next.position > 0 && l.start >= l.next.offset && l.shard.spaceIsTight() {
		return true
	}
	return r.RollByTime(l.next.position, l.active.CreatedMillis, l.segmentMillis()) || r.RecordsExpired(l.active.maxTimestamp())
}

func (l *Log) retainPlan() plan.Retain {
	r := plan.Retain{
		NowMillis: l.shard.nowMillis, RetentionMillis: l.config.RetentionMillis, RetentionBytes: l.config.RetentionBytes,
		Start: l.start, HighWatermark: min(l.highWatermark, l.durable), Delete: l.config.Delete, ByRecord: l.config.RetentionByRecord,
		Paused: l.shard.expiryPaused,
	}
	r.ByUptime, r.Delete = l.shard.pauses(PauseWallClock), r.Delete && !l.shard.pauses(PauseRetention)
	for _, f := range l.segments {
		r.LogBytes += f.Bytes
	}
	return r
}

// complete is the segments that nothing is appended to any more, as retention sees them.
func (l *Log) complete() []plan.Retained {
	var complete []plan.Retained
	for i, f := range l.segments {
		if f == l.active || !l.segments[i+1].named { // a manifest names a segment that stays
			break
		}
		complete = append(complete, f.retained())
	}
	return complete
}

func (f *segmentFile) retained() plan.Retained {
	return plan.Retained{
		Bytes: f.Bytes, BaseOffset: f.BaseOffset, NextOffset: f.NextOffset, MaxTimestamp: f.MaxTimestamp,
		CreatedMillis: f.CreatedMillis, AppendedMillis: f.AppendedMillis,
		RestedMillis: f.log.shard.since(f.appendedAt).Milliseconds(), Witnessed: f.witnessed,
	}
}

// clockSlack is up to how far the broker's clock may have been wrong without a word to the next life.
const clockSlack = time.Minute

// followClock puts right when the last appends came, where the broker's clock was wrong then, or when this was looked at last: the next life knows only
// that. It would take the records to be older than they are; or, where that lies in its future, to be younger.
func (l *Log) followClock() {
	wrong := false
	for _, f := range l.segments {
		if !l.shard.expiryPaused && f.AppendedMillis-l.shard.nowMillis > clockSlack.Milliseconds() {
			f.witnessed = true // a stamp of an earlier run from the future: the age counts from this startup, also after the next
		}
		at := max(l.shard.nowMillis-l.shard.since(f.appendedAt).Milliseconds(), 0) // a clock may say 1970
		if off := at - f.AppendedMillis; f.witnessed && max(off, -off) > clockSlack.Milliseconds() {
			f.AppendedMillis, wrong = at, true
		}
	}
	if wrong {
		l.shard.checkpointer.dirty = true
		l.remember()
	}
}

// runRetention ends an old active segment and deletes the complete ones that are
// due, until none is. What only the journal has made durable is flushed to its segment
// first: start stays at or below what the segments have, so that a merge never has to
// begin in a segment that is gone. And a snapshot has what the replica knows from them: a producer may try
// the last of their batches again, or go on after it. Where there is no room for the segment that is to follow the active one, those
// that are due go all the same: they make it. REQUIRES: metaLock.
func (l *Log) runRetention(j *job) error {
	var short error
	if l.rollDue(l.retainPlan()) {
		if short = l.rollByTime(j); short != nil && !isShortage(short) {
			return short
		}
	}
	for l.usable() == nil && !l.truncating() {
		n := l.retainPlan().Count(l.complete())
		if n == 0 {
			if !l.in(listRewrite) && l.rewriteDue() {
				l.shard.checkpointer.rewrites.add(l)
			}
			return short
		}
		end := l.segments[n-1].NextOffset
		if l.flushed.offset < end || l.durable < end {
			if err := l.waitUnlocked(j, end); err != nil {
				return err
			}
			continue // anything may have changed
		}
		if !l.remembers(end) {
			l.saveForRetention()
			return nil
		}
		if err := l.deleteSegments(j, n, max(l.start, end)); err != nil {
			return err
		}
	}
	return l.usable()
}

// saveForRetention saves the side state, after which retention begins again. It does not wait for that, as
// what is behind the segments that are due may need the room that others of them make. A log that closes leaves it to the next start.
func (l *Log) saveForRetention() {
	if l.shard.closing {
		return
	}
	l.side.retain = true
	if !l.side.saving {
		l.startSave()
	}
}

// rollByTime ends the active segment although no batch asks for it. It is named
// and sealed by the jobs that follow each roll, and deleted when its time comes.
func (l *Log) rollByTime(j *job) error {
	active := l.active
	if l.coming == nil {
		f, err := l.newPrepared(j)
		if err != nil {
			return err
		}
		if l.coming != nil {
			l.spares = append(l.spares, f) // a preparation was quicker
		} else {
			l.coming = f
		}
	}
	coming := l.coming
	coming.pin()
	defer coming.unpin()
	if err := l.shard.files.open(j, coming); err != nil {
		return err
	}
	if l.coming != coming && l.active == active { // a spare replaced it during the open
		return l.rollByTime(j)
	}
	if l.active == active && l.usable() == nil && !l.truncating() && l.next.position > 0 {
		l.roll()
	}
	return nil
}

// deleteSegments takes the n oldest segments out of the log: first the manifest
// says so, with the new start offset, durably; then the files become space for
// coming segments or go away (rule 8). REQUIRES: metaLock; they are complete and flushed.
func (l *Log) deleteSegments(j *job, n int, start int64) error {
	gone := append([]*segmentFile(nil), l.segments[:n]...)
	if l.shard.faults.recycleBeforeManifest.on() {
		for _, f := range gone {
			if err := l.recycle(j, f); err != nil {
				return err
			}
		}
	}
	before := l.start
	l.start = start
	l.segments = append([]*segmentFile(nil), l.segments[n:]...)
	pruned := l.pruneEpochs()
	l.side.epochsPruned = pruned
	err := l.writeManifest(j)
	if l.side.epochsPruned = nil; err != nil {
		l.start, l.epochs = before, append(pruned, l.epochs...)
		l.segments = append(gone, l.segments...)
		l.shard.reads.wake(l) // who asked below the new start meanwhile
		return err
	}
	l.shard.counters.segmentsDeleted.Add(int64(n))
	l.shard.logger.Info("segments are deleted", "log", l.label, "segments", n, "start", start)
	if l.noteStored(); start > before {
		l.usage.retained.Store(&RetentionOutcome{Start: start, Bytes: l.usage.stored.Load()})
	}
	l.startMoved()
	for _, f := range gone {
		f.gone = true
		f.dropCopy()
	}
	l.recycleAll(gone)
	return nil
}

// recycleAll starts the job that recycles files that left the log. It takes no
// lock: it waits for readers, and the log must go on meanwhile.
func (l *Log) recycleAll(gone []*segmentFile) {
	l.hold(holdJob)
	l.hold(holdRecycle)
	l.shard.indexes.release(gone)
	l.shard.checkpointer.freeing++
	l.shard.startWork(stages.Deletion, "recycle "+l.label, func(j *job) {
		var err error
		for _, f := range gone {
			if err == nil {
				err = l.recycle(j, f)
			}
		}
		l.release(holdJob)
		l.release(holdRecycle)
		j.shard.checkpointer.freeing--
		l.metaEnded("recycling a segment", err)
	})
}

// startMoved tells replica and readers of a new start offset.
func (l *Log) startMoved() {
	l.highWatermark = max(l.highWatermark, l.start)
	l.keepCorruptRanges()
	l.trimCold()
	if l.usable() == nil {
		l.step(Event{Kind: EventStartAdvanced})
	}
	l.publish()
	l.shard.reads.wake(l)
}

// recycle turns the file of a segment that the manifest does not name any more into prepared
// space of this log, or removes it slowly. What it holds has lower offsets than
// anything that will be written over it, so a scan cannot take it for the log's.
func (l *Log) recycle(j *job, f *segmentFile) error {
	if err := l.awaitLeases(j, f); err != nil {
		return err
	}
	if err := j.until(func() bool { return f.pins == 0 }); err != nil {
		return err
	}
	f.revoked = true
	l.shard.indexes.forget(f)
	if err := l.removeIndexFiles(j, f); err != nil {
		return err
	}
	// Also one that is removed, in a while: when the log has been cut by then a new segment may have its name.
	l.number++
	spare := l.newFile(segment.PreparedName(l.number))
	spare.prepared, spare.recycled = f.prepared, true
	renamed := j.rename(f.path(), spare.path())
	if errors.Is(renamed, fs.ErrNotExist) { // somebody has removed it
		return l.shard.files.close(j, f)
	}
	if renamed != nil && !isShortage(renamed) {
		return renamed
	}
	if err := l.shard.files.close(j, f); err != nil {
		return err
	}
	switch {
	case renamed != nil: // the disk needs the space at once
		defer l.shard.spaceFreed()
		return l.unlink(j, f.name)
	case l.reusable(f):
		l.spares = append(l.spares, spare)
		l.shard.releaseSpares()
	default:
		l.shard.checkpointer.removeFile(l, spare.path(), f.prepared, time.Duration(l.config.FileDeleteMillis)*time.Millisecond)
	}
	return nil
}

// reusable says whether the log may write over the file of a segment that has left it. After a cut it may not while it has still to give
// offsets that the file has batches of. Nor may it ever if no manifest has surely named the file: a start has to know whether any was used
// before, and a manifest tells it by segments that are gone, or that compaction made (package bridge).
func (l *Log) reusable(f *segmentFile) bool {
	useful := f.prepared >= min(l.config.SegmentBytes, plan.PrepareStepMax) && f.prepared <= plan.RoundUp(l.config.SegmentBytes)
	return useful && len(l.spares) < sparesMax && !l.truncating() && f.NextOffset <= l.next.offset && f.named && l.usable() == nil
}

// leaseLook is how often a job that waits for leases looks at them: connections give them
// up without telling the shard, because it hardly ever waits.
const leaseLook = 50 * time.Millisecond

// awaitLeases waits for the answers that may have to read f again, for file.delete.delay.ms at
// most, or until the disk is out of space or the log is about to close, leave or be cut: whoever needs it after that loses its connection.
func (l *Log) awaitLeases(j *job, f *segmentFile) error {
	deadline := l.shard.now + time.Duration(l.config.FileDeleteMillis)*time.Millisecond
	for f.leases.Load() > 0 && l.shard.now < deadline && l.steady() && !l.shard.closing && !l.shard.outOfSpace() {
		look := sleeper{job: j}
		l.shard.timers.set(&look.timer, l.shard.now+leaseLook, &look)
		err := j.until(func() bool { return look.fired || l.truncating() })
		l.shard.timers.clear(&look.timer)
		if err != nil {
			return err
		}
	}
	return nil
}

// removeIndexFiles unlinks the index of a segment.
func (l *Log) removeIndexFiles(j *job, f *segmentFile) error {
	for _, suffix := range [...]string{segment.IndexSuffix, segment.TimeIndexSuffix} {
		if err := l.unlink(j, f.Name(suffix)); err != nil {
			return err
		}
	}
	return nil
}

// removeSegment removes the files of a segment at once. The directory's sync is
// the caller's.
func (l *Log) removeSegment(j *job, f *segmentFile) error {
	f.gone, f.revoked = true, true
	f.dropCopy()
	l.shard.indexes.forget(f)
	if err := l.closeRemoved(j, f); err != nil {
		return err
	}
	if err := l.removeIndexFiles(j, f); err != nil {
		return err
	}
	return l.unlink(j, f.name)
}

// closeRemoved closes a segment that has left the log. If an overtaken job still has a read in flight on the descriptor,
// that happens later, so that the caller does not wait for the read.
func (l *Log) closeRemoved(j *job, f *segmentFile) error {
	if f.pins == 0 {
		return l.shard.files.close(j, f)
	}
	l.hold(holdJob)
	l.shard.start("close "+l.label, func(j *job) {
		err := j.until(func() bool { return f.pins == 0 })
		if err == nil {
			err = l.shard.files.close(j, f)
		}
		l.release(holdJob)
		l.metaEnded("closing a segment", err)
	})
	return nil
}

// advanceStart raises the start offset, durably (DeleteRecords). Rule: start
// never moves above what is durable.
func (l *Log) advanceStart(j *job, offset int64) error {
	if offset > l.highWatermark || offset < 0 {
		return fmt.Errorf("%w: start offset %d of %s, whose high watermark is %d", ErrOffsetOutOfRange, offset, l.label, l.highWatermark)
	}
	if err := l.waitDurable(j, offset); err != nil {
		return err
	}
	if err := l.metaLock.lock(j); err != nil {
		return err
	}
	defer l.metaLock.unlock(l.shard)
	if err := l.usable(); err != nil {
		return err
	}
	if offset <= l.start {
		return nil
	}
	if offset > l.highWatermark { // cut while this waited
		return fmt.Errorf("%w: start offset %d of %s, whose high watermark is %d", ErrOffsetOutOfRange, offset, l.label, l.highWatermark)
	}
	before := l.start
	l.start = offset
	if err := l.writeManifest(j); err != nil {
		l.start = before
		if !isShortage(err) && !isClosed(err) {
			l.fail(err)
		}
		l.shard.reads.wake(l)
		if isShortage(err) {
			return l.noSpace(err)
		}
		return err
	}
	l.startMoved()
	l.startRetention() // what lies below goes when it goes: the start is what was asked for
	return nil
}

// deleteLog closes a log and removes it: its name at once and durably, its files slowly.
func (s *shard) deleteLog(j *job, l *Log) error {
	s.opening[l.id] = true
	defer delete(s.opening, l.id)
	if l.quarantine == nil {
		entry, _ := l.checkpointEntry()
		s.checkpointer.put(entry)
	}
	s.closeLog(l)
	s.deleting.push(l) // until the removal of its name is durable, a crash brings it back with all that it had
	defer s.retire(l)
	if err := l.closeFiles(j); err != nil {
		return err
	}
	return s.removeLog(j, l.id, time.Duration(l.config.FileDeleteMillis)*time.Millisecond)
}

// removeLog takes the name of a log that is not open away, durably.
func (s *shard) removeLog(j *job, id LogID, delay time.Duration) error {
	s.volume.ends.Delete(id)
	err := s.reserve.use(j, func() error { return j.rename(id.String(), id.String()+deletedSuffix) }) // the longer name may need a block
	if errors.Is(err, fs.ErrNotExist) {
		if _, lost := s.checkpointer.find(id); lost {
			s.checkpointer.forget(id)
			s.volume.placement.forget(id)
		}
		if err := s.discardSpill(j, id); err != nil {
			return err
		}
		s.engine.assigned.forget(id, s.volume)
		return fmt.Errorf("%w: %s", ErrUnknownLog, id)
	}
	if err != nil {
		return err
	}
	if err := s.checkpointer.root.sync(j); err != nil {
		return err
	}
	delete(s.surveys, id)
	delete(s.openedBefore, id)
	delete(s.unrebuildable, id)
	s.engine.registry.dropUnknown(id)
	s.forgetOnDisk(id)
	s.volume.placement.forget(id)
	s.checkpointer.remove(s, id, delay)
	if err := s.discardSpill(j, id); err != nil {
		return err
	}
	s.engine.assigned.forget(id, s.volume)
	return nil
}
