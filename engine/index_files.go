package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

const (
	// sideBytes is how many bytes a log appends between two saves of its side
	// state, and so about what recovery has to read of a busy log.
	sideBytes = 64 << 20
	// sideBytesSmall is up to how much a log that closes leaves to be read when it is opened
	// again: less than its side files cost. (Measured at 10,000 logs of 5 KiB: 10 s of a
	// close went into 30,000 small files.)
	sideBytesSmall = 256 << 10
	// snapshotsKept is how many snapshots stay: a damaged one costs a longer
	// replay, not one of the whole log.
	snapshotsKept = 2
	// sideFileBytesMax bounds what is read as an index or snapshot.
	sideFileBytesMax = 256 << 20
	// metaRetry is how long a job that found the disk full waits.
	metaRetry = time.Second
)

// logSide is the state of a log's side files: indexes, snapshots, names (rule 12).
type logSide struct {
	log         *Log
	bytes       int64 // appended since the last save began
	saving      bool
	unsaved     bool // the last save found no space
	retain      bool // retention waits for a save
	sealing     bool
	naming      bool
	unnamed     error           // the lack of space for which a segment has no name; nil for none
	epochsSaved []segment.Epoch // those that the manifest has
	saved       mark            // what the last save covers; no segment when there is none
	snapshots   []int64
	remembered  int64 // offset of the newest snapshot that a start can surely use; 0 when there is none
	missedBelow int64 // end of the last range that the replica was not shown; see Log.miss
	retry       timer
	earlyFrom   time.Duration // see sideBacklog

	indexLock     jobLock // held while an index is written, because writers share its temporary name; taken after metaLock
	snapshotLock  jobLock // held while a large snapshot is written; taken before metaLock
	snapshotBytes int64   // size of the last snapshot if that was large, else 0
	swept         int64   // entries that sweeps have freed since the last save began
	patches       uint64  // counts the repairs that may have invalidated snapshots

	epochsGuessed []OffsetRange   // see EpochGuess
	epochsPruned  []segment.Epoch // below a start offset that is not durable yet
}

// expire goes on with what a full disk held up.
func (x *logSide) expire(*shard) {
	if x.log.usable() == nil {
		x.log.nameSegments()
		x.log.flushMoved()
		x.log.startRetention()
	}
}

func (l *Log) retryMeta() {
	l.side.log = l
	l.shard.timers.set(&l.side.retry, l.shard.now+metaRetry, &l.side)
}

// metaEnded takes the end of a job on side files: what a full disk or a lack of
// file descriptors held up is tried again, anything else poisons the log.
func (l *Log) metaEnded(what string, err error) {
	switch {
	case err == nil || isClosed(err) || l.usable() != nil:
	case isShortage(err):
		if s := l.shard; s.now >= s.checkpointer.warnAt { // every log of a full disk retries each second
			s.checkpointer.warnAt = s.now + noSpaceRepeat
			s.logger.Warn("no space or no file descriptor: "+what+" waits", "log", l.label, "error", err)
		}
		if isFull(err) {
			l.shard.askForSpace()
		}
		l.retryMeta()
	default:
		l.fail(err)
	}
}

// flushMoved is called when more of the log is durable: segments may be sealed,
// side state saved, and jobs that wait for it go on.
func (l *Log) flushMoved() {
	l.shard.checkpointer.dirty = true
	l.wakeFlushWaiters()
	if l.opening() {
		// Recovery writes manifests too, and has neither flushed what it accepted
		// nor given the replica its state: no time for a seal or a snapshot.
		return
	}
	if !l.side.sealing && l.sealable() != nil {
		l.side.sealing = true
		l.runMeta("seal", func(j *job) error { return l.runSeal(j, l.savesAtRoll()) }, func() { l.side.sealing = false })
		return
	}
	if !l.side.saving && l.side.bytes >= l.side.saveInterval() && !l.shard.queue.defersSave(l) {
		l.startSave()
	}
}

func (l *Log) startSave() {
	l.side.saving = true
	l.side.bytes = 0
	l.runMeta("save", func(j *job) error { return l.save(j) }, func() {
		l.side.saving = false
		if l.side.retain {
			l.side.retain = false
			l.startRetention()
		}
	})
}

// runMeta starts a job on the log's side files.
func (l *Log) runMeta(what string, run func(j *job) error, ended func()) {
	l.hold(holdJob)
	l.shard.start(what+" "+l.label, func(j *job) {
		err := l.metaLock.lock(j)
		if err == nil {
			if err = l.usable(); err == nil {
				err = run(j)
			}
			l.metaLock.unlock(l.shard)
		}
		l.release(holdJob)
		ended()
		l.metaEnded(what, err)
	})
}

func (l *Log) wakeFlushWaiters() {
	for i, j := range l.flushWaiters {
		l.flushWaiters[i] = nil
		l.shard.wakeJob(j)
	}
	l.flushWaiters = l.flushWaiters[:0]
}

