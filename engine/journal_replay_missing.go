package engine

import (
	"errors"
	"fmt"
	"io/fs"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// A missing log.meta does not prove that a log was deleted: the directory may have been moved,
// or its mount lost. The only proof is LOGID.deleted, which stays until the journal holds no
// entry of the log. Without it the entries are spilled and the log stays offline until its
// directory is back or Remove is called.

// markDeleted notes the logs whose deletion was committed.
func (m *journalReplay) markDeleted() {
	for _, id := range m.boot.deleted {
		m.of(id).deleted = true
	}
}

// missing handles a log without log.meta. It returns nil if the log may be forgotten.
func (g *logReplay) missing(s *shard) error {
	_, known := s.checkpointer.find(g.id)
	if g.deleted || !known && !g.spilled && len(g.entries) == 0 && !g.suspect() {
		g.gone = true
		return nil
	}
	return g.postpone(s, fmt.Errorf("%w: %s/%s is missing and the log was not deleted", ErrUnknownLog, g.id, segment.ManifestName))
}

// postpone returns cause, after which the log's entries are spilled until its manifest is restored or rebuilt.
func (g *logReplay) postpone(s *shard, cause error) error {
	if _, known := s.checkpointer.find(g.id); !known && g.suspect() {
		s.checkpointer.put(segment.CheckpointLog{LogID: g.id, Limit: noLimit}) // to be marked unproven
	}
	return cause
}

// discardSpill removes the spilled journal entries of a log that is being deleted.
func (s *shard) discardSpill(j *job, id LogID) error {
	err := j.simple(disk.Unlink, spillName(id))
	if err == nil {
		err = j.simple(disk.SyncDirectory, ".")
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.engine.registry.setUnreplayed(id, nil)
	return nil
}
