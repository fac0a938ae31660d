package engine

import (
	"slices"

	"ringlog/engine/segment"
)

// AcceptEndsName is an empty file that an operator creates in a disk's directory. The next startup removes it, and opens
// the logs that an earlier one could not prove complete at the ends that they have.
const AcceptEndsName = "accept-log-ends"

// condemnWithoutJournal marks the logs whose last batches may have been in a journal that is gone or incomplete.
func (m *journalReplay) condemnWithoutJournal() {
	b := m.boot
	lost := slices.DeleteFunc(slices.Clone(b.checkpoints), func(c bootCheckpoint) bool { return !b.lacksJournal(c) })
	if len(lost) == 0 {
		return
	}
	// A later run has replayed the journal into the logs that it lists, and may then have removed it with its shard.
	var lastRun uint64
	listedIn := make(map[LogID]uint64)
	for _, c := range b.checkpoints {
		lastRun = max(lastRun, c.content.Run)
		for _, l := range c.content.Logs {
			listedIn[l.LogID] = max(listedIn[l.LogID], c.content.Run)
		}
	}
	for _, c := range lost {
		problem := &segment.CorruptError{File: segment.JournalName(c.shard), Reason: "the file is missing or incomplete after an unclean shutdown, and may have held the log's last batches"}
		for _, l := range c.content.Logs {
			if listedIn[l.LogID] == c.content.Run {
				m.of(l.LogID).problem = problem
			}
		}
		for _, id := range b.logs { // one that is newer than the checkpoints lives where it has entries
			if _, listed := listedIn[id]; listed || c.content.Run != lastRun {
				continue
			}
			if g := m.of(id); g.last.ring == nil || g.last.ring.shard == c.shard {
				g.problem = problem
			}
		}
	}
}

// condemnWithoutEither marks all logs if a shard has neither a usable checkpoint nor a complete journal, as after a copy
// that was interrupted in one of them. Nothing then says which logs it had, or whether it stopped cleanly.
func (m *journalReplay) condemnWithoutEither() {
	b, shard := m.boot, -1
	for _, r := range m.rings {
		if r.incomplete() && !r.known {
			shard = r.shard
		}
	}
	for _, c := range b.checkpoints {
		if c.damaged && !slices.Contains(b.rings, c.shard) && m.shard.options.JournalBytes > 0 {
			shard = c.shard
		}
	}
	if shard < 0 {
		return
	}
	for _, id := range b.logs {
		m.of(id).problem = &segment.CorruptError{File: segment.JournalName(shard),
			Reason: "the file and its checkpoint are missing or incomplete, and it may have held the log's last batches"}
	}
}

func (b *boot) lacksJournal(c bootCheckpoint) bool {
	return c.content.NeedsJournal() && (!slices.Contains(b.rings, c.shard) || slices.Contains(b.incompleteRings, c.shard))
}

// acceptEnds acts on AcceptEndsName. Damage that this startup finds is not covered.
func (b *boot) acceptEnds(j *job) error {
	if !b.accepting {
		return nil
	}
	for i := range b.merged {
		if l := &b.merged[i]; l.Unproven {
			j.shard.logger.Warn("accepting the end of a log that may lack acknowledged records, as the operator asked", "id", LogID(l.LogID))
			l.Unproven = false
		}
	}
	return b.removeFiles(j, []string{AcceptEndsName})
}

// clearUnproven durably clears the flag of a log whose truncation was interrupted: its segments had every batch when
// that began. Once it is finished, the manifest no longer shows this.
func (r *recovery) clearUnproven(j *job) error {
	if !r.hasCheckpoint || !r.checkpoint.Unproven {
		return nil
	}
	k := &r.log.shard.checkpointer
	cleared := r.checkpoint
	cleared.Unproven = false
	k.put(cleared)
	err := k.checkpointNow(j)
	if err != nil {
		k.put(r.checkpoint) // so that the next attempt repeats it
	}
	return err
}

// UnprovenDisks returns the indexes of the disks on which startup found logs that AcceptEndsName applies to. It is safe for
// concurrent use.
func (e *Engine) UnprovenDisks() (indexes []int) {
	for i, v := range e.volumes {
		if v.unproven.Load() {
			indexes = append(indexes, i)
		}
	}
	return indexes
}
