package engine

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/record"
)

// recover brings a log to the state from which it can go on (rule 9):
//
//	remove files that the manifest does not name
//	finish a cut that was under way
//	scan the segments that are not sealed, from where their index ends
//	judge: is everything there that was durable?
//	destroy what may lie behind the end, flush what was accepted
//	restore the replica's side state and replay what lies above it
//
// Nothing of it depends on how often it was begun before.
func (l *Log) recover(j *job, m *segment.Manifest, entries []disk.Entry) error {
	l.gen, l.start, l.side.epochsSaved = m.Gen, m.Start, slices.Clone(m.Epochs)
	l.memory = storedHealth{corruptRanges: m.Damages, scrubbedMillis: m.ScrubbedMillis}
	r := recovery{log: l, manifest: m, entries: entries}
	if err := r.takeFiles(j); err != nil {
		return err
	}
	r.loadCheckpoint()
	for _, d := range m.Damages {
		r.noteGuess(d.From, d.To)
	}
	if r.missing == nil {
		// The state "cutting" stays in every manifest until the cut is done. What
		// lies above the cut may be destroyed in any part, so it is not looked at.
		later := r.setAside()
		r.beginReplay(j)
		if err := r.scan(j); err != nil {
			return err
		}
		l.segments = append(l.segments, later...)
	} else if last := l.active; last.Sealed && r.isComplete(last) {
		l.setEnd(mark{segment: last, position: last.Bytes, offset: last.NextOffset})
	}
	l.takeEpochs(r.epochs, max(l.next.offset, l.truncation.offset)) // the scan ends at damage below a cut, which does not
	if l.truncating() {
		if err := r.resumeTruncation(j); err != nil {
			return err
		}
	}
	if l.acceptsEnd && r.missing == nil && r.judge() == plan.Quarantine {
		if err := r.acceptEnd(j); err != nil {
			return err
		}
	}
	verdict := r.judge()
	if verdict == plan.Quarantine && l.shard.faults.trustCheckpointEnd.on() && r.missing == nil {
		verdict = plan.Accept
	}
	if verdict == plan.AcceptClean && r.begun() {
		verdict = plan.Accept
	}
	switch verdict {
	case plan.Quarantine:
		l.quarantine = r.quarantineReason()
	case plan.Accept:
		if err := r.settle(j); err != nil {
			return err
		}
	case plan.AcceptClean:
	}
	if r.hasCheckpoint && r.checkpoint.Segment == l.active.BaseOffset {
		// It still stands on disk: the next recovery would look for leftovers up
		// to there, so the first write behind it waits for the next one.
		l.active.limit = r.checkpoint.Limit
	}
	if l.start > l.next.offset {
		l.start = l.next.offset // only of a fenced log: start never moves above what is durable
	}
	if !l.active.Sealed {
		l.active.AppendedMillis = r.lastAppend()
	}
	if err := r.forgetLostEpochs(j); err != nil {
		return err
	}
	l.replication.epochUnconfirmed = r.lastEpochUnconfirmed()
	l.quarantineAbsent()
	if err := l.loadTail(j, &r.walker); err != nil {
		return err
	}
	if err := r.replay(j); err != nil {
		return err
	}
	r.walker.release()
	return nil
}

func (r *recovery) judge() plan.Verdict {
	return plan.Recovery{
		Checkpoint: r.hasCheckpoint,
		Durable:    r.checkpoint.Durable,
		End:        r.log.next.offset,
		Missing:    r.missing != nil,
		Unproven:   r.hasCheckpoint && r.checkpoint.Unproven,
		Clean:      r.clean(),
	}.Judge()
}

// lastAppend is when the last append to the active segment was. The checkpoint knows it, unless something was
// appended behind what that calls durable: then it is a guess that errs on the late side.
func (r *recovery) lastAppend() int64 {
	a, c := r.log.active, &r.checkpoint
	if r.hasCheckpoint && c.AppendedMillis > 0 && c.Segment == a.BaseOffset && r.log.next.offset <= c.Durable {
		return c.AppendedMillis
	}
	return plan.LastAppend(a.AppendedMillis, a.CreatedMillis, a.MaxTimestamp, r.log.shard.nowMillis)
}

// isComplete reports whether a sealed segment's file exists and has the size that the manifest gives.
func (r *recovery) isComplete(f *segmentFile) bool {
	return slices.ContainsFunc(r.entries, func(e disk.Entry) bool { return e.Name == f.name && e.Bytes >= f.Bytes })
}

