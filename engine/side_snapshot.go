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

// errSnapshotOutdated says that a truncation, a repair or a newer snapshot came first.
var errSnapshotOutdated = errors.New("engine: the snapshot is outdated")

// saveInterval returns how many bytes are appended between two periodic saves. It limits their write amplification.
func (x *logSide) saveInterval() int64 { return max(sideBytes, 8*x.snapshotBytes) }

// writeSnapshot stores state as the snapshot of offset. REQUIRES: metaLock, which it may release for a while.
func (l *Log) writeSnapshot(j *job, offset int64, state capturedState, outdated func() bool) error {
	name := segment.FileName(offset, segment.SnapshotSuffix)
	encode := func() []byte { return (&segment.Snapshot{Offset: offset, State: state.encode()}).Encode() }
	if state.frozen == nil {
		l.side.snapshotBytes = 0
		return j.replaceSideFile(l.directory, name, encode())
	}
	l.metaLock.unlock(l.shard)
	if err := l.side.snapshotLock.lock(j); err != nil {
		return err
	}
	defer l.side.snapshotLock.unlock(l.shard)
	temporary := name + ".large" + segment.NewSuffix // not the name that holders of metaLock use
	var content []byte
	err := j.offload(func() error {
		content = encode()
		return nil
	})
	if l.side.snapshotBytes = int64(len(content)); err == nil {
		err = j.writeInPieces(l.directory+"/"+temporary, content)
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

// writeInPieces creates a side file with small writes, so that commits do not queue behind one large write.
func (j *job) writeInPieces(path string, content []byte) (err error) {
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
	}
	return j.flush(file)
}
