package engine

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"time"

	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

// Retention rolls and deletes segments by age and size, and frees the space of trimmed records.
//
// Invariants:
//
//   - Retention never raises the start offset above the high watermark or the durable offset, and publishes it only once
//     the manifest has it.
//   - A log has at most one retention job, and none begins during a truncation or a move.
//   - A file that has left the log is neither closed nor reused while it is pinned. Retention also waits with its removal,
//     but a truncation or reset unlinks it at once (Log.removeSegment).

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

// Partitions that were created together reach segment.ms and retention.ms together. Each roll or deletion takes a dozen
// file operations, and a thousand of them at once would delay every append of the shard. So after a small burst, logs
// wait in a queue, and keep appending to their old segment meanwhile.
//
// The queue drains within half of Options.RetentionInterval, and a shard that can have a queue checks its logs twice in
// that interval. Nothing is therefore later than the interval promises.

const (
	// retentionBurst is how many logs may roll or delete by time at once.
	retentionBurst = 32
	// retentionPause separates the others.
	retentionPause = 25 * time.Millisecond
)

// retentionQueue paces a shard's rolls and deletions by time.
type retentionQueue struct {
	logs   logList
	freeAt time.Duration // when the work admitted so far has had its pauses
	timer  timer
}

// admit reports whether l may roll or delete now. Otherwise its retention is started when its turn comes.
func (q *retentionQueue) admit(l *Log) bool {
	s := l.shard
	if s.logs.count <= retentionBurst || q.logs.count == 0 && q.take(s) {
		return true
	}
	if l.held(holdRetention) { // it is having its turn
		return false
	}
	if q.logs.count == 0 {
		s.timers.set(&q.timer, s.now+q.pause(s), q)
	}
	q.logs.push(l)
	return false
}

// take uses up one turn, if there is one.
func (q *retentionQueue) take(s *shard) bool {
	pause := q.pause(s)
	if q.freeAt-s.now >= retentionBurst*pause {
		return false
	}
	q.freeAt = max(q.freeAt, s.now) + pause
	return true
}

func (q *retentionQueue) pause(s *shard) time.Duration {
	return max(min(retentionPause, s.options.RetentionInterval/2/time.Duration(s.logs.count+1)), time.Microsecond)
}

func (q *retentionQueue) expire(s *shard) {
	for q.logs.count > 0 && q.take(s) {
		l := q.logs.pop()
		if !s.closing {
			l.startRetention()
		}
	}
	if q.logs.count > 0 {
		s.timers.set(&q.timer, s.now+q.pause(s), q)
	}
}

// segmentMillis is segment.ms less the active segment's jitter, which is random but the same after a restart.
func (l *Log) segmentMillis() int64 {
	c := &l.config
	millis := min(c.SegmentMillis, c.uncompactedSpanMillis())
	if c.SegmentJitterMillis <= 0 {
		return millis
	}
	seed := binary.LittleEndian.Uint64(l.id[:]) ^ binary.BigEndian.Uint64(l.id[len(l.id)-8:])
	random := rand.NewPCG(seed, uint64(l.active.BaseOffset)).Uint64()
	return millis - int64(random%uint64(min(c.SegmentJitterMillis, millis)))
}

// RetentionView is a log as retention sees it at one moment.
type RetentionView struct {
	Retain plan.Retain
	// Segments include the active one.
	Segments []plan.Retained
	// Suspended says that expiry is paused with PauseRetention.
	Suspended bool
}

// RetentionOutcome is the start offset and the size with which retention left a log.
type RetentionOutcome struct{ Start, Bytes int64 }

// LastRetention returns the outcome of the last deletion by the log's own retention since it was opened, or zero. It is
// safe for use by any goroutine.
func (l *Log) LastRetention() RetentionOutcome {
	if outcome := l.usage.retained.Load(); outcome != nil {
		return *outcome
	}
	return RetentionOutcome{}
}

// ViewRetention returns what a follower needs to review a deletion by its leader.
func (e *Engine) ViewRetention(ctx context.Context, id LogID) (RetentionView, error) {
	views := make(chan RetentionView, 1) // the job can outlast ctx
	err := e.onLog(ctx, id, func(_ *job, l *Log) error {
		if err := l.usable(); err != nil {
			return err
		}
		view := RetentionView{Retain: l.retainPlan(), Suspended: l.shard.pauses(PauseRetention)}
		for _, f := range l.segments {
			s := f.retained()
			if s.MaxTimestamp = f.maxTimestamp(); f == l.active {
				s.NextOffset = l.next.offset
			}
			view.Segments = append(view.Segments, s)
		}
		views <- view
		return nil
	})
	if err != nil {
		return RetentionView{}, err
	}
	return <-views, nil
}