// recovery is the state of one recover.
type recovery struct {
	log           *Log
	manifest      *segment.Manifest
	checkpoint    segment.CheckpointLog
	hasCheckpoint bool
	snapshots     []int64 // offsets of the snapshot files, ascending
	missing       error   // a segment that the log cannot do without is not there, or is short
	tolerant      bool    // toleratesAbsent has returned true
	indexed       mark    // what the stored index of the last segment read covers
	refuted       mark    // the same of one whose segment is not what it says
	stopped       error   // why the last scan ended where it did, as walk has it
	walker        walker
	dropped       bool         // segments were taken out of the log: the manifest is to be replaced
	changed       bool         // files were removed
	entries       []disk.Entry // of the log's directory
	following     bool         // the replica is shown what the scan accepts: it has seen all below replayed
	restoredFrom  int64        // following: the snapshot that it began with, or the log's begin
	replayed      int64
	lastBase      int64      // earliestStart of the last batch that the scan has accepted
	refused       []int64    // snapshots that could not be used
	logReplay     *logReplay // the journal's part of the log, while that is replayed; nil when the log is opened

	epochs         []segment.Epoch // from the manifest, the checkpoint and the journal
	epochsComplete bool            // no batch has another one
	epochless      OffsetRange     // the end of the last corrupt range, as far as no header has a possible epoch
}

// takeFiles matches the manifest with the directory and removes what belongs to nobody.
func (r *recovery) takeFiles(j *job) error {
	l := r.log
	if r.entries == nil {
		list := disk.Operation{Kind: disk.ReadDirectory, Path: l.directory}
		if err := j.do(&list); err != nil {
			return err
		}
		r.entries = list.Entries
	}
	sizes := make(map[string]int64, len(r.entries))
	for _, entry := range r.entries {
		sizes[entry.Name] = entry.Bytes
	}
	for i := range r.manifest.Segments {
		f := l.newFile(r.manifest.Segments[i].Name(segment.LogSuffix))
		f.Summary = r.manifest.Segments[i]
		f.renamed, f.named = true, true
		size, there := sizes[f.name]
		switch emptied := f.Sealed && (size == 0 && f.Bytes > 0 || f.sealedAbsent()); {
		case (!there || emptied) && r.takeAbsent(f, i):
		case !there:
			r.miss(f, "is missing")
		case f.Sealed && size < f.Bytes && r.mayLack(i):
			f.short = true
		case f.Sealed && size < f.Bytes:
			r.miss(f, fmt.Sprintf("has %d bytes instead of %d", size, f.Bytes))
		}
		f.prepared = plan.RoundDown(size)
		if r.missing == nil || len(l.segments) == 0 {
			l.segments = append(l.segments, f) // of a damaged log: what lies before the damage
		}
	}
	l.active = l.segments[len(l.segments)-1]
	l.cleaning.take(r.manifest)
	l.setEnd(mark{segment: l.segments[0], offset: l.segments[0].BaseOffset})
	return r.removeStrangers(j)
}

func (r *recovery) miss(f *segmentFile, what string) {
	if r.missing == nil {
		r.missing = &segment.CorruptError{File: f.path(), Reason: what}
	}
}

// removeStrangers unlinks what the manifest does not name: segments of a roll
// that was not finished, whose bytes were never released, prepared space, which may
// hold such bytes too, files that were being written, and the files on the other side of a
// compaction's swap, the old ones or the new.
func (r *recovery) removeStrangers(j *job) error {
	l := r.log
	named := make(map[string]bool, len(l.segments))
	for _, f := range l.segments {
		named[f.name] = true
	}
	// After a kill, or a try to open that failed, the names that are found may be in
	// memory only. They are made durable first, here or for all logs at the start:
	// what this manifest does not name, the one before it may.
	if !l.shard.volume.namesDurable || l.shard.openedBefore[l.id] {
		if err := l.syncDirectory(j); err != nil {
			return err
		}
	}
	if err := r.removePatchOutputs(j, named); err != nil {
		return err
	}
	keptBelow := r.keepRestored(j)
	for _, entry := range r.entries {
		stranger := segment.IsPrepared(entry.Name) || strings.HasSuffix(entry.Name, segment.NewSuffix) && entry.Name != segment.ManifestNewName
		offset, pass, suffix, ok := segment.ParsePassName(entry.Name)
		switch {
		case !ok:
		case suffix == segment.SnapshotSuffix:
			r.snapshots = append(r.snapshots, offset)
		case suffix == segment.StartSuffix:
			stranger = offset != l.assumedStart
		case suffix == segment.LogSuffix || suffix == segment.IndexSuffix || suffix == segment.TimeIndexSuffix:
			stranger = !named[segment.PassName(offset, pass, segment.LogSuffix)] && offset >= keptBelow
		}
		if stranger && r.missing == nil {
			if err := l.unlink(j, entry.Name); err != nil {
				return err
			}
			r.changed = true
		}
	}
	if r.changed {
		return l.syncDirectory(j)
	}
	return nil
}