// waitDurable waits until everything below offset is durable.
func (l *Log) waitDurable(j *job, offset int64) error {
	for l.durable < offset {
		if err := l.usable(); err != nil {
			return err
		}
		l.lazy.wanted = true
		l.shard.stage.expire(l.shard)
		l.shard.journal.flushNow()
		l.flushWaiters = append(l.flushWaiters, j)
		if err := j.park(); err != nil {
			return err
		}
	}
	return nil
}

// waitFlushed waits until everything below offset is durable in the segments.
func (l *Log) waitFlushed(j *job, offset int64) error {
	s := l.shard
	for l.flushed.offset < offset || l.durable < offset {
		if err := l.usable(); err != nil {
			return err
		}
		if err := l.cannotFlush(offset); err != nil {
			return err
		}
		l.lazy.wanted = true
		l.settleTo = max(l.settleTo, offset)
		if s.journal.enabled() {
			s.journal.pace.demand(l, offset)
		}
		s.commit.want(l)
		l.flushWaiters = append(l.flushWaiters, j)
		if err := j.park(); err != nil {
			return err
		}
	}
	return nil
}

// cannotFlush says which lack of space keeps a log that closes from having everything below
// offset in its segments: what nobody was told is durable, in a segment without a name, or what the
// journal has.
func (l *Log) cannotFlush(offset int64) error {
	s := l.shard
	switch {
	case !s.closing:
		return nil
	case l.writes.limited:
		return s.short
	}
	if u := l.firstUnnamed(); u != nil && l.side.unnamed != nil && offset > u.BaseOffset {
		return l.side.unnamed
	}
	return nil
}

// waitUnlocked is waitFlushed for a holder of metaLock. It lets go of it
// meanwhile: what it waits for may be a segment's name, which takes the lock.
func (l *Log) waitUnlocked(j *job, offset int64) error {
	if l.flushed.offset >= offset && l.durable >= offset {
		return nil
	}
	l.metaLock.unlock(l.shard)
	err := l.waitFlushed(j, offset)
	if lockErr := l.metaLock.lock(j); lockErr != nil {
		return lockErr
	}
	return err
}

// sealable returns the first segment that is complete and durable and not
// sealed yet, or nil.
func (l *Log) sealable() *segmentFile {
	// Only before a segment with a durable name: the last one in a manifest is never sealed.
	unsealed := l.unsealed()
	if len(unsealed) < 2 || unsealed[0] == l.active || !unsealed[1].named {
		return nil
	}
	if f := unsealed[0]; f.NextOffset <= l.flushed.offset && f.NextOffset <= l.durable || l.shard.faults.sealBeforeFlush.on() {
		return f
	}
	return nil
}

// runSeal writes the indexes of complete segments and then calls them sealed in
// the manifest: from then on recovery does not read them. REQUIRES: metaLock.
func (l *Log) runSeal(j *job, save bool) error {
	for f := l.sealable(); f != nil; f = l.sealable() {
		if err := l.saveEpochs(j); err != nil {
			return err
		}
		index, timeIndex := f.index.Encode()
		if err := l.writeIndexIfRoom(j, f, index, timeIndex); err != nil {
			return err
		}
		if err := l.syncDirectory(j); err != nil {
			return err
		}
		f.Sealed = true
		if err := l.writeManifest(j); err != nil {
			f.Sealed = false
			return err
		}
		l.shard.indexes.add(f)
	}
	if !save {
		return nil
	}
	err := l.save(j)
	if err == nil && l.usable() == nil && l.sealable() != nil { // completed during the save
		l.retryMeta()
	}
	return err
}

// saveEpochs makes sure that the manifest has every epoch: an index lets
// recovery skip the batches in which it would find them. REQUIRES: metaLock.
func (l *Log) saveEpochs(j *job) error {
	if !l.hasUnsavedEpochs() {
		return nil
	}
	return l.writeManifest(j)
}

func (l *Log) writeIndex(j *job, f *segmentFile, index, timeIndex []byte) error {
	if err := l.side.indexLock.lock(j); err != nil {
		return err
	}
	defer l.side.indexLock.unlock(j.shard)
	for _, file := range [...]struct {
		suffix  string
		content []byte
	}{{segment.IndexSuffix, index}, {segment.TimeIndexSuffix, timeIndex}} {
		name := f.Name(file.suffix)
		err := j.replaceSideFile(l.directory, name, file.content)
		if errors.Is(err, errOvertaken) {
			return cmp.Or(l.unlink(j, name+segment.NewSuffix), err)
		}
		if err != nil {
			return fmt.Errorf("engine: write the index of %s: %w", l.label, err)
		}
	}
	return nil
}

// writeIndexIfRoom is writeIndex for a complete segment. A full disk does without: who needs the index makes it from the segment,
// and what waited for it would keep compaction from making room.
func (l *Log) writeIndexIfRoom(j *job, f *segmentFile, index, timeIndex []byte) error {
	err := l.writeIndex(j, f, index, timeIndex)
	if isFull(err) {
		err = errors.Join(l.removeIndexFiles(j, f),
			l.unlink(j, f.Name(segment.IndexSuffix)+segment.NewSuffix), l.unlink(j, f.Name(segment.TimeIndexSuffix)+segment.NewSuffix))
	}
	return err
}

