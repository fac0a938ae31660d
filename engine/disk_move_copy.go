package engine

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"math"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
)

// errCopyOutdated ends a round because a file changed under it.
var errCopyOutdated = errors.New("engine: a file changed while it was copied")

// fileVersion identifies the content of one of a log's files. A segment only grows while its version stays the same,
// and any other file is unchanged, or replaced by an equivalent snapshot. Preallocated space and spare files are not copied.
type fileVersion struct {
	name     string
	segment  *segmentFile // nil for a snapshot
	records  bool         // the segment itself, not an index
	revision uint64       // segmentFile.revision; of a snapshot, the log's generation
	saved    int64        // of the index of an unsealed segment: 1 + the offset of the last save
	patches  uint64       // of a snapshot: logSide.patches
}

// fileCopy is the state of a file on the target.
type fileCopy struct {
	fileVersion
	view    view // when the round began; the reads run in other jobs, so they are within none
	created bool
	done    int64  // bytes copied
	partial []byte // of the block in which they end
	check   batchCheck
	// damaged says that the source failed the check once. Corruption on the disk is copied as it is, but a read that
	// goes wrong must not replace good data, so each chunk is then read twice.
	damaged bool
	corrupt bool // it failed the check again, and has been reported
}

// fileVersions lists the files that make up the log, except log.meta. Some side files may not exist.
func (l *Log) fileVersions() (files []fileVersion) {
	for _, f := range l.segments {
		if !f.named {
			break
		}
		files = append(files, fileVersion{name: f.name, segment: f, records: true, revision: f.revision})
		for _, suffix := range [...]string{segment.IndexSuffix, segment.TimeIndexSuffix} {
			index := fileVersion{name: f.Name(suffix), segment: f, revision: f.revision}
			if !f.Sealed {
				index.saved = l.side.saved.offset + 1
			}
			files = append(files, index)
		}
	}
	for _, offset := range l.side.snapshots {
		files = append(files, fileVersion{name: segment.FileName(offset, segment.SnapshotSuffix), revision: l.gen, patches: l.side.patches})
	}
	return files
}

// remaining returns the bytes of the log that the target lacks.
func (m *dirMove) remaining() (bytes int64) {
	for _, f := range m.log.segments {
		bytes += f.Bytes
		if c := m.copies[f.name]; c != nil && c.segment == f && c.revision == f.revision {
			bytes -= c.done
		}
	}
	return bytes
}

