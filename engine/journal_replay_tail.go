package engine

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"ringlog/engine/journal"
	"ringlog/record"
)

// Corruption in the last commits of a journal looks like a torn write, so the frames that a replay drops may have been
// acknowledged. The next run overwrites them; their intact batches go to Options.KeepTail first.

// journalTail is what the dropped frames have of one log.
type journalTail struct {
	entries []replayEntry
	// The log's generation and end offset, or 0 if the replay could not tell.
	gen uint64
	end int64
	// torn says that the segments have an incomplete batch, which may be what keeps later entries from following.
	torn bool
	// doubtful are entries with intact batches that may belong to other logs.
	doubtful []replayEntry
	// corrected says that an entry had a flipped bit, and crashOnly that the disk's journals show nothing but a crash.
	corrected, crashOnly bool
}

// addIntact keeps what is intact of an entry that the replay cannot use.
func (t *journalTail) addIntact(f *journal.Frame, k int) {
	e, data, whole := f.At(k)
	if batches, proven := f.Intact(k); proven {
		t.corrected = t.corrected || !whole && len(batches) == len(data)
		t.entries = append(t.entries, replayEntry{Entry: e, data: batches})
	} else if len(batches) > 0 {
		t.doubtful = append(t.doubtful, replayEntry{Entry: e, data: batches, whole: true})
	}
}

// crashOnly reports whether interrupted writes explain the state of the journals and staging files. One corrupt frame
// makes the replay drop entries of any log, so the result holds for the whole disk.
func (m *journalReplay) crashOnly() bool {
	return m.witnessed() && len(m.harmed) == 0 && !m.corrupt &&
		!slices.ContainsFunc(m.rings, func(r *ring) bool { return r.corrupt }) &&
		!slices.ContainsFunc(m.logs, func(g *logReplay) bool { return g.tail.corrected })
}

// judgeTails passes crashOnly to the logs. REQUIRES: all frames are taken.
func (m *journalReplay) judgeTails() {
	crashOnly := m.crashOnly()
	for _, g := range m.logs {
		g.tail.crashOnly = crashOnly
	}
}

// interrupted is TornTail.Interrupted for a log in a replay.
func (g *logReplay) interrupted() bool {
	return g.tail.crashOnly && !g.spilled && g.problem == nil && g.failed == nil
}

// takeDropped hands the entries of a ring's dropped frames to their logs.
func (m *journalReplay) takeDropped(r *ring) {
	if m.shard.options.KeepTail == nil {
		return
	}
	m.takeIntact(r.dropped())
	m.takeCorrupt(r.needed(), r.headerless)
}

// takeIntact keeps the intact batches of frames that the replay cannot use.
func (m *journalReplay) takeIntact(frames []journal.Frame) {
	for _, f := range frames {
		for k := range f.Len() {
			if e, data, _ := f.At(k); !f.Verified() {
				m.unassigned = append(m.unassigned, replayEntry{Entry: e, data: data, whole: true})
			} else if m.mayExist(e.LogID) {
				m.of(e.LogID).tail.addIntact(&f, k)
			}
		}
	}
}

// dropped returns the frames past the journal's end.
func (r *ring) dropped() (frames []journal.Frame) {
	for _, i := range r.verdict.Dropped {
		frames = append(frames, r.frames[i])
	}
	return frames
}

// needed returns the rescued frames that are not stale. Their run or their sequence may be corrupt, so either one counts.
// If one was stale after all, its batches are below their logs' ends or of an older generation.
func (r *ring) needed() (frames []journal.Frame) {
	v := &r.verdict
	for _, f := range r.rescued {
		reported := slices.ContainsFunc(v.Damaged, func(d journal.Range) bool { return d.From <= f.Sequence && f.Sequence < d.To })
		if reported || f.Run == v.Run || f.Sequence > r.checkpoint.Flushed && f.Sequence <= v.Next {
			frames = append(frames, f)
		}
	}
	return frames
}

// keepTails must succeed before a checkpoint gives up the frames.
func (m *journalReplay) keepTails(j *job) error {
	s := m.shard
	for _, g := range m.logs {
		batches := g.unreplayed()
		if len(batches) == 0 || s.options.KeepTail == nil {
			continue
		}
		tail := TornTail{Log: g.id, Directory: filepath.Join(s.volume.options.Directory, g.id.String()), Offset: batches[0].BaseOffset(), Batches: batches,
			Interrupted: g.interrupted()}
		err := s.keepTail(j, tail)
		if isFull(err) && s.reserve.give(j) {
			err = s.keepTail(j, tail)
		}
		if err != nil {
			return fmt.Errorf("engine: replay the journal into log %s: %w; nothing is lost, and the next startup tries again: "+
				"do not delete the journal or other files in %s", g.id, err, s.volume.options.Directory)
		}
		m.setAside = true
		if tail.Interrupted {
			s.logger.Info("batches of an interrupted journal write set aside", "id", g.id, "from", tail.Offset, "to", batches[len(batches)-1].LastOffset())
			continue
		}
		m.suspicious = true
		s.logger.Warn("commit journal has intact batches after an incomplete write; the log does not get them", "id", g.id,
			"from", tail.Offset, "to", batches[len(batches)-1].LastOffset())
	}
	return m.keepDoubtful(j)
}

// unreplayed returns the intact batches that only the journal has after the log's end, and that no spill will keep.
func (g *logReplay) unreplayed() (batches []record.Batch) {
	entries, gen, next := g.tail.entries, g.tail.gen, g.tail.end
	if g.gone {
		return nil
	}
	if g.problem == nil && g.failed == nil {
		// A staged entry may have been acknowledged, whatever became of the batches before it. So may one in a spill.
		unused := slices.DeleteFunc(slices.Clone(g.entries[g.at:]), func(e replayEntry) bool { return !g.tail.torn && !e.staged && !e.salvageable })
		entries = slices.Concat(entries, unused)
	} else if g.unreadable { // putAside adds nothing to that spill
		entries = slices.Concat(entries, slices.DeleteFunc(slices.Clone(g.entries), func(e replayEntry) bool { return e.salvageable }))
		if g.failed != nil { // what the replay wrote may not be durable
			next = 0
		}
	}
	for i := range entries {
		gen = max(gen, entries[i].Gen)
	}
	var found []record.Batch
	for _, e := range entries {
		for data := e.data; e.Gen >= gen; {
			batch, rest, err := record.Next(data)
			if err != nil {
				break
			}
			// The checksum of a batch omits its base offset.
			if data = rest; batch.BaseOffset() >= e.FirstOffset && batch.LastOffset() <= e.LastOffset && batch.Check() == nil {
				found = append(found, batch)
			}
		}
	}
	// The journal and the staging file can have the same batches, each with other gaps.
	slices.SortStableFunc(found, func(a, b record.Batch) int { return cmp.Compare(a.BaseOffset(), b.BaseOffset()) })
	for _, batch := range found {
		if batch.BaseOffset() >= next {
			batches, next = append(batches, batch), batch.LastOffset()+1
		}
	}
	return batches
}