// scan finds the log's end: it goes through the segments that are not sealed, each from
// where its index ends, and stops at the first thing that does not follow.
func (r *recovery) scan(j *job) error {
	l := r.log
	end := mark{segment: l.segments[0], offset: l.segments[0].BaseOffset}
	for i, f := range l.segments {
		if f.Sealed {
			end = mark{segment: f, position: f.Bytes, offset: f.NextOffset}
			continue
		}
		if f.BaseOffset != end.offset && i > 0 && !l.segments[i-1].Sealed {
			// Bytes of the one before are missing: this one was never released.
			return r.drop(j, i, end)
		}
		if r.flushedWhole(i) {
			end = mark{segment: f, position: f.Bytes, offset: l.segments[i+1].BaseOffset}
			continue
		}
		position, err := r.scanSegment(j, f)
		if err == nil && r.logReplay != nil {
			upTo := int64(math.MaxInt64)
			if i+1 < len(l.segments) {
				upTo = l.segments[i+1].BaseOffset
			}
			position, err = r.replayJournalInto(j, f, position, upTo)
		}
		if err != nil {
			return err
		}
		end = mark{segment: f, position: position, offset: f.index.NextOffset}
		f.Bytes, f.NextOffset = position, f.index.NextOffset
		f.MaxTimestamp, f.MaxTimestampOffset = f.index.MaxTimestamp, f.index.MaxTimestampOffset
	}
	if end.segment.Sealed && !l.truncating() {
		return r.afterSealed(end)
	}
	l.setEnd(end)
	return nil
}

// afterSealed is a manifest whose last segment is sealed, which nobody writes.
func (r *recovery) afterSealed(end mark) error {
	return &segment.CorruptError{File: end.segment.path(), Reason: "the last segment is sealed"}
}

func (r *recovery) replaceManifest(j *job) error {
	l := r.log
	if err := l.metaLock.lock(j); err != nil {
		return err
	}
	defer l.metaLock.unlock(l.shard)
	return l.writeManifest(j)
}

// scanSegment rebuilds the index of f up to its end, and returns that. A stored
// index is believed only as far as the batches at its end confirm it (rule 12).
func (r *recovery) scanSegment(j *job, f *segmentFile) (int64, error) {
	l := r.log
	if r.logReplay != nil {
		return r.scanForJournalReplay(j, f)
	}
	if x := r.storedIndex(j, f); x != nil {
		f.index = x
		at, base := x.FindPosition(x.Position)
		confirmed := l.shard.faults.trustIndex.on()
		next := base
		position, _, err := r.walker.walk(j, f, at, x.Position, func(batch record.Batch, _ int64) bool {
			if batch.BaseOffset() != next {
				return false
			}
			next = batch.LastOffset() + 1
			return true
		})
		if err != nil {
			return 0, err
		}
		if confirmed || position == x.Position && next == x.NextOffset {
			r.indexed = mark{segment: f, position: x.Position, offset: x.NextOffset}
			return r.scanFrom(j, f, x.Position)
		}
		r.refuted = mark{segment: f, position: x.Position, offset: x.NextOffset}
		l.shard.logger.Warn("the index of a segment does not match its batches and is rebuilt", "log", l.label, "segment", f.BaseOffset)
	}
	f.index = newIndex(f.BaseOffset)
	return r.scanFrom(j, f, 0)
}

// storedIndex is loadIndex, but does not look for files that the directory does not have: of ten thousand logs most have written less than
// an index is saved after.
func (r *recovery) storedIndex(j *job, f *segmentFile) *segment.Index {
	name := f.Name(segment.IndexSuffix)
	if !slices.ContainsFunc(r.entries, func(e disk.Entry) bool { return e.Name == name }) {
		return nil
	}
	return r.log.loadIndex(j, f)
}

// flushedWhole says whether the checkpoint knows that the i-th segment, though not
// sealed, is flushed to its end. (When a log is opened its index is needed.)
func (r *recovery) flushedWhole(i int) bool {
	return r.logReplay != nil && r.hasCheckpoint && r.log.segments[i].BaseOffset < r.checkpoint.Segment && i+1 < len(r.log.segments)
}