// copyRound brings the target up to what the segments hold now. The files are synced, their directory is not.
func (m *dirMove) copyRound(j *job) error {
	l := m.log
	if err := m.await(j, moveStall, func() bool { return !l.truncating() }); err != nil {
		return err
	}
	// A busy log soon replaces its snapshots and its last indexes. On a slow disk, they would cost each round seconds.
	busy := m.copies != nil && m.remaining() > pauseBytes
	defersSideFiles := busy && m.held == nil && m.hasSlowDisk()
	files := l.fileVersions()
	old := m.copies
	m.copies = make(map[string]*fileCopy, len(files))
	var kept int64
	for _, v := range files {
		c := old[v.name]
		if c != nil && c.fileVersion == v {
			delete(old, v.name)
		} else {
			c = &fileCopy{fileVersion: v}
		}
		c.view = l.view()
		if v.segment != nil {
			c.view = l.viewOf(v.segment)
		}
		if m.copies[v.name] = c; v.records {
			kept += c.done
		}
	}
	m.copiedBytes.Store(kept)
	for _, name := range slices.Sorted(maps.Keys(old)) {
		path := m.futurePath(name)
		if err := m.on(j, &m.target, func(j *job) error { return j.simple(disk.Unlink, path) }); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	var outdated error
	for _, v := range files {
		if defersSideFiles && !v.records && (v.segment == nil || !v.segment.Sealed) {
			continue
		}
		switch err := m.copyFile(j, m.copies[v.name]); {
		case errors.Is(err, errCopyOutdated):
			outdated = err // the other files still make progress
		case err != nil:
			return err
		}
	}
	return outdated
}

func (m *dirMove) futurePath(name string) string {
	return m.name.In(segment.MoveFuture).String() + "/" + name
}

// copyFile copies what the target lacks of one file.
func (m *dirMove) copyFile(j *job, c *fileCopy) error {
	l := m.log
	if c.view.overtaken() {
		return errCopyOutdated
	}
	var end int64
	if c.records {
		end = l.storedEnd(c.segment)
	}
	if c.created && end <= c.done {
		return nil
	}
	path := l.directory + "/" + c.name
	var size int64
	err := m.on(j, &m.source, func(j *job) error {
		_ = m.source.closeFile(j) // it was only read
		file, bytes, err := j.open(path, disk.ReadOnly)
		if err == nil {
			m.source.file, size = file, bytes
		}
		return err
	})
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case err != nil && !missing:
		return err
	case c.view.overtaken():
		return errCopyOutdated
	case missing && c.records:
		return err
	case missing:
		c.created = true
		return nil
	case !c.records:
		end = size
	case size < end:
		return &segment.CorruptError{File: path, Offset: size, Reason: fmt.Sprintf("it has %d bytes instead of %d", size, end)}
	}
	if err := m.openTarget(j, c, end); err != nil {
		return err
	}
	m.unverified = m.unverified[:0]
	copyErr := m.copyRange(j, c, end)
	if copyErr != nil && !errors.Is(copyErr, errCopyOutdated) {
		return copyErr
	}
	if err := m.awaitWrite(j); err != nil {
		return err
	}
	if err := m.on(j, &m.target, func(j *job) error { return j.flush(m.target.file) }); err != nil {
		return err
	}
	if err := m.readBack(j, c.name); err != nil {
		return err
	}
	return cmp.Or(m.on(j, &m.target, m.target.closeFile), copyErr)
}

// openTarget opens the copy of a file and allocates it up to end.
func (m *dirMove) openTarget(j *job, c *fileCopy, end int64) error {
	path, flags := m.futurePath(c.name), disk.Flags(0)
	if c.done == 0 {
		flags, c.check = disk.Create|disk.Truncate, batchCheck{}
		if c.records {
			c.check.next = c.segment.BaseOffset
		}
	}
	return m.on(j, &m.target, func(j *job) error {
		file, size, err := j.open(path, flags)
		if err != nil {
			return err
		}
		m.target.file = file
		bytes := plan.RoundUp(end) - size
		if bytes <= 0 {
			return nil
		}
		if err := j.shard.space.take(j, bytes); err != nil {
			return err
		}
		defer j.shard.space.give(bytes)
		return j.do(&disk.Operation{Kind: disk.Preallocate, File: file, Offset: size, Length: bytes})
	})
}

// copyRange copies the open file up to end. Each write overlaps the next read.
func (m *dirMove) copyRange(j *job, c *fileCopy, end int64) error {
	for c.done < end {
		from := plan.RoundDown(c.done)
		size, err := m.pace(j, min(plan.RoundUp(end)-from, m.chunkBytes(j.shard)))
		if err != nil {
			return err
		}
		if int64(len(m.buffers[0])) < size {
			m.buffers[0] = disk.AlignedBytes(int(size))
		}
		data, to := m.buffers[0][:size], min(from+size, end)
		if err := m.readChunk(j, c, data, from, to); err != nil {
			return err
		}
		sum, intact, err := m.checkChunk(j, c, data, data[c.done-from:to-from])
		if err != nil {
			return err
		}
		if c.records && !c.corrupt && (!intact || to == end && !c.check.atBoundary()) {
			if !c.damaged || m.detached { // a paused log cannot quarantine
				j.shard.counters.rereads.Add(1)
				m.recheck = true
				*c = fileCopy{fileVersion: c.fileVersion, view: c.view, damaged: true}
				return errCopyOutdated
			}
			c.corrupt = true
			m.reportCorruption(j, c.segment, c.check.next)
		}
		if err := m.awaitWrite(j); err != nil {
			return err
		}
		m.unverified = append(m.unverified, writtenChunk{from, len(data), sum})
		m.buffers[0], m.buffers[1] = m.buffers[1], m.buffers[0]
		m.writing = m.begin(&m.target, func(j *job) error { return m.writeChunk(j, data, from) })
		j.shard.engine.mover.copied.Add(to - c.done)
		if c.records {
			m.copiedBytes.Add(to - c.done)
			m.copiedOffset.Store(c.check.next)
			c.partial = slices.Clone(data[plan.RoundDown(to)-from : to-from])
		}
		c.done = to
	}
	if c.created = true; !c.records || c.segment.Sealed && c.done == c.segment.Bytes {
		c.partial = nil
	}
	return nil
}

