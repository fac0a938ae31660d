package engine

import (
	"cmp"
	"errors"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// A large snapshot is encoded off the shard and written without metaLock, which the log needs to commit into a new
// segment. Only the final rename takes the lock, after a check that the snapshot still describes the log.

const (
	// snapshotSpacing is how many times its own size a log appends before a large snapshot is replaced.
	snapshotSpacing = 8
	// Sweeps cause a save once they have freed sweptMin entries, and one for every sweptBytes of the last snapshot.
	// That is a quarter of the producers if each has one batch.
	sweptMin   = 1024
	sweptBytes = 192
)

// errSnapshotOutdated says that a truncation, a repair or a newer snapshot came first.
var errSnapshotOutdated = errors.New("engine: the snapshot is outdated")

// saveInterval returns how many bytes are appended between two periodic saves. It limits their write amplification.
func (x *logSide) saveInterval() int64 { return max(sideBytes, snapshotSpacing*x.snapshotBytes) }

// savesAtRoll reports whether a roll saves the side state. Recovery can replay sealed segments, and retention asks for
// the snapshot that it needs. Compaction does not: it keeps all transaction markers after the oldest snapshot.
func (l *Log) savesAtRoll() bool {
	x := &l.side
	hasLargeSnapshot := x.snapshotBytes > 0 && x.saved.segment != nil && !x.unsaved
	isRecent := l.next.total-x.saved.total < snapshotSpacing*x.snapshotBytes
	return !hasLargeSnapshot || !isRecent || l.config.Compact || l.replica.Freeze() == nil
}

// noteSwept replaces a snapshot that holds many freed entries. A restart would load them again, and cannot drop them
// while expiry is paused.
func (l *Log) noteSwept(entries int) {
	x := &l.side
	if x.swept += int64(entries); x.swept < max(sweptMin, x.snapshotBytes/sweptBytes) {
		return
	}
	busy := x.saving || x.sealing || l.moving() || l.opening() || l.shard.closing
	if !busy && l.usable() == nil {
		x.saved = mark{}
		l.startSave()
	}
}

// snapshotFile returns the content of the snapshot of offset.
func (c capturedState) snapshotFile(offset int64) []byte {
	return (&segment.Snapshot{Offset: offset, State: c.encode()}).Encode()
}

// encodeOffShard is snapshotFile for a frozen state.
func (j *job) encodeOffShard(state capturedState, offset int64) (content []byte, err error) {
	err = j.offload(func() error {
		content = state.snapshotFile(offset)
		return nil
	})
	return content, err
}

// writeSnapshot stores state as the snapshot of offset. REQUIRES: metaLock, which it may release for a while.
func (l *Log) writeSnapshot(j *job, offset int64, state capturedState, outdated func() bool) error {
	name := segment.FileName(offset, segment.SnapshotSuffix)
	if state.frozen == nil {
		l.side.snapshotBytes = 0
		return j.replaceSideFile(l.directory, name, state.snapshotFile(offset))
	}
	l.metaLock.unlock(l.shard)
	if err := l.side.snapshotLock.lock(j); err != nil {
		return err
	}
	defer l.side.snapshotLock.unlock(l.shard)
	temporary := name + ".large" + segment.NewSuffix // not the name that holders of metaLock use
	content, err := j.encodeOffShard(state, offset)
	if l.side.snapshotBytes = int64(len(content)); err == nil {
		err = j.writeIfRoom(l.directory+"/"+temporary, content)
	}
	if lockErr := l.metaLock.lock(j); lockErr != nil {
		return lockErr
	}
	if err == nil && outdated() {
		err = errSnapshotOutdated
	}
	if err == nil {
		err = j.rename(l.directory+"/"+temporary, l.directory+"/"+name)
	}
	if err != nil {
		return cmp.Or(l.unlink(j, temporary), err)
	}
	return nil
}

// writeIfRoom is writeInPieces that leaves half of the free-space minimum.
func (j *job) writeIfRoom(path string, content []byte) error {
	space, unwritten := &j.shard.space, int64(len(content))
	if err := space.borrow(j, unwritten); err != nil {
		return err
	}
	defer func() { space.give(unwritten) }()
	return j.writeInPieces(path, content, func(bytes int64) {
		space.give(bytes) // the file system counts them now
		unwritten -= bytes
	})
}

// writeInPieces creates a side file with small writes, so that commits do not queue behind one large write.
func (j *job) writeInPieces(path string, content []byte, wrote func(bytes int64)) (err error) {
	file, _, err := j.open(path, disk.Create|disk.Truncate)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, j.close(file)) }()
	aligned, position := disk.AlignedBytes(scratchBytesMax), int64(0)
	for piece := range slices.Chunk(content, len(aligned)) {
		if err := j.writeAll(file, aligned[:copy(aligned, piece)], position); err != nil {
			return err
		}
		position += int64(len(piece))
		wrote(int64(len(piece)))
	}
	return j.flush(file)
}
