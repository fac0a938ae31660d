package engine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ringlog/engine/disk"
	"ringlog/engine/journal"
	"ringlog/engine/plan"
	"ringlog/engine/segment"
)

// A spill is a file of journal frames with the entries of one log that its
// segments could not take: its disk failed, or it cannot be proven complete. With
// them put aside the ring can be used again, and the next start merges them (rule
// 13). It lies beside the log directories as LOGID.spill.

// spillBytesMax bounds what is read as a spill.
const spillBytesMax = 4 << 30

func spillName(id LogID) string { return id.String() + spillSuffix }

func keptSpillName(run uint64, id LogID) string {
	return fmt.Sprintf("%s%d-%s", keptPrefix, run, spillName(id))
}

// spill puts aside what the ring holds of a log that has failed.
func (q *commitJournal) spill(j *job, l *Log) error {
	var entries []replayEntry
	memory := disk.AlignedBytes(int(q.frameBytes))
	for i := range l.entries.count {
		mark := l.entries.at(i)
		at := q.fileOffset(q.positionOf(mark.sequence))
		data := memory[:min(q.frameBytes, segment.RingHeadBytes+q.size-at)]
		if err := j.readPieces(q.file, data, at); err != nil {
			return err
		}
		frame, err := journal.Parse(data, q.store)
		if err == nil && frame.Sequence != mark.sequence {
			err = &segment.CorruptError{File: segment.JournalName(q.shard.slot), Offset: at, Reason: fmt.Sprintf("frame %d instead of %d", frame.Sequence, mark.sequence)}
		}
		if err != nil {
			return err
		}
		for k := range frame.Len() {
			if e, data, whole := frame.At(k); LogID(e.LogID) == l.id {
				if corrected, proven := frame.Intact(k); proven && len(corrected) == len(data) { // the spill gets new checksums
					data = corrected
				}
				entries = append(entries, replayEntry{Entry: e, data: append([]byte(nil), data...), whole: whole})
			}
		}
	}
	if err := writeSpill(j, q.store, l.id, entries); err != nil {
		return fmt.Errorf("engine: spill the journal entries of %s: %w", l.label, err)
	}
	q.shard.logger.Warn("journal entries of a failed log spilled for the next startup", "log", l.label, "file", spillName(l.id))
	l.entries = deque[entryMark]{}
	return nil
}

func spillFrames(store [16]byte, entries []replayEntry) (content []byte) {
	var b journal.Builder
	sequence := uint64(1)
	for len(entries) > 0 {
		bytes := len(entries[0].data) + 2*plan.BlockBytes
		b.Begin(disk.AlignedBytes(int(plan.RoundUp(int64(max(bytes, plan.FrameBytesMax))))))
		n := 0
		for n < len(entries) && b.Room() >= len(entries[n].data) {
			b.Entry(entries[n].Entry)
			b.Append(entries[n].data)
			n++
		}
		content = append(content, b.Finish(journal.Header{Store: store, Run: 1, Sequence: sequence, Flushed: sequence - 1, From: 1})...)
		entries = entries[n:]
		sequence++
	}
	return content
}

// writeSpill writes the file and returns when it and its name are durable.
func writeSpill(j *job, store [16]byte, id LogID, entries []replayEntry) error {
	name := spillName(id)
	err := j.replaceFile(".", name, name+segment.NewSuffix, spillFrames(store, entries), true)
	if err == nil {
		j.shard.counters.spills.Add(1)
	}
	return err
}

// readSpills takes the entries of all spills.
func (m *journalReplay) readSpills(j *job) error {
	for _, id := range m.boot.spills {
		content, err := j.readFile(spillName(id), spillBytesMax)
		if err != nil {
			return err
		}
		g := m.of(id)
		g.spilled = true
		store := m.boot.storeFound()
		if store == [16]byte{} { // no checkpoint can be read: the file says it itself
			store, _ = journal.StoreOf(content)
		}
		for len(content) > 0 {
			f, err := journal.Parse(content, store)
			if err != nil {
				g.problem, g.unreadable = &segment.CorruptError{File: spillName(id), Reason: err.Error()}, true
				break
			}
			for k := range f.Len() {
				e, data, whole := f.At(k)
				g.entries = append(g.entries, replayEntry{Entry: e, data: data, whole: whole, salvageable: true})
				g.unreadable = g.unreadable || !whole && m.shard.options.KeepTail != nil
				g.corruptEntry = g.corruptEntry || !whole
			}
			content = content[f.Bytes():]
		}
	}
	return nil
}

// storeFound is the store id of the data directory as a checkpoint has it.
func (b *boot) storeFound() (store [16]byte) {
	for i := range b.checkpoints {
		if b.checkpoints[i].content.Store != store {
			return b.checkpoints[i].content.Store
		}
	}
	return store
}

// putAside keeps the entries of logs that could not be merged.
func (m *journalReplay) putAside(j *job) error {
	for _, g := range m.logs {
		if g.problem == nil && g.failed == nil || g.gone || len(g.entries) == 0 {
			continue
		}
		grown := g.last.ring != nil || slices.ContainsFunc(g.entries, func(e replayEntry) bool { return e.staged })
		if g.spilled && (!grown || g.unreadable && (g.failed == nil || m.shard.options.KeepTail != nil)) {
			continue // what was put aside before stays as it is
		}
		var whole []replayEntry
		for _, e := range g.entries {
			if e.whole {
				whole = append(whole, e)
			}
		}
		if len(whole) == 0 {
			continue
		}
		err := m.keepCorruptSpill(j, g)
		if err == nil {
			err = writeSpill(j, m.boot.store, g.id, whole)
		}
		if err != nil {
			return fmt.Errorf("engine: spill the journal entries of log %s, which were not replayed (%v): %w", g.id, cmp.Or(g.failed, g.problem), err)
		}
	}
	return nil
}

// keepCorruptSpill copies a spill that is about to lose the intact batches in and after its corrupt parts.
func (m *journalReplay) keepCorruptSpill(j *job, g *logReplay) error {
	if !g.unreadable && !g.corruptEntry {
		return nil
	}
	content, err := j.readFile(spillName(g.id), spillBytesMax)
	if err != nil {
		return err
	}
	kept := keptSpillName(m.boot.runNow, g.id)
	j.shard.logger.Warn("keeping a copy of a corrupt spill", "id", g.id, "file", kept)
	return j.replaceFile(".", kept, kept+segment.NewSuffix, content, true)
}

// removeSpills removes those that were merged. REQUIRES: the checkpoint says so.
func (m *journalReplay) removeSpills(j *job) error {
	removed := false
	for _, g := range m.logs {
		if !g.spilled || (g.problem != nil || g.failed != nil) && !g.gone {
			continue
		}
		if (m.boot.accepting || g.corruptEntry) && !g.gone && g.at < len(g.entries) {
			kept := keptSpillName(m.boot.runNow, g.id)
			j.shard.logger.Warn("keeping journal entries that do not follow the end of their log", "id", g.id, "file", kept)
			if err := j.rename(spillName(g.id), kept); err != nil {
				return err
			}
		} else if err := j.simple(disk.Unlink, spillName(g.id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		removed = true
	}
	if !removed {
		return nil
	}
	return j.simple(disk.SyncDirectory, ".")
}
