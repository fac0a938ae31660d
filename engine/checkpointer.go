package engine

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sort"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

// The checkpointer writes a shard's recovery checkpoint, and starts its other periodic work.
//
// Invariants:
//
//   - An entry never claims more than was durable when the checkpoint was built.
//   - A higher write limit takes effect, and journal space is released, only once the checkpoint is durable.
//   - A log that recovery has quarantined keeps its previous entry, which is the evidence of its loss.

const (
	deletedSuffix = ".deleted"
	// removeRate is how slowly freed space goes back: where the file system discards,
	// unlinking a gigabyte stalls the device for 50 to 90 ms (measured).
	removeRate     = 256 << 20 // bytes a pause
	removePause    = 200 * time.Millisecond
	removePauseMin = time.Millisecond
	// removeStep is how much of a large file is freed at a time.
	removeStep = 4 << 20
	// removeLook is how often it is looked whether what is to stay for a while may stay.
	removeLook = time.Second
)

// checkpointer is what a shard does by the clock: checkpoints, retention, and the slow
// removal of files.
type checkpointer struct {
	loaded     []segment.CheckpointLog // of logs that are not open, as they were last: in the last run, or when they began to leave
	found      map[LogID]int           // their indexes in loaded
	lock       jobLock                 // held by the job that replaces the file
	file       pair
	dirty      bool // something changed since the last checkpoint
	writing    bool
	failing    bool // the last checkpoint could not be written
	again      bool // somebody asked for one while one was being written
	checkpoint timer
	retention  timer
	ticker     checkpointTick
	retainer   retentionTick
	halfway    bool          // the next retention tick is in the middle of the interval
	warnAt     time.Duration // the earliest time of the next warning from metaEnded
	retry      checkpointRetry
	epochs     epochSaver
	sweep      replicaSweep
	due        retentionQueue
	rewrites   rewriteQueue
	backlog    sideBacklog
	root       rootSync
	removals   removalQueue
	removing   bool
	pause      sleeper        // of the job that removes, while nothing is due
	emptied    []removal      // directories without files, which wait for the journal and the checkpoint
	pending    map[string]int // removals of each directory that have not ended
	freeing    int            // files that left a log and have not given their space back, and jobs that see to more of them

	reportFrom time.Duration // when a failed checkpoint may be logged next
}

// removal is one directory or file that is to go.
type removal struct {
	path  string
	id    LogID
	whole bool // a directory with all that is in it
	moved bool // of a move between disks: it must outlive the log's checkpoint entry
	bytes int64
	owner *Log          // of a single file
	after time.Duration // on the shard's clock
	// sequence is the journal's next frame when the log was deleted.
	sequence uint64
	// checkpoints is how many the shard had written then.
	checkpoints int64
}

type (
	checkpointTick struct{}
	retentionTick  struct{}
)

func (checkpointTick) expire(s *shard) {
	k := &s.checkpointer
	s.timers.set(&k.checkpoint, s.now+s.options.CheckpointInterval, k.ticker)
	s.surveys = nil // whoever has not been opened by now is in no hurry
	if k.dirty {
		k.wantCheckpoint(s)
	}
	k.epochs.start(s)
	s.reserve.keep()
	s.files.shrink(s)
	s.sweepReserved()
	k.sweep.expire(s)
	k.backlog.expire(s)
}

func (retentionTick) expire(s *shard) {
	k := &s.checkpointer
	s.timers.set(&k.retention, s.now+max(s.options.RetentionInterval/2, 1), k.retainer)
	skip := k.halfway && s.logs.count <= retentionBurst // see retentionQueue
	if k.halfway = !k.halfway; skip {
		return
	}
	for l := range s.logs.all {
		if l.retentionDue() && k.due.admit(l) {
			l.startRetention()
		}
	}
}

