package engine

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
)

// A log that has lost its last records opens read-only, or with a quarantined end. AcceptEnd makes it go on from its last
// intact batch:
//
//	extend shortened files ─▶ replay the spill ─▶ recover ─▶ KeepTail ─▶ truncate ─▶ narrow ─▶ KeepTail ─▶ truncate
//	                                                         (if read-only)                    (if the end is quarantined)
//
// Nothing is removed before KeepTail has returned, and each step can be repeated after a crash.

// AcceptEnd opens a log with LogSpec.Plain, unless it is open, and gives up the records after its last intact batch.
// Quarantined ranges before that batch stay. It rebuilds a lost log.meta as LogSpec.LastCopy does, and leaves an intact log
// unchanged. The caller keeps appends and truncations away meanwhile.
func (e *Engine) AcceptEnd(ctx context.Context, spec LogSpec) (*Log, error) {
	l, open := e.Log(spec.ID)
	if open && l.Failure() != nil {
		if e.Abandon(ctx, spec.ID) != nil { // a write has failed, so the files may not be what they seem
			return nil, l.Failure()
		}
		open = false
	}
	var start int64
	if !open {
		err := e.callOwner(ctx, spec.ID, func(j *job) (err error) {
			start, err = j.shard.extendSegments(j, spec.ID, false)
			return err
		})
		if err != nil {
			return nil, err
		}
		spec.LastCopy, spec.acceptEnd = true, true
		e.registry.setUnreplayed(spec.ID, ErrCorrupt) // a spill may fit the extended files
		if l, err = e.Open(ctx, spec); err != nil {
			return nil, err
		}
	} else if err := e.onLog(ctx, spec.ID, func(j *job, l *Log) error { return l.extendUnsealed(j) }); err != nil {
		return nil, err
	}
	for { // the new last batch may be corrupt too
		end := l.Frontiers().Next
		err := e.onLog(ctx, spec.ID, func(j *job, l *Log) error { return l.checkLastBatch(j) })
		if err == nil && len(l.Quarantined()) > 0 {
			err = e.narrowShortened(ctx, spec.ID)
		}
		if err == nil {
			err = e.onLog(ctx, spec.ID, func(j *job, l *Log) error { return l.dropCorruptEnd(j, start) })
		}
		if err != nil || l.Frontiers().Next == end {
			return l, err
		}
	}
}

// extendUnsealed is extendSegments for files that were shortened after the log was opened.
func (l *Log) extendUnsealed(j *job) error {
	if err := l.metaLock.lock(j); err != nil {
		return err
	}
	defer l.metaLock.unlock(l.shard)
	if _, err := l.shard.extendSegments(j, l.id, false); err != nil || !l.active.named {
		return err
	}
	return j.extendFile(l.directory, l.active.name, l.active.prepared) // otherwise the file check would find it truncated
}

// checkLastBatch quarantines the last batch if it is corrupt. Recovery does not read one that is in a sealed segment.
func (l *Log) checkLastBatch(j *job) error {
	end := l.next.offset
	if l.usable() != nil || end <= l.start || l.flushed.offset < end {
		return l.usable()
	}
	for _, d := range l.memory.corruptRanges { // runBelow skips them, and recall may not have quarantined them yet
		if err := l.retry(j, func() error { return l.lookAgain(j, d) }); err != nil && !errors.Is(err, ErrCorrupt) {
			return err
		}
	}
	if l.corruptRangeAt(end-1) != nil {
		return nil
	}
	f := l.segments[l.segmentAt(end-1)]
	_, reason, err := l.runBelow(j, f, end)
	if err != nil || reason == nil {
		return err
	}
	if err := l.findCorruption(j, f, end-1); !errors.Is(err, ErrCorrupt) {
		return err
	}
	return nil
}

// narrowShortened releases the intact batches of quarantined ranges, also in sealed segments that have lost their end.
func (e *Engine) narrowShortened(ctx context.Context, id LogID) error {
	err := e.onLog(ctx, id, func(j *job, l *Log) error {
		_, err := l.shard.extendSegments(j, id, true)
		return err
	})
	if err == nil {
		_, err = e.Narrow(ctx, id, true)
	}
	return err
}

