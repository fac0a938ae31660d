package engine

import (
	"errors"
	"io/fs"
	"slices"

	"ringlog/engine/segment"
)

// A log whose disk does not give it at a start must not keep the others from being served. What the journals have of
// it is put aside then (spill.go), so that they can be used again, and merged when the log is opened: at once, or when
// somebody tries again. Until that has succeeded the log does not open, so nothing comes behind a gap.

// canWait says whether a log that could not be merged may be merged later. What ends the start is the engine's end, a format of the
// future, and a log of which the journal is damaged and no checkpoint can keep note of that.
func (m *journalReplay) canWait(g *logReplay) bool {
	_, known := m.shard.checkpointer.find(g.id)
	return !isClosed(g.failed) && !errors.Is(g.failed, ErrNewerFormat) && (known || !g.suspect())
}

// suspect says whether the journal is damaged where it may have had records of the log.
func (g *logReplay) suspect() bool {
	return g.problem != nil || g.doubt != nil || slices.ContainsFunc(g.entries, func(e replayEntry) bool { return !e.whole })
}

// readSpill returns a merge of the log's spilled entries. It is empty if there is an error.
func (s *shard) readSpill(j *job, id LogID) (*journalReplay, error) {
	b := &boot{engine: s.engine, volume: s.volume, store: s.journal.store, spills: []LogID{id}}
	b.checkpoints = []bootCheckpoint{{shard: s.slot, content: segment.Checkpoint{Store: b.store}}}
	m := &journalReplay{shard: s, boot: b, byID: make(map[LogID]*logReplay)}
	return m, m.readSpills(j)
}

// replayJournalLate merges what a start has put aside of a log, as a start does: what was merged is flushed, then the checkpoint says so, and
// then the file that it came from goes.
func (s *shard) replayJournalLate(j *job, id LogID) error {
	m, err := s.readSpill(j, id)
	if errors.Is(err, fs.ErrNotExist) { // there was nothing whole to put aside: opening says the rest
		s.engine.registry.setUnreplayed(id, nil)
		return nil
	}
	if err != nil {
		return err
	}
	m.sort()
	g := m.of(id)
	if err := g.run(j, s); err != nil {
		return err
	}
	s.opening[id] = true // a second open would copy the same batches to the same place
	err = m.keepTails(j)
	if delete(s.opening, id); err != nil {
		return err
	}
	if err := m.finish(j); err != nil {
		return err
	}
	if err := s.checkpointer.checkpointNow(j); err != nil {
		return err
	}
	if err := m.removeSpills(j); err != nil {
		return err
	}
	s.openedBefore[id] = true
	s.engine.registry.setUnreplayed(id, nil)
	s.logger.Info("log is accessible again: spilled journal entries replayed", "id", id, "shard", s.number)
	return nil
}