// begin takes what the last run left behind of the shard's logs, and arms the clocks.
func (k *checkpointer) begin(s *shard, loaded []segment.CheckpointLog, file pair) {
	k.file = file
	k.setLoaded(loaded)
	s.timers.set(&k.checkpoint, s.now+s.options.CheckpointInterval, k.ticker)
	s.timers.set(&k.retention, s.now+s.options.RetentionInterval/2, k.retainer)
	k.halfway = true
	if s.space.enabled() || s.engine.several() {
		s.timers.set(&s.space.timer, s.now, &s.space)
	}
	s.scrubber.begin()
	s.fileCheck.begin(s)
}

// checkpointOf returns the entry of a log if it is of the manifest's
// generation. Its segment may be gone: what was durable still was.
func (k *checkpointer) checkpointOf(l *Log, m *segment.Manifest) (segment.CheckpointLog, bool) {
	i, ok := k.find(l.id)
	if !ok {
		return segment.CheckpointLog{}, false
	}
	return k.loaded[i].ForManifest(m)
}

// setLoaded takes the entries that the last run left.
func (k *checkpointer) setLoaded(logs []segment.CheckpointLog) {
	k.loaded = logs
	k.found = make(map[LogID]int, len(logs))
	for i := range logs {
		k.found[logs[i].LogID] = i
	}
}

// put takes the last entry of a log that is not open any more, in the place of that of the last run.
func (k *checkpointer) put(entry segment.CheckpointLog) {
	if i, ok := k.find(entry.LogID); ok {
		k.loaded[i] = entry
		return
	}
	k.found[entry.LogID] = len(k.loaded)
	k.loaded = append(k.loaded, entry)
}

// find returns the index in loaded of a log's entry.
func (k *checkpointer) find(id LogID) (int, bool) {
	i, ok := k.found[id]
	return i, ok
}

// wantCheckpoint starts writing a checkpoint unless one is being written.
func (k *checkpointer) wantCheckpoint(s *shard) {
	k.dirty = true
	if s.err != nil || s.closed {
		return
	}
	if k.writing {
		k.again = true // what asks now may not be in the one being written
		return
	}
	k.writing, k.again = true, false
	s.start("checkpoint", func(j *job) {
		err := k.checkpointNow(j)
		k.writing = false
		k.failing = err != nil
		if k.again && err == nil {
			k.wantCheckpoint(s)
		}
		if err != nil && !isClosed(err) {
			// Nothing is lost but time at the next start. The clock tries again.
			k.dirty = true
			if s.now >= k.reportFrom {
				k.reportFrom = s.now + time.Second
				s.logger.Error("the recovery checkpoint cannot be written", "shard", s.number, "error", err)
			}
			s.shortOf(err)
			s.failLimited(err)
		}
	})
}

// requestCheckpoint is wantCheckpoint, and waits until that checkpoint is written or has failed. Later ones may follow without a pause.
func (k *checkpointer) requestCheckpoint(j *job) error {
	written := &j.shard.counters.checkpoints
	enough := written.Load() + 2 // the next one may have been begun already
	k.wantCheckpoint(j.shard)
	return j.until(func() bool { return !k.writing || written.Load() >= enough })
}

// failLimited poisons the logs whose next write waits for the checkpoint that
// could not be written: their users would hear nothing for as long as the
// disk fails. A shortage ends by itself, so they wait on.
func (s *shard) failLimited(cause error) {
	if isShortage(cause) {
		for l := range s.logs.all {
			if !l.writes.limited {
				continue
			}
			if s.closing { // see cannotFlush; earlier, a waiter would only ask for the next checkpoint at once
				l.wakeFlushWaiters()
			}
			s.checkpointer.retry.schedule(s)
		}
		return
	}
	s.failDisk(fmt.Errorf("cannot write the recovery checkpoint: %w", cause))
	for l := range s.logs.all {
		if l.writes.limited {
			l.fail(fmt.Errorf("engine: the next write waits for a checkpoint: %w", cause))
		}
	}
}

// raised is a limit that holds once the checkpoint is durable.
type raised struct {
	file   *segmentFile
	limit  int64
	epochs epochVersion
}

// checkpointNow replaces the checkpoint and returns when that is durable.
func (k *checkpointer) checkpointNow(j *job) error {
	if err := k.lock.lock(j); err != nil {
		return err
	}
	defer k.lock.unlock(j.shard)
	return k.replace(j)
}