// extendSegments makes what is left of the sealed or the unsealed segments readable, because the engine reads only whole
// blocks. It replaces a lost last segment by an empty file, and returns the log's start offset.
func (s *shard) extendSegments(j *job, id LogID, sealed bool) (start int64, err error) {
	delete(s.surveys, id)
	l := &Log{id: id, shard: s, directory: id.String()}
	m, err := readManifest(j, l.directory+"/"+segment.ManifestName)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrCorrupt) {
		return 0, nil // opening rebuilds it, or reports it
	} else if err != nil {
		return 0, err
	}
	list := disk.Operation{Kind: disk.ReadDirectory, Path: l.directory}
	if err := j.do(&list); err != nil {
		return 0, err
	}
	r := recovery{log: l, manifest: m, entries: list.Entries}
	for i, f := range m.Segments {
		name := f.Name(segment.LogSuffix)
		at := slices.IndexFunc(r.entries, func(e disk.Entry) bool { return e.Name == name })
		switch {
		case f.Sealed != sealed:
		case at < 0 && i == len(m.Segments)-1 && s.names[id] != nil: // appends would go to the removed file
			err = &segment.CorruptError{File: l.directory + "/" + name, Reason: "it was removed while the log is open; reopen the store first"}
		case at < 0 && i == len(m.Segments)-1 && r.toleratesAbsent(): // otherwise opening would remove the files that replaced it
			err = j.extendFile(l.directory, name, 0)
		case at >= 0 && r.entries[at].Bytes > 0:
			size := r.entries[at].Bytes
			if f.Sealed {
				size = max(size, f.Bytes)
			}
			if size = plan.RoundUp(size); size > r.entries[at].Bytes {
				err = j.extendFile(l.directory, name, size)
			}
		}
		if err != nil {
			return 0, err
		}
	}
	return m.Start, nil
}

// extendFile durably creates a file if it is missing, and adds zeros up to size.
func (j *job) extendFile(directory, name string, size int64) error {
	file, had, err := j.open(directory+"/"+name, disk.Create)
	if err != nil {
		return err
	}
	if from := plan.RoundDown(had); had < size {
		err = j.do(&disk.Operation{Kind: disk.Preallocate, File: file, Offset: from, Length: size - from})
	}
	if err := errors.Join(err, j.flush(file), j.close(file)); err != nil {
		return err
	}
	return j.simple(disk.SyncDirectory, directory)
}

// acceptEnd truncates a log that would open read-only where the scan has ended. The new generation in its manifest makes
// the checkpoint entry and the spill obsolete.
func (r *recovery) acceptEnd(j *job) error {
	l, s := r.log, r.log.shard
	l.startTruncation(truncation{offset: l.next.offset})
	for _, later := range r.manifest.Segments[len(l.segments):] {
		f := l.newFile(later.Name(segment.LogSuffix))
		f.Summary = later
		l.segments = append(l.segments, f)
	}
	end, err := l.findTruncationPoint(j)
	if err != nil {
		return err
	}
	if err := l.keepFrom(j, end); err != nil {
		return err
	}
	if err := l.keepSpill(j, end.offset); err != nil {
		return err
	}
	if err := r.resumeTruncation(j); err != nil {
		return err
	}
	return s.discardSpill(j, l.id)
}

// keepFrom passes all that the segments have from end on to Options.KeepTail.
func (l *Log) keepFrom(j *job, end mark) error {
	s := l.shard
	s.logger.Warn("accepting the end of a log that may lack acknowledged records, as the operator asked", "id", l.id, "end", end.offset)
	if s.options.KeepTail == nil {
		return nil
	}
	tail := TornTail{Log: l.id, Directory: filepath.Join(s.volume.options.Directory, l.directory),
		Offset: end.offset, Position: end.position, Limit: noLimit, Accepted: true}
	for _, f := range l.segments[l.segmentAt(end.segment.BaseOffset):] {
		tail.Files = append(tail.Files, f.name)
	}
	return s.keepTail(j, tail)
}

// keepSpill passes the spilled journal entries from the offset end on to Options.KeepTail.
func (l *Log) keepSpill(j *job, end int64) error {
	m, err := l.shard.readSpill(j, l.id)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	g := m.of(l.id)
	g.problem, g.tail.gen, g.tail.end = nil, l.gen, end
	if err := m.keepCorruptSpill(j, g); err != nil {
		return err
	}
	return m.keepTails(j)
}

// dropCorruptEnd removes the quarantined ranges with which the log ends. It does not leave the end below start, the start
// offset from before the recovery.
func (l *Log) dropCorruptEnd(j *job, start int64) error {
	if err := l.usable(); err != nil {
		return err
	}
	end := l.next
	for d := l.corruptRangeAt(end.offset - 1); d != nil; d = l.corruptRangeAt(end.offset - 1) {
		end = mark{segment: d.file, position: d.from.position, offset: d.from.offset}
	}
	if end.offset < l.next.offset {
		if err := l.keepFrom(j, end); err != nil {
			return err
		}
	}
	if start = max(start, l.start); end.offset < start {
		return l.reset(j, Reset{Offset: start})
	}
	if end.offset == l.next.offset {
		return nil
	}
	if f := end.segment; f.absent {
		if err := j.extendFile(l.directory, f.name, 0); err != nil {
			return err
		}
		f.absent = false
	}
	return l.truncate(j, end.offset)
}