// scanForJournalReplay is scanSegment for a journal replay: from the checkpoint on, and without the
// stored index, because what the journal overlaps is compared.
func (r *recovery) scanForJournalReplay(j *job, f *segmentFile) (int64, error) {
	f.index = newIndex(f.BaseOffset)
	c := &r.checkpoint
	if r.hasCheckpoint && c.Segment == f.BaseOffset && c.Position <= f.prepared {
		f.index.Position, f.index.NextOffset = c.Position, c.Offset
		r.logReplay.from = c.Offset
		return r.scanFrom(j, f, c.Position)
	}
	if len(r.logReplay.scanned) == 0 {
		r.logReplay.from = f.BaseOffset
	}
	return r.scanFrom(j, f, 0)
}

// replayJournalInto writes what the journal has behind position, below the offset upTo, and
// scans on, as long as one of the two finds something.
func (r *recovery) replayJournalInto(j *job, f *segmentFile, position, upTo int64) (int64, error) {
	for {
		extended, err := r.extend(j, f, position, upTo)
		if err != nil {
			return position, err
		}
		if extended == position {
			if resynced, err := r.resync(j, f); err != nil || !resynced {
				return position, err
			}
			extended = f.index.Position
		}
		if position, err = r.scanFrom(j, f, extended); err != nil {
			return position, err
		}
	}
}

// scanUnbroken is scanFrom up to the first thing that does not follow, and why that does not, as walk has it.
func (r *recovery) scanUnbroken(j *job, f *segmentFile, position int64) (end int64, reason, err error) {
	l, x := r.log, f.index
	// Of what is scanned the batches say when epochs began: the manifest may know
	// of one whose batches were lost, and whose offsets another epoch has now.
	l.takeEpochs(r.epochs, x.NextOffset)
	interval := int64(l.config.IndexIntervalBytes)
	limit := r.expect(f)
	var failed error
	end, reason, err = r.walker.walk(j, f, position, limit, func(batch record.Batch, at int64) bool {
		candidate := plan.Batch{
			BaseOffset: batch.BaseOffset(), LastOffset: batch.LastOffset(), Epoch: batch.LeaderEpoch(),
			Next: x.NextOffset, LastEpoch: l.epochAt(x.NextOffset), Segment: f.BaseOffset,
		}
		if !candidate.Follows() || !r.rightEpoch(batch) || r.logReplay != nil && r.logReplay.refutesEpoch(l.gen, batch) {
			return false
		}
		if r.logReplay == nil && r.epochsComplete {
			if batch.LeaderEpoch() > l.lastEpoch() {
				l.takeEpochs(r.epochs, batch.BaseOffset()+1)
			}
			r.follow(batch)
		} else if r.logReplay == nil { // a merge begins in the middle: where an epoch began it cannot know
			if isFalse, err := r.hasFalseEpoch(j, f, batch, at+int64(len(batch)), limit); isFalse || err != nil {
				failed = err
				return false
			}
			r.lastBase = r.earliestStart(batch.LeaderEpoch(), batch.BaseOffset())
			l.noteEpoch(batch.LeaderEpoch(), r.lastBase)
			r.follow(batch)
		}
		x.Add(batch.BaseOffset(), batch.LastOffset()+1, batch.MaxTimestamp(), len(batch), interval)
		if r.logReplay != nil {
			r.logReplay.note(batch)
		}
		l.shard.counters.recoveredBytes.Add(int64(len(batch)))
		return true
	})
	return end, reason, cmp.Or(err, failed)
}

// expect tells the walker up to where f has batches, as far as checkpoint and journal know, and returns the position above
// which there can be none.
func (r *recovery) expect(f *segmentFile) (limit int64) {
	c := &r.checkpoint
	r.walker.full = 0
	if !r.hasCheckpoint || c.Segment != f.BaseOffset {
		return math.MaxInt64
	}
	r.walker.full = c.Position
	if r.logReplay != nil {
		r.walker.full += r.logReplay.bytes() // some of it, or all, was written back
	}
	return c.Limit
}

// rightEpoch reports whether a batch has the leader epoch that is known for it, if one is. The epochs of deleted
// records are not.
func (r *recovery) rightEpoch(batch record.Batch) bool {
	base := batch.BaseOffset()
	if len(r.epochs) == 0 {
		return !r.epochsComplete || base < r.manifest.Start
	}
	return base >= r.epochsKnownBelow() || base < r.epochs[0].Start || batch.LeaderEpoch() == epochAt(r.epochs, base+1)
}