// replace replaces the checkpoint file by what is durable now. REQUIRES: lock.
func (k *checkpointer) replace(j *job) error {
	s := j.shard
	q := &s.journal
	k.dirty = false
	oldest := q.oldest()
	if s.faults.trimByWritten.on() {
		oldest = q.oldestUnwritten()
	}
	p := segment.Checkpoint{
		Store: q.store, Run: q.run, From: oldest, FromPosition: int64(q.positionOf(oldest)), Flushed: q.flushedTo,
		Journaling: q.enabled() && !q.closed,
	}
	var limits []raised
	for l := range s.logs.all {
		if l.quarantine != nil {
			continue // its entry of the last run is the evidence: kept below
		}
		entry, f := l.checkpointEntry()
		if s.faults.checkpointAhead.on() {
			entry.Durable = l.next.offset
		}
		if entry.Limit < f.limit {
			f.limit = entry.Limit
		}
		epochs := l.epochVersion()
		if epochs.certain {
			entry.SetEpochHistory(l.storedEpochs())
		}
		limits = append(limits, raised{f, entry.Limit, epochs})
		p.Logs = append(p.Logs, entry)
	}
	for i := range k.loaded {
		l, open := s.names[k.loaded[i].LogID]
		if !open || l.quarantine != nil {
			p.Logs = append(p.Logs, k.loaded[i])
		}
	}
	if s.faults.reuseBeforeCheckpoint.on() {
		q.releaseTo(oldest)
	}
	content := p.Encode()
	if err := s.reserve.replace(j, &k.file, content); err != nil {
		return err
	}
	if err := k.file.settle(j); err != nil {
		return err
	}
	s.reserve.stored = int64(len(content))
	s.counters.checkpoints.Add(1)
	s.short, k.retry.pause = nil, 0
	q.releaseTo(oldest)
	for _, r := range limits {
		l := r.file.log  // the file may be gone: retention can delete the segment in which the fsynced batches end
		if !s.holds(l) { // it was closed or has moved meanwhile
			continue
		}
		r.file.limit = max(r.file.limit, r.limit)
		l.writes.unrecorded, l.writes.epochs = false, r.epochs
		l.wantWrites()
	}
	k.prepareNext(j, int64(len(content)))
	return nil
}

// prepareNext sees that the next checkpoint finds its space, also when there are as many
// logs again by then. Nothing of it is needed now.
func (k *checkpointer) prepareNext(j *job, bytes int64) {
	if k.file.spare >= bytes+disk.BlockBytes/2 {
		return
	}
	if err := k.file.prepare(j, 2*bytes); err != nil && !isFull(err) && !isClosed(err) {
		j.shard.logger.Warn("cannot reserve space for the next checkpoint", "shard", j.shard.number, "error", err)
	}
}

// checkpointEntry describes what is durable of the log, and up to where its
// active writes may go until the next checkpoint.
func (l *Log) checkpointEntry() (segment.CheckpointLog, *segmentFile) {
	at := l.flushed
	if u := l.firstUnnamed(); u != nil && at.offset >= u.BaseOffset {
		for i, f := range l.segments {
			if f == u && i > 0 {
				before := l.segments[i-1]
				at = mark{segment: before, position: before.Bytes, offset: u.BaseOffset}
			}
		}
	}
	f := at.segment
	entry := segment.CheckpointLog{
		LogID: l.id, Gen: l.gen, Segment: f.BaseOffset,
		Position: at.position, Offset: at.offset, Durable: max(at.offset, l.durable), Limit: noLimit, EpochsBelow: l.epochsBelow(),
		AppendedMillis: f.AppendedMillis,
	}
	if l.replication.enabled {
		entry.HighWatermark = min(l.highWatermark, entry.Durable)
	}
	switch {
	case l.settled:
		entry.Limit = max(roundUp(at.position), entry.Position)
	case f.recycled:
		submitted := at.position
		switch {
		case f != l.active:
			submitted = f.Bytes // all of it may be written, and acknowledged before the next checkpoint, whatever is flushed now
		case l.writes.submitted.segment == f:
			submitted = max(submitted, l.writes.submitted.position)
		}
		entry.Limit = max(plan.Limit(submitted, l.side.bytes, f.prepared), entry.Position)
	}
	return entry, f
}

