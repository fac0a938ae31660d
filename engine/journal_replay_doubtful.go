package engine

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"ringlog/engine/disk"
	"ringlog/engine/segment"
)

// Intact batches of unproven origin are left to an operator with access to the disk. As salvage they could show one topic's
// records to the readers of another. Their files have the format of a spill, and no startup reads them.

const (
	keptPrefix     = "kept-"
	doubtfulPrefix = keptPrefix + "doubtful-"
	// interruptedSuffix ends the name of a file that a crash alone explains.
	interruptedSuffix = "-interrupted" + spillSuffix
	// doubtfulFilesMax bounds the files of one kind on a disk. Most have only the remains of a torn write.
	doubtfulFilesMax = 16
)

// doubtfulName sorts by run.
func doubtfulName(run uint64) string {
	return fmt.Sprintf("%s%010d%s", doubtfulPrefix, run, interruptedSuffix)
}

// corruptName replaces doubtfulName if there are signs of more than a crash.
func corruptName(run uint64) string {
	return strings.TrimSuffix(doubtfulName(run), interruptedSuffix) + spillSuffix
}

// IsInterruptedFile reports whether a crash alone explains the kept file with this name or path. See TornTail.Interrupted.
func IsInterruptedFile(name string) bool { return strings.HasSuffix(name, interruptedSuffix) }

// IsKeptFile reports whether a name in a disk's directory is that of batches which a startup has left to the operator.
func IsKeptFile(name string) bool {
	return strings.HasPrefix(name, keptPrefix) && strings.HasSuffix(name, spillSuffix)
}

func isDoubtful(name string) bool {
	return strings.HasPrefix(name, doubtfulPrefix) && strings.HasSuffix(name, spillSuffix)
}

// keepDoubtful must succeed before a checkpoint gives up the frames.
func (m *journalReplay) keepDoubtful(j *job) error {
	entries := slices.Clone(m.unassigned)
	for _, g := range m.logs {
		for _, e := range g.tail.doubtful {
			if !g.gone && e.Gen >= g.tail.gen && e.LastOffset >= g.tail.end {
				entries = append(entries, e)
			}
		}
	}
	if len(entries) == 0 {
		return nil
	}
	m.setAside = true
	s, name, content := m.shard, doubtfulName(m.boot.runNow), spillFrames(m.boot.store, entries)
	if !m.crashOnly() {
		name, m.suspicious = corruptName(m.boot.runNow), true
	}
	if len(m.boot.doubtful) > 0 { // a corrupt frame stays until it is overwritten, and a crash loop must not evict other files
		newest := slices.Max(m.boot.doubtful)
		weaker := IsInterruptedFile(newest) && !IsInterruptedFile(name)
		if last, err := j.readFile(newest, spillBytesMax); err == nil && !weaker && bytes.Equal(last, content) {
			return j.simple(disk.SyncDirectory, ".")
		}
	}
	err := j.replaceFile(".", name, name+segment.NewSuffix, content, true)
	if isFull(err) && s.reserve.give(j) {
		err = j.replaceFile(".", name, name+segment.NewSuffix, content, true)
	}
	if err != nil {
		_ = j.simple(disk.Unlink, name+segment.NewSuffix) // the next attempt overwrites it otherwise
		return fmt.Errorf("engine: replay the journal: %w; nothing is lost, and the next startup tries again: "+
			"do not delete the journal or other files in %s", err, s.volume.options.Directory)
	}
	if IsInterruptedFile(name) {
		s.logger.Info("batches of an interrupted write kept in a file", "entries", len(entries), "file", name)
	} else {
		s.logger.Warn("a torn or corrupt journal or staging frame has intact batches whose log cannot be verified; no log gets them",
			"entries", len(entries), "file", name)
	}
	// Each kind has its own limit, so that power cuts do not displace what corruption has left.
	older := slices.DeleteFunc(slices.Sorted(slices.Values(m.boot.doubtful)), func(other string) bool {
		return other == name || IsInterruptedFile(other) != IsInterruptedFile(name)
	})
	for _, old := range older[:max(0, len(older)+1-doubtfulFilesMax)] {
		if err := j.simple(disk.Unlink, old); err != nil || !IsInterruptedFile(old) {
			s.logger.Warn("removing the oldest file of unverified batches", "file", old, "error", err)
		}
	}
	return nil
}
