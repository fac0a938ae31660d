package engine

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// A manifest that is rebuilt without an earlier one starts at the first file. Nothing shows whether older files were
// deleted or lost, so an empty file named after that offset marks it. A segment file below the marker is then no leftover
// of retention: someone has put it back. It cannot rejoin the log, whose transactions, tombstones and replicas have
// moved on, so its records go to Options.KeepTail.

// assumedStart returns the offset of the marker that applies to a log with this start offset, or 0.
func assumedStart(entries []disk.Entry, start int64) (assumed int64) {
	for _, entry := range entries {
		if offset, suffix, ok := segment.ParseName(entry.Name); ok && suffix == segment.StartSuffix && offset <= start {
			assumed = max(assumed, offset)
		}
	}
	return assumed
}

// segmentsBelow returns the names of segment files in offset order.
func segmentsBelow(entries []disk.Entry, offset int64) (names []string) {
	for _, entry := range entries {
		if base, _, suffix, ok := segment.ParsePassName(entry.Name); ok && suffix == segment.LogSuffix && base < offset {
			names = append(names, entry.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (j *job) writeStartMarker(directory string, start int64) error {
	file, _, err := j.open(directory+"/"+segment.FileName(start, segment.StartSuffix), disk.Create)
	if err != nil {
		return err
	}
	if err := errors.Join(j.flush(file), j.close(file)); err != nil {
		return err
	}
	return j.simple(disk.SyncDirectory, directory)
}

// keepRestored copies the segments that were put back. It returns the offset below which files must not be removed.
func (r *recovery) keepRestored(j *job) int64 {
	l, s := r.log, r.log.shard
	l.assumedStart = assumedStart(r.entries, l.start)
	below := min(l.assumedStart, l.segments[0].BaseOffset)
	names := segmentsBelow(r.entries, below)
	if len(names) == 0 || r.missing != nil || s.options.KeepTail == nil {
		return below
	}
	first, _, _, _ := segment.ParsePassName(names[0])
	err := s.keepTail(j, TornTail{Log: l.id, Directory: filepath.Join(s.volume.options.Directory, l.directory), Files: names,
		Offset: first, Limit: math.MaxInt64, Restored: true})
	if err != nil {
		s.logger.Error("cannot set aside the segment files below the start offset of a rebuilt log.meta; they stay until the next startup",
			"log", l.label, "id", l.id, "files", len(names), "error", err)
		return below
	}
	return 0
}

// checkNoneRestored fails if a move to another disk would leave such segments behind.
func (l *Log) checkNoneRestored(j *job) error {
	if l.assumedStart == 0 {
		return nil
	}
	list := disk.Operation{Kind: disk.ReadDirectory, Path: l.directory}
	if err := j.do(&list); err != nil {
		return err
	}
	if names := segmentsBelow(list.Entries, min(l.assumedStart, l.segments[0].BaseOffset)); len(names) > 0 {
		return fmt.Errorf("engine: %s was put back below the log's start offset and would be lost; restart the broker to set it aside", names[0])
	}
	return nil
}
