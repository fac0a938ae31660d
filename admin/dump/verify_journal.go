package dump

import (
	"slices"

	"ringlog/engine/segment"
	"ringlog/meta"
)

const doMissingJournal = "copy the directory again with all its files. Otherwise the broker keeps these logs offline (logs-unproven) until they are " +
	"copied from another replica, or until you run ringlog disk accept --log-ends, which may lose acknowledged records"

// missingJournals reports the journals whose absence keeps logs offline at startup.
func (v *verifier) missingJournals() {
	if v.options.Live {
		return
	}
	// A later run has replayed the journal into the logs that it lists, and may then have removed it with its shard.
	var lastRun uint64
	listedIn := make(map[meta.LogID]uint64)
	lost := make(map[int]*segment.Checkpoint)
	for _, shard := range v.store.Checkpoints {
		c, err := v.store.checkpoint(shard)
		if err != nil {
			continue // checkpoints has reported it
		}
		lastRun = max(lastRun, c.Run)
		for _, l := range c.Logs {
			listedIn[l.LogID] = max(listedIn[l.LogID], c.Run)
		}
		if c.NeedsJournal() && (!slices.Contains(v.store.Journals, shard) || v.isIncomplete(shard)) {
			lost[shard] = c
		}
	}
	for _, r := range v.journals.Rings {
		if !r.known() && v.isIncomplete(r.Shard) {
			v.report.damage(Damage{Severity: Lost, File: r.name, Do: doMissingJournal,
				What: "the commit journal is incomplete and has no checkpoint, and may have held the last records of any log"})
		}
	}
	for _, shard := range v.store.Checkpoints {
		c := lost[shard]
		if c == nil {
			continue
		}
		listed := func(l segment.CheckpointLog) bool { return listedIn[l.LogID] == c.Run }
		newer := func(id meta.LogID) bool {
			_, listed := listedIn[id]
			return !listed && c.Run == lastRun && (len(v.journals.entries[id]) == 0 || v.isIncomplete(shard))
		}
		if slices.ContainsFunc(c.Logs, listed) || slices.ContainsFunc(v.store.LogIDs, newer) {
			v.report.damage(Damage{Severity: Lost, File: segment.JournalName(shard), Do: doMissingJournal,
				What: "the commit journal is missing or incomplete after an unclean shutdown, and may have held the last records of its shard's logs"})
		}
	}
}

// isIncomplete reports whether a shard's journal has lost its end or all of its content.
func (v *verifier) isIncomplete(shard int) bool {
	return slices.ContainsFunc(v.journals.Rings, func(r *Ring) bool {
		truncated := r.Head != nil && r.Bytes < segment.RingHeadBytes+r.Head.Bytes
		return r.Shard == shard && (truncated || r.Head == nil && len(r.Frames) == 0)
	})
}