// clean says whether the checkpoint knows that nothing was submitted behind it.
func (r *recovery) clean() bool {
	return r.checkpoint.Segment == r.log.active.BaseOffset && forbidsWrites(&r.checkpoint)
}

// forbidsWrites reports whether no write may pass the durable end while this entry stands.
func forbidsWrites(c *segment.CheckpointLog) bool {
	return c.Offset == c.Durable && c.Limit <= roundUp(c.Position)
}

// quarantineReason says what a quarantined log is poisoned by.
func (r *recovery) quarantineReason() error {
	if r.missing != nil {
		return r.missing
	}
	end := r.log.next
	if r.checkpoint.Unproven {
		return &segment.CorruptError{
			File: end.segment.path(), Offset: end.position,
			Reason: fmt.Sprintf("the log ends at offset %d, and a damaged frame of the commit journal may have held more", end.offset),
		}
	}
	return &segment.CorruptError{
		File: end.segment.path(), Offset: end.position,
		Reason: fmt.Sprintf("the log ends at offset %d, and everything below %d was durable", end.offset, r.checkpoint.Durable),
	}
}

// settle destroys what may lie behind the end and flushes everything that was accepted.
func (r *recovery) settle(j *job) error {
	l := r.log
	if err := r.destroyLeftovers(j); err != nil {
		return err
	}
	if l.shard.faults.openBeforeFlush.on() {
		return nil
	}
	// Not the active segment alone: after a kill, what the ones before it got
	// last may be in memory only.
	for _, f := range append([]*segmentFile(nil), l.segments...) {
		if f.Sealed || f != l.active && l.shard.faults.flushActiveOnly.on() {
			continue
		}
		if err := l.shard.files.open(j, f); err != nil {
			return err
		}
		if err := l.shard.syncAll(j, f); err != nil {
			return err
		}
	}
	return nil
}

// destroyLeftovers destroys what may lie behind the end, as far as the checkpoint let
// writes go.
func (r *recovery) destroyLeftovers(j *job) error {
	l := r.log
	f := l.active
	f.pin()
	defer f.unpin()
	if err := l.shard.files.open(j, f); err != nil {
		return err
	}
	if l.shard.faults.keepLeftovers.on() {
		return nil
	}
	limit := r.writtenLimit()
	if err := r.keepTail(j, l.next, limit, nil); err != nil {
		return err
	}
	return l.destroy(j, f, l.next.position, limit)
}

// destroy makes [from, to) of f read as zeros, block by block. The block that
// from lies in is written whole, so that its first part stays what it is.
func (l *Log) destroy(j *job, f *segmentFile, from, to int64) error {
	to = min(plan.RoundUp(to), f.prepared)
	if start := plan.RoundDown(from); start < from && from < to {
		block := disk.AlignedBytes(plan.BlockBytes)
		n, err := j.readAll(f.file, block, start)
		if err != nil {
			return err
		}
		if int64(n) < from-start {
			return &segment.CorruptError{File: f.path(), Offset: start, Reason: "the block in which the log ends is short"}
		}
		dirty := false
		for _, b := range block[from-start : n] {
			dirty = dirty || b != 0
		}
		if dirty {
			clear(block[from-start:])
			if err := j.writeAll(f.file, block, start); err != nil {
				return err
			}
			f.writesDone++
		}
	}
	if from = plan.RoundUp(from); from < to {
		if err := j.zero(f.file, from, to); err != nil {
			return err
		}
		f.writesDone++
	}
	return nil
}

// loadTail reads the block in which the log ends into memory: appends go on there.
func (l *Log) loadTail(j *job, w *walker) error {
	position := l.next.position
	start := plan.RoundDown(position)
	if start == position {
		return nil
	}
	f := l.active
	if known := w.lastBlock(f, position); known != nil {
		l.keepBlock(known)
		return nil
	}
	f.pin()
	defer f.unpin()
	if err := l.shard.files.open(j, f); err != nil {
		return err
	}
	block := disk.AlignedBytes(plan.BlockBytes)
	n, err := j.readAll(f.file, block, start)
	if err == nil && int64(n) < position-start {
		err = &segment.CorruptError{File: f.path(), Offset: start, Reason: "the block in which the log ends is short"}
	}
	if err != nil {
		return err
	}
	l.keepBlock(block[:position-start])
	return nil
}