// forget drops the entries of a log that was deleted.
func (k *checkpointer) forget(id LogID) {
	if i, ok := k.find(id); ok {
		last := len(k.loaded) - 1
		k.loaded[i], k.found[k.loaded[last].LogID] = k.loaded[last], i
		k.loaded = k.loaded[:last]
		delete(k.found, id)
	}
	k.dirty = true
}

// remove queues the directory of a deleted log for slow removal.
func (k *checkpointer) remove(s *shard, id LogID, delay time.Duration) {
	k.queue(s, removal{path: id.String() + deletedSuffix, id: id, whole: true, after: s.now + delay, sequence: s.journal.sequence, checkpoints: s.counters.checkpoints.Load()})
}

// removeFile queues one file for slow removal. It goes at once where space is tight: who may have to read it has
// been waited for.
func (k *checkpointer) removeFile(l *Log, path string, bytes int64, delay time.Duration) {
	k.freeing++
	k.queue(l.shard, removal{path: path, bytes: bytes, owner: l, after: l.shard.now + delay})
}

func (k *checkpointer) queue(s *shard, r removal) {
	if k.pending == nil {
		k.pending = make(map[string]int)
	}
	if k.removals.add(r); r.whole {
		k.pending[r.path]++
	}
	if k.removing {
		k.wakeRemovals(s)
		return
	}
	k.removing = true
	s.startWork(stages.Deletion, "remove files", func(j *job) {
		for !k.removals.empty() {
			next, err := k.nextRemoval(j)
			if err == nil {
				err = k.runRemoval(j, next)
			}
			if isClosed(err) {
				break
			}
			if next.whole && err == nil {
				k.queueEmptied(s, next)
			} else {
				k.removalEnded(s, next, err)
			}
		}
		k.removing = false
	})
}

func (k *checkpointer) removalEnded(s *shard, r removal, err error) {
	if !r.whole {
		k.freeing--
	} else if k.pending[r.path]--; k.pending[r.path] == 0 {
		delete(k.pending, r.path)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.logger.Warn("cannot remove a deleted file; retrying at the next startup", "path", r.path, "error", err)
	}
}

// wakeRemovals makes the job that removes look at its queue again.
func (k *checkpointer) wakeRemovals(s *shard) {
	if k.pause.job != nil && !k.pause.fired { // a timer must not outlast the pause
		s.timers.set(&k.pause.timer, s.now, &k.pause)
	}
}

// nextRemoval waits for the first removal whose time comes, and takes it out of the queue.
func (k *checkpointer) nextRemoval(j *job) (removal, error) {
	for {
		r, wait := k.removals.take(j.shard.now, j.shard.spaceIsTight)
		if wait <= 0 {
			return r, nil
		}
		err := k.pause.sleep(j, min(wait, removeLook))
		if k.pause.job = nil; err != nil {
			return removal{}, err
		}
	}
}