// save writes index and snapshot as of now, once everything below is durable.
// REQUIRES: metaLock.
func (l *Log) save(j *job) (err error) {
	defer func() { l.side.unsaved = isShortage(err) }()
	f, offset := l.active, l.next.offset
	ofLog, ofSegment := l.view(), l.viewOf(f)
	if l.next == l.side.saved || l.shard.closing && l.side.bytes < sideBytesSmall {
		return nil
	}
	covered, incomplete := l.next, l.incomplete()
	index, timeIndex := f.index.Encode()
	state, patches := l.captureState(), l.side.patches
	l.side.swept, l.side.earlyFrom = 0, l.shard.now+backlogSpacing
	if err := l.waitUnlocked(j, offset); err != nil {
		return err
	}
	if ofSegment.overtaken() {
		return nil
	}
	if err := l.saveEpochs(j); err != nil {
		return err
	}
	if err := l.writeIndex(j, f, index, timeIndex); err != nil || incomplete {
		return err
	}
	outdated := func() bool { return ofLog.overtaken() || l.side.patches != patches || l.side.saved.offset > offset }
	if err := l.writeSnapshot(j, offset, state, outdated); errors.Is(err, errSnapshotOutdated) {
		return nil
	} else if err != nil {
		return fmt.Errorf("engine: write the snapshot of %s: %w", l.label, err)
	}
	if !l.shard.flushesLater {
		if err := l.syncDirectory(j); err != nil {
			return err
		}
		l.side.remembered = offset
	}
	l.side.saved, l.side.bytes = covered, min(l.side.bytes, max(l.next.total-covered.total, 0))
	if n := len(l.side.snapshots); n == 0 || l.side.snapshots[n-1] < offset {
		l.side.snapshots = append(l.side.snapshots, offset)
	}
	for len(l.side.snapshots) > snapshotsKept {
		if err := l.removeSnapshot(j, l.side.snapshots[0]); err != nil {
			return err
		}
		l.side.snapshots = l.side.snapshots[1:]
	}
	return nil
}

// remembers says that a restart needs nothing from below offset for the replica's side state. A lack of space, which keeps
// snapshots from being written, must not keep retention from making room: then it is said of everything.
func (l *Log) remembers(offset int64) bool {
	return l.side.remembered >= offset || l.side.unsaved || l.side.unnamed != nil || l.shard.short != nil || l.incomplete()
}

func (l *Log) removeSnapshot(j *job, offset int64) error {
	return l.unlink(j, segment.FileName(offset, segment.SnapshotSuffix))
}

// unlink removes a file of the log; it is no error when it is not there.
func (l *Log) unlink(j *job, name string) error {
	err := j.simple(disk.Unlink, l.directory+"/"+name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// loadIndex reads the index of f, or returns nil when there is none that can be used.
func (l *Log) loadIndex(j *job, f *segmentFile) *segment.Index {
	var content [2][]byte
	err := j.within(l.viewOf(f), func() (err error) {
		for i, suffix := range [...]string{segment.IndexSuffix, segment.TimeIndexSuffix} {
			if content[i], err = j.readFile(l.directory+"/"+f.Name(suffix), sideFileBytesMax); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errOvertaken) {
			l.shard.logger.Warn("an index cannot be read and is rebuilt", "log", l.label, "segment", f.BaseOffset, "error", err)
		}
		return nil
	}
	x, err := segment.DecodeIndex(f.BaseOffset, content[0], content[1])
	if err != nil {
		l.shard.logger.Warn("an index is damaged and is rebuilt", "log", l.label, "segment", f.BaseOffset, "error", err)
		return nil
	}
	return x
}

// indexOf returns the index of f, from memory, from its files, or by reading
// the segment. The error may be errOvertaken.
func (l *Log) indexOf(j *job, f *segmentFile) (*segment.Index, error) {
	if f.index != nil {
		l.shard.indexes.touch(f)
		return f.index, nil
	}
	var x *segment.Index
	err := j.within(l.viewOf(f), func() (err error) {
		x = l.loadIndex(j, f)
		if x != nil && (x.Position != f.Bytes || x.NextOffset != f.NextOffset) {
			l.shard.logger.Warn("an index does not cover its segment and is rebuilt", "log", l.label, "segment", f.BaseOffset)
			x = nil
		}
		if x == nil {
			x, err = l.rebuildIndex(j, f)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if f.index == nil {
		f.index = x
		l.shard.indexes.add(f)
	}
	return x, nil
}

// rebuildIndex reads the whole segment. Damage in the middle ends the index there, and
// with it what can be told of the rest.
func (l *Log) rebuildIndex(j *job, f *segmentFile) (x *segment.Index, err error) {
	err = j.within(l.viewOf(f), func() error {
		c, err := l.followChain(j, f, nil, f.Bytes)
		if err != nil {
			return unreadable(f, c.index.Position, err)
		}
		x = c.index
		if x.Position < f.Bytes {
			_ = l.noteCorruptRange(f, mark{position: x.Position, offset: x.NextOffset}, f.end(), c.reason)
			return nil
		}
		l.shard.counters.indexesRebuilt.Add(1)
		l.storeIndex(j, f, x)
		return nil
	})
	return x, err
}