// drop takes the segments from the i-th on out of the log.
func (r *recovery) drop(j *job, i int, end mark) error {
	l := r.log
	if r.logReplay != nil {
		r.logReplay.resolve(l.gen, end.offset)
	}
	gone := l.segments[i:]
	stay := r.hasCheckpoint && r.checkpoint.Durable > end.offset || r.logReplay != nil && (r.logReplay.highest > end.offset || r.logReplay.problem != nil)
	if !stay {
		err := r.keepTail(j, end, end.segment.prepared, gone)
		if stay = r.postponesTail(err); err != nil && !stay {
			return err
		}
	}
	if stay {
		l.setEnd(end) // it will be fenced, or opening drops them: touch nothing
		l.active = end.segment
		l.segments = l.segments[:i]
		return nil
	}
	r.sayDropped(j, end, gone[len(gone)-1])
	l.segments = l.segments[:i:i]
	l.active = end.segment
	l.setEnd(end)
	r.dropped = true
	if r.logReplay != nil { // it has learned none, and the checkpoint says up to where the manifest has them all
		l.epochs = nil
		l.takeEpochs(r.epochs, end.offset)
	}
	if err := r.replaceManifest(j); err != nil {
		return err
	}
	for _, f := range gone {
		if err := l.removeSegment(j, f); err != nil {
			return err
		}
	}
	return l.syncDirectory(j)
}

// sayDropped says which offsets a log loses with the segments behind a place where it ends. After a power cut they are of
// records that nobody was told of; behind damage that looks the same they may be others.
func (r *recovery) sayDropped(j *job, end mark, last *segmentFile) {
	to := last.BaseOffset
	var w walker
	_, _, err := w.walk(j, last, 0, last.prepared, func(batch record.Batch, _ int64) bool {
		if batch.BaseOffset() != to {
			return false
		}
		to = batch.LastOffset() + 1
		return true
	})
	if err == nil { // else it says what was seen
		w.release()
	}
	r.log.shard.logger.Warn("log truncated, with all later segments, at an incomplete batch left by power loss",
		"log", r.log.label, "file", end.segment.path(), "from", end.offset, "to", to-1, "error", r.whyStopped())
}

// Retention deletes whole segments, so one record can hold a segment of trimmed ones. With LogConfig.FreeTrimmed, that
// space returns in three ways:
//
//   - Segments end early on a small or filling disk, so that the next one has room before the last is trimmed.
//   - An active segment that is mostly trimmed is rolled (plan.Trimmed).
//   - If it still has records then, it is rewritten like a patched segment: one empty batch takes the place of the
//     trimmed ones, and the others are copied unchanged.

// rewriteRetry follows a rewrite that has failed for another reason than a shortage.
const rewriteRetry = time.Minute

// logTrimmed is a log's state for LogConfig.FreeTrimmed.
type logTrimmed struct {
	start, end   activity
	segmentBytes int64 // see plan.Budget.SegmentBytes; 0 if unknown
	found        mark  // the last result of trimmedEnd, which outlasts the segment's index
	foundFor     int64 // the start offset then
	retryAt      time.Duration
}

// activity tells from polls of an offset whether it has moved lately.
type activity struct {
	offset  int64
	quietAt time.Duration
}

func (a *activity) quiet(offset int64, now time.Duration) bool {
	if offset != a.offset {
		a.offset, a.quietAt = offset, now+plan.QuietAfter
	}
	return now >= a.quietAt
}

// segmentBytes returns the size at which the active segment ends.
func (l *Log) segmentBytes() int64 {
	if !l.config.FreeTrimmed || l.trimmed.segmentBytes == 0 {
		return l.config.SegmentBytes
	}
	return min(l.config.SegmentBytes, max(l.trimmed.segmentBytes, l.active.prepared))
}

// trimmedEnd returns a place in f below which all batches are trimmed durably. ok is false if that needs its index.
func (l *Log) trimmedEnd(f *segmentFile) (end mark, ok bool) {
	t := &l.trimmed
	switch {
	case l.startDurable >= f.NextOffset:
		return f.end(), true
	case f.index != nil:
		position, offset := f.index.Find(l.startDurable)
		t.found, t.foundFor = mark{segment: f, position: position, offset: offset}, l.startDurable
	}
	return t.found, t.found.segment == f && t.foundFor == l.startDurable
}

// trimmedPlan describes f. Without its index it assumes that a rewrite is worthwhile, and leaves the decision to that.
func (l *Log) trimmedPlan(f *segmentFile) plan.Trimmed {
	if !l.config.FreeTrimmed || l.startDurable <= f.BaseOffset {
		return plan.Trimmed{}
	}
	end, ok := l.trimmedEnd(f)
	if !ok {
		end = f.end()
	}
	s := l.shard
	return plan.Trimmed{
		Bytes: end.position, KeptBytes: f.Bytes - end.position,
		Age:      time.Duration(s.nowMillis-f.CreatedMillis) * time.Millisecond,
		QuietEnd: l.trimmed.end.quiet(l.next.offset, s.now), QuietStart: l.trimmed.start.quiet(l.startDurable, s.now),
		Short: s.now < s.relief.shortUntil || s.space.low,
	}
}