func (k *checkpointer) runRemoval(j *job, r removal) error {
	if !r.whole {
		return k.unlinkSlowly(j, r.path, r.bytes, r.owner)
	}
	list := disk.Operation{Kind: disk.ReadDirectory, Path: r.path}
	if err := j.do(&list); err != nil {
		return err
	}
	for _, entry := range list.Entries {
		if err := k.unlinkSlowly(j, r.path+"/"+entry.Name, entry.Bytes, nil); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// queueEmptied leaves a directory to a job of its own, so that a wait for the journal keeps no other files from going.
func (k *checkpointer) queueEmptied(s *shard, r removal) {
	if k.emptied = append(k.emptied, r); len(k.emptied) > 1 {
		return
	}
	s.startWork(stages.Deletion, "remove directories", func(j *job) {
		for ; len(k.emptied) > 0; k.emptied = k.emptied[1:] {
			err := k.removeEmptied(j, k.emptied[0])
			if isClosed(err) {
				return
			}
			k.removalEnded(s, k.emptied[0], err)
		}
	})
}

func (k *checkpointer) removeEmptied(j *job, r removal) error {
	if err := k.gatherDeletions(j, &r); err != nil {
		return err
	}
	// The directory is the proof of the deletion: it must outlive the log's journal entries.
	if err := j.shard.journal.trimBelow(j, r.sequence); err != nil {
		return err
	}
	if err := k.forgetStaged(j, r); err != nil {
		return err
	}
	if err := j.shard.eraseMoveTraces(j); err != nil {
		return err
	}
	if k.pending[r.path] > 1 { // it is now the proof of a later deletion
		return nil
	}
	if err := j.simple(disk.RemoveDirectory, r.path); err != nil {
		return err
	}
	return j.simple(disk.SyncDirectory, ".")
}

// forgetStaged waits until no checkpoint lists a deleted log, because only then are its staged entries ignored.
// The first checkpoint after the deletion may have been begun before it.
func (k *checkpointer) forgetStaged(j *job, r removal) error {
	if s := j.shard; !r.moved && !s.engine.staging.Load() && !s.volume.hadMoves.Load() {
		return nil
	}
	return k.awaitCheckpoints(j, r.checkpoints+2)
}

// awaitCheckpoints writes checkpoints until the shard has written count of them in all.
func (k *checkpointer) awaitCheckpoints(j *job, count int64) error {
	s := j.shard
	for s.counters.checkpoints.Load() < count {
		if s.closing || s.err != nil {
			return ErrClosed
		}
		err := k.requestCheckpoint(j)
		if err == nil && k.failing {
			err = j.sleep(removeLook)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unlinkSlowly removes a file and waits as long as its size asks for, unless the disk is out of space. A large file is first
// truncated in steps, so that commits never wait behind one long discard.
func (k *checkpointer) unlinkSlowly(j *job, path string, bytes int64, owner *Log) error {
	for ; bytes > removeStep && !j.shard.outOfSpace(); bytes -= removeStep {
		if owner != nil && !j.shard.holds(owner) {
			break // a reopened log may use the name again
		}
		if j.do(&disk.Operation{Kind: disk.Shrink, Path: path, Length: bytes - removeStep}) != nil {
			break // the unlink frees the rest
		}
		if err := j.pauseRemoval(removeStep); err != nil {
			return err
		}
	}
	if err := j.simple(disk.Unlink, path); err != nil {
		return err
	}
	j.shard.counters.filesRemoved.Add(1)
	if j.shard.spaceFreed(); j.shard.outOfSpace() {
		return nil
	}
	return j.pauseRemoval(bytes)
}

// pauseRemoval waits after so many bytes were freed. The file system discards them at its next commit, where the scheduler
// cannot measure the cost. So a fixed rate bounds each discard, and the scheduler only gives turns, unless space is running out.
func (j *job) pauseRemoval(bytes int64) error {
	pause := time.Duration(float64(removePause) * float64(bytes) / removeRate)
	if err := j.sleep(max(pause, removePauseMin)); err != nil || j.shard.spaceRunsOut() {
		return err
	}
	return j.awaitTurn(min(bytes, removeStep) / scheduler.DeletionGain)
}

// sleeper resumes a job when a timer fires.
type sleeper struct {
	job   *job
	fired bool
	timer timer
}

func (w *sleeper) expire(s *shard) {
	w.fired = true
	s.wakeJob(w.job)
}

// sleep waits for d.
func (j *job) sleep(d time.Duration) error { return new(sleeper).sleep(j, d) }

// sleep parks j for d without allocating.
func (w *sleeper) sleep(j *job, d time.Duration) error {
	w.job, w.fired = j, false
	j.shard.timers.set(&w.timer, j.shard.now+d, w)
	for !w.fired {
		if err := j.park(); err != nil {
			j.shard.timers.clear(&w.timer)
			return err
		}
	}
	return nil
}

// parseLogID reads what LogID.String wrote.
func parseLogID(name string) (id LogID, ok bool) {
	if len(name) != 2*len(id) {
		return id, false
	}
	n, err := hex.Decode(id[:], []byte(name))
	return id, err == nil && n == len(id) && id.String() == name
}

// A checkpoint lists all logs of a shard. A program that creates, truncates or deletes one log after another would pay
// for one each time, so Options.AmortizeCheckpoints makes such operations share them.

// amortizedFrom is the size of a checkpoint from which deletions wait for each other.
const amortizedFrom = 16 << 10

// defersCheckpoint reports whether the log should stay in the journal, because its next segment write would need a
// checkpoint that is larger than the write. The next trim of the journal writes one for all such logs.
func (l *Log) defersCheckpoint() bool {
	s := l.shard
	return s.options.AmortizeCheckpoints && (l.writes.unrecorded || l.awaitsEpochCheckpoint()) && l.unsubmitted() < s.reserve.stored
}

// manifestCoversEpochs reports whether the log was truncated since the last checkpoint, and its manifest has every epoch.
// Recovery then takes the epochs from the manifest alone: see segment.CheckpointLog.EpochHistory.
func (l *Log) manifestCoversEpochs() bool {
	recorded := l.writes.epochs
	return l.shard.options.AmortizeCheckpoints && recorded.enabled && recorded.gen < l.gen && l.epochVersion().certain && !l.hasUnsavedEpochs()
}

// gatherDeletions waits for further deletions before the one at hand trims the journal, and lets that trim cover them.
func (k *checkpointer) gatherDeletions(j *job, r *removal) error {
	s := j.shard
	if !s.options.AmortizeCheckpoints || s.reserve.stored < amortizedFrom || s.journal.liveFrom >= r.sequence {
		return nil
	}
	err := j.sleep(s.options.CheckpointInterval)
	r.sequence = s.journal.sequence
	return err
}

// dropOutdatedCheckpoint stops relying on the checkpoint's limit and recent epochs if the batches at from show that it is
// older than the segment, as after a restore. Its durable end still holds. read is what the scan has read at from.
// REQUIRES: the journal does not have the batch at from.
func (r *recovery) dropOutdatedCheckpoint(j *job, f *segmentFile, from mark, read record.Batch) (dropped bool, err error) {
	c := &r.checkpoint
	if r.hasCheckpoint && (c.Unproven || from.offset < c.Durable) {
		return false, nil
	}
	limit := f.prepared
	if r.hasCheckpoint && c.Segment == f.BaseOffset {
		limit = min(limit, c.Limit)
	}
	hasHeader := len(read) >= record.HeaderBytes && read.Magic() == record.Magic && read.BaseOffset() == from.offset
	if !hasHeader && (from.position+record.HeaderBytes <= limit || limit == f.prepared) {
		return false, nil // most logs end so, which must cost no read
	}
	// Corruption may raise the epoch of one batch, but not those of several and of all that follow them.
	next, lowest := from.offset, Epochs(r.epochs).Last()+1
	var w walker
	_, _, err = w.walk(j, f, from.position, f.prepared, func(batch record.Batch, at int64) bool {
		if batch.BaseOffset() != next {
			return false
		}
		passesLimit, newEpoch := at+int64(len(batch)) > limit, r.epochsComplete && batch.LeaderEpoch() >= lowest
		if at == from.position {
			lowest = batch.LeaderEpoch()
		}
		next, dropped = batch.LastOffset()+1, passesLimit || newEpoch && at > from.position
		return newEpoch && !passesLimit
	})
	if err != nil {
		return false, err
	}
	if w.release(); dropped {
		r.epochsComplete, c.Recent, c.Limit = false, nil, noLimit
		r.log.shard.logger.Warn("the recovery checkpoint is older than a log: scanning the rest without it", "log", r.log.label, "from", from.offset)
	}
	return dropped, nil
}

const checkpointRetryMin = 100 * time.Millisecond

// checkpointRetry repeats a checkpoint that writes wait for after a shortage. The pause doubles until the periodic
// checkpoint comes sooner.
type checkpointRetry struct {
	pause time.Duration // 0 after a success
	timer timer
}

func (r *checkpointRetry) expire(s *shard) {
	if r.pause > 0 {
		r.pause *= 2
		s.checkpointer.wantCheckpoint(s)
	}
}

func (r *checkpointRetry) schedule(s *shard) {
	if r.pause = max(r.pause, checkpointRetryMin); r.pause < s.options.CheckpointInterval {
		s.timers.set(&r.timer, s.now+r.pause, r)
	}
}

// A batch's checksum does not cover its leader epoch, so a segment gets no batch before the shard's checkpoint has that
// epoch (rule 19). The journal and the staging file need not wait: their checksums cover it.
//
// A restored checkpoint may lack the newest epochs. Recovery drops its history if, above its durable end, two or more
// intact batches in a row have later epochs and no batch of a known epoch follows them. A single such batch looks like
// corruption and is quarantined.

// EnableEpochCheckpoints makes recovery independent of the leader epochs in batch headers. Older releases cannot read
// such checkpoints, so the caller must first make sure that they reject the directory. It stays on after a restart.
func (e *Engine) EnableEpochCheckpoints() { e.epochCheckpoints.Store(true) }

// epochVersion identifies a state of an open log's epochs, which only grow within a generation.
type epochVersion struct {
	enabled bool
	certain bool // no epoch is a guess
	gen     uint64
	last    int32
}

func (l *Log) epochVersion() epochVersion {
	if !l.shard.engine.epochCheckpoints.Load() {
		return epochVersion{}
	}
	r := &l.replication
	guessed := len(l.side.epochsGuessed) > 0 || r.epochUnconfirmed && (r.enabled || l.epochLead < 0)
	return epochVersion{enabled: true, certain: !guessed, gen: l.gen, last: l.lastEpoch()}
}

// awaitsEpochCheckpoint reports whether segment writes must wait for a checkpoint. They also do after the log is
// opened, because the old entry may have epochs whose batches were lost.
func (l *Log) awaitsEpochCheckpoint() bool {
	return l.writes.epochs != l.epochVersion() && !l.manifestCoversEpochs()
}

// storedEpochs returns the epochs that a recovery may need: those from the durable start offset on.
func (l *Log) storedEpochs() []segment.Epoch {
	if len(l.side.epochsPruned) == 0 {
		return l.epochs
	}
	return slices.Concat(l.side.epochsPruned, l.epochs)
}

// loadCheckpoint takes the log's checkpoint entry and its epoch history.
func (r *recovery) loadCheckpoint() {
	r.checkpoint, r.hasCheckpoint = r.log.shard.checkpointer.checkpointOf(r.log, r.manifest)
	r.epochs, r.epochsComplete = r.checkpoint.EpochHistory(r.manifest)
}

// noteReplayedEpoch takes the epoch of a batch from the journal, which may be newer than the checkpoint.
func (r *recovery) noteReplayedEpoch(batch record.Batch) {
	if r.epochsComplete && (epochAt(r.epochs, batch.BaseOffset()+1) != batch.LeaderEpoch() || epochAt(r.epochs, batch.LastOffset()+1) != batch.LeaderEpoch()) {
		r.epochs = segment.WithEpoch(r.epochs, segment.Epoch{Epoch: batch.LeaderEpoch(), Start: batch.BaseOffset()})
	}
}

// keepEpochHistory passes the history on to the checkpoint entry that replaces the journal.
func (r *recovery) keepEpochHistory() {
	if r.epochsComplete {
		r.logReplay.result.SetEpochHistory(r.epochs)
	}
}

// dropOutdatedEpochs makes recovery read epochs from the batch headers if a checkpoint is lost or was replaced by an
// older one. The remaining entries may then be older than the segments, because logs move between shards.
func (m *journalReplay) dropOutdatedEpochs() {
	if len(m.unreliableCheckpoints()) > 0 {
		for i := range m.shard.checkpointer.loaded {
			m.shard.checkpointer.loaded[i].Recent = nil
		}
	}
}

// epochSavePause spreads the manifest writes of a shard after a failover of many partitions.
const epochSavePause = 100 * time.Millisecond

// epochSaver writes new leader epochs to the manifests in the background. That keeps the checkpoint small. Without
// EnableEpochCheckpoints only the batches have them until then, outside their checksums.
type epochSaver struct {
	queue logList
	timer timer
}

// start queues the logs with unsaved epochs, unless the previous round is still running.
func (e *epochSaver) start(s *shard) {
	if e.queue.count > 0 {
		return
	}
	for l := range s.logs.all {
		if l.hasUnsavedEpochs() {
			e.queue.push(l)
		}
	}
	e.schedule(s)
}

func (e *epochSaver) schedule(s *shard) {
	pause := epochSavePause
	if s.saturated() || s.stage.large() { // each save commits the metadata of all busy files, twice
		pause *= 20
	}
	if e.queue.count > 0 {
		s.timers.set(&e.timer, s.now+pause, e)
	}
}

func (e *epochSaver) expire(s *shard) {
	for e.queue.count > 0 {
		l := e.queue.pop()
		if s.owns(l) && !s.closing && l.hasUnsavedEpochs() && l.lastEpochIsDurable() && !s.outOfSpace() {
			l.remember()
			break
		}
	}
	e.schedule(s)
}

func (l *Log) hasUnsavedEpochs() bool { return !slices.Equal(l.epochs, l.side.epochsSaved) }

// lastEpochIsDurable reports whether a batch of the last epoch would survive a crash. Older releases lack forgetLostEpochs.
func (l *Log) lastEpochIsDurable() bool { return l.epochAt(l.durable) == l.lastEpoch() }

// forgetLostEpochs removes the epochs whose batches a crash has lost from the manifest. Their offsets may get another
// epoch now, which the next recovery would take for corruption.
func (r *recovery) forgetLostEpochs(j *job) error {
	l := r.log
	if l.quarantine != nil || !slices.ContainsFunc(l.side.epochsSaved, func(e segment.Epoch) bool { return e.Start >= l.next.offset }) {
		return nil
	}
	return r.replaceManifest(j)
}

// removalQueue holds the pending removals, each list in the order in which they are due.
type removalQueue struct{ files, directories []removal }

func (q *removalQueue) empty() bool { return len(q.files)+len(q.directories) == 0 }

func (q *removalQueue) add(r removal) {
	list := &q.files
	if r.whole {
		list = &q.directories
	}
	at := sort.Search(len(*list), func(i int) bool { return (*list)[i].after > r.after })
	*list = slices.Insert(*list, at, r)
}

// take removes and returns a removal that is due, or else returns a positive wait. When space is tight, all
// are due at once. REQUIRES: the queue is not empty.
func (q *removalQueue) take(now time.Duration, tight func() bool) (r removal, wait time.Duration) {
	list := &q.files
	if len(q.files) == 0 || len(q.directories) > 0 && q.directories[0].after < q.files[0].after {
		list = &q.directories
	}
	if r = (*list)[0]; r.after > now && !tight() {
		return removal{}, r.after - now
	}
	(*list)[0], *list = removal{}, (*list)[1:]
	return r, 0
}

// rootSync lets the logs that are created or deleted at the same time share an fsync of the shard's directory.
type rootSync struct {
	lock    jobLock
	started uint64
	ended   uint64
	failed  uint64 // the number of the last one that failed
	err     error  // of that one
}

// sync returns after an fsync that began after the call.
func (r *rootSync) sync(j *job) error {
	needed := r.started + 1
	if err := r.lock.lock(j); err != nil {
		return err
	}
	defer r.lock.unlock(j.shard)
	if r.ended < needed {
		r.started++
		if err := j.simple(disk.SyncDirectory, "."); err != nil {
			r.failed, r.err = r.started, err
		}
		r.ended = r.started
	}
	if r.failed >= needed {
		return r.err
	}
	return nil
}