// checkChunk returns the checksum of a chunk, and verifies the batches in its part that was not copied before. A large
// chunk is checked off the shard, whose own disk may be fast and have producers that would notice the delay.
func (m *dirMove) checkChunk(j *job, c *fileCopy, data, added []byte) (sum uint32, intact bool, err error) {
	check, verifies := c.check, c.records && !c.corrupt
	check.epochs = slices.Clone(m.log.epochs)
	err = j.offloadIfLarge(data, func() {
		sum = crc32.Checksum(data, castagnoli)
		intact = !verifies || check.add(added)
	})
	if err != nil {
		return 0, false, err
	}
	if c.view.overtaken() {
		return 0, false, errCopyOutdated
	}
	c.check = check
	return sum, intact, nil
}

// offloadIfLarge runs f, which goes through a chunk.
func (j *job) offloadIfLarge(chunk []byte, f func()) error {
	if len(chunk) <= moveChunkBytes {
		f()
		return nil
	}
	return j.offload(func() error {
		f()
		return nil
	})
}

// writeChunk runs on the target. A fast disk gets a slow source's large chunk in parts, with writeCopy's fsyncs between them.
func (m *dirMove) writeChunk(j *job, data []byte, position int64) error {
	step := max(j.shard.queue.policy.TransferDepth(j.class), moveChunkBytes)
	for part := range slices.Chunk(data, int(plan.RoundUp(step))) {
		if err := j.writeCopy(m.target.file, part, position); err != nil {
			return err
		}
		position += int64(len(part))
	}
	return nil
}

// reportCorruption logs a stored batch that fails its checksum, and has the log quarantine it and all further
// ones in the segment. The log is not paused before that is done.
func (m *dirMove) reportCorruption(j *job, f *segmentFile, offset int64) {
	l := m.log
	j.shard.logger.Error("a log that is being moved has corrupt batches, which are copied as they are", "log", l.label, "file", f.path(), "offset", offset)
	l.hold(holdJob)
	v := l.viewOf(f)
	j.shard.start("check "+l.label, func(j *job) {
		_ = j.within(v, func() error { // it logs and counts what it finds
			_ = l.findCorruption(j, f, offset)
			if err := l.corruptionLock.lock(j); err != nil {
				return err
			}
			defer l.corruptionLock.unlock(j.shard)
			l.findFurtherCorruption(j, f, offset, math.MaxInt64)
			return nil
		})
		l.release(holdJob)
	})
}

// readChunk fills data with the bytes from from to to, followed by zeros: a recycled file has old batches there.
func (m *dirMove) readChunk(j *job, c *fileCopy, data []byte, from, to int64) error {
	read := func() error {
		if err := m.on(j, &m.source, func(j *job) error { return j.readPieces(m.source.file, data, from) }); err != nil {
			return err
		}
		if c.view.overtaken() {
			return errCopyOutdated
		}
		copy(data, c.partial) // checked before
		clear(data[to-from:])
		return nil
	}
	if err := read(); err != nil || !c.damaged {
		return err
	}
	first := crc32.Checksum(data, castagnoli)
	if err := read(); err != nil {
		return err
	}
	if crc32.Checksum(data, castagnoli) != first {
		return fmt.Errorf("%w: two reads of %s at %d differ", ErrUnreadable, c.segment.path(), from)
	}
	return nil
}

func (m *dirMove) awaitWrite(j *job) error {
	c := m.writing
	if m.writing = nil; c == nil {
		return nil
	}
	return m.join(j, c)
}