// trimmedExcess returns how much of the unused space of f a trimmed log does not need at its write rate.
func (l *Log) trimmedExcess(f *segmentFile) int64 {
	if !l.config.FreeTrimmed || l.start == 0 {
		return 0
	}
	allowed := int64(plan.ReservedMin)
	if !l.trimmed.end.quiet(l.next.offset, l.shard.now) {
		allowed = l.space.rate.Step(l.shard.now, l.next.total)
	}
	if unused := f.unusedBytes(); unused > 2*allowed {
		return unused - allowed
	}
	return 0
}

// rewriteDue reports whether the first segment should be rewritten without its trimmed batches.
func (l *Log) rewriteDue() bool {
	f, s := l.segments[0], l.shard
	t := l.trimmedPlan(f)
	if !t.RewriteDue() || f == l.active || !l.segments[1].named || l.startDurable >= f.NextOffset {
		return false
	}
	fits := !s.space.known || t.KeptBytes <= s.space.free-s.space.min/2 // see watermark.borrow
	return fits && s.now >= l.trimmed.retryAt && len(l.corruptRangesOf(f)) == 0
}

// rewriteQueue rewrites one segment of a shard at a time, which bounds the descriptors and the extra space.
type rewriteQueue struct {
	logs    logList // the first one stays while it is rewritten
	running bool
}

func (q *rewriteQueue) add(l *Log) {
	s := l.shard
	q.logs.push(l)
	if q.running {
		return
	}
	q.running = true
	s.startWork(stages.Deletion, "rewrite trimmed segments", func(j *job) {
		for q.logs.count > 0 && !j.abandoned {
			l := q.logs.front()
			if s.mayMaintain(l) && !l.held(holdRewrite) && l.rewriteDue() {
				l.rewriteTrimmed(j)
			}
			if q.logs.front() == l { // otherwise it has left the shard
				q.logs.pop()
			}
		}
		q.running = false
	})
}

func (l *Log) rewriteTrimmed(j *job) {
	s := l.shard
	p := patcher{repair: &repair{cleanPass: cleanPass{log: l, job: j, view: l.view()}}, segment: l.segments[0]}
	p.mayNotRepair = func() error {
		if !s.mayMaintain(l) {
			return errCleanStopped
		}
		return nil
	}
	j.urgent = func() bool { return p.stopped() != nil || s.spaceRunsOut() }
	l.hold(holdJob)
	l.hold(holdRewrite) // a truncation waits for this
	err := p.dropTrimmed()
	l.release(holdRewrite)
	l.release(holdJob)
	if err != nil && !isClosed(err) && !isPreempted(err) {
		l.trimmed.retryAt = s.now + noSpaceRetry
		if !isShortage(err) {
			l.trimmed.retryAt = s.now + rewriteRetry
			s.logger.Warn("cannot free the space of trimmed records", "log", l.label, "error", err)
		}
	}
}

// dropTrimmed replaces the segment by one without its trimmed batches.
func (p *patcher) dropTrimmed() error {
	l, f := p.log, p.segment
	if err := p.settleDoubt(); err != nil {
		return err
	}
	if err := p.seal(f); err != nil {
		return err
	}
	x, err := l.indexOf(p.job, f)
	if err = cmp.Or(p.stopped(), err); err != nil || !l.rewriteDue() {
		return err
	}
	position, offset := x.Find(l.startDurable)
	marker := segment.PassName(f.BaseOffset, l.cleaning.pass+1, segment.LogSuffix) + segment.NewSuffix
	if err := p.createMarker(marker); err != nil {
		return err
	}
	keep, err := false, p.copyKept(mark{position: position, offset: offset})
	if err == nil {
		keep, err = p.swap([]*segmentFile{f}, p.file.summary([]*segmentFile{f}, f.HorizonMillis), false)
	}
	return p.endRewrite(marker, keep, err)
}

// copyKept writes the new file, which has the batches from a place on.
func (p *patcher) copyKept(from mark) error {
	f := p.segment
	if err := p.file.create(p.job, p.log, f.BaseOffset); err != nil {
		return err
	}
	if err := p.putGap(f.BaseOffset, from.offset); err != nil {
		return err
	}
	if err := cmp.Or(p.copyIntact(from, f.end()), p.check(f)); err != nil {
		return err
	}
	return p.file.finish(&p.cleanPass)
}
