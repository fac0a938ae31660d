package engine

import (
	"errors"
	"fmt"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// A manifest that is rebuilt without an earlier one starts at the first file. Nothing shows whether older files were
// deleted or lost, so a marker named after that offset keeps startup from removing them if they are put back. It is void
// once the start offset changes.

// assumedStart is what recovery has found of such a marker.
type assumedStart struct {
	offset     int64 // 0 without a marker
	olderFiles int
}

func hasStartMarker(entries []disk.Entry, start int64) bool {
	name := segment.FileName(start, segment.StartSuffix)
	return slices.ContainsFunc(entries, func(entry disk.Entry) bool { return entry.Name == name })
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

func (l *Log) findAssumedStart(entries []disk.Entry) {
	if l.assumed = (assumedStart{}); !hasStartMarker(entries, l.start) {
		return
	}
	l.assumed.offset = l.start
	for _, entry := range entries {
		if base, _, suffix, ok := segment.ParsePassName(entry.Name); ok && suffix == segment.LogSuffix && base < l.start {
			l.assumed.olderFiles++
		}
	}
	if l.assumed.olderFiles > 0 {
		l.shard.logger.Warn("segment files below the start offset of a rebuilt log.meta are kept but not served; to add them, stop the broker and remove log.meta",
			"log", l.label, "id", l.id, "start", l.start, "files", l.assumed.olderFiles)
	}
}

// current returns a if its marker still applies to a log with this start offset.
func (a assumedStart) current(start int64) assumedStart {
	if a.offset != start {
		return assumedStart{}
	}
	return a
}

// checkMovable fails if a move to another disk would leave segment files behind.
func (a assumedStart) checkMovable() error {
	if a.olderFiles == 0 {
		return nil
	}
	return fmt.Errorf("engine: %d segment files below the start offset %d would be lost; stop the broker and remove either them or, to add them to the log, %s",
		a.olderFiles, a.offset, segment.ManifestName)
}
