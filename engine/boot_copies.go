package engine

import (
	"reflect"

	"ringlog/engine/segment"
)

// Startup replaces the checkpoints one by one, and a crash can keep any subset. Replacing one discards its entries and
// its journal, so the new file has copies of the entries that depend on those.

// copies returns, by shard, the entries of other shards' logs that its new checkpoint needs. They are few, because
// the disk may be full.
func (m *journalReplay) copies() [][]segment.CheckpointLog {
	b := m.boot
	copies := make([][]segment.CheckpointLog, len(b.volume.shards))
	if len(copies) == 1 {
		return copies
	}
	type source struct {
		id    LogID
		shard int
	}
	sources := make(map[source]*segment.CheckpointLog, len(b.merged)) // nil if only the journal has the log
	for _, g := range m.logs {
		for i := range g.entries {
			if r := g.entries[i].at.ring; r != nil {
				sources[source{g.id, r.shard}] = nil
			}
		}
	}
	// Only the entry of a later run shows that a missing journal was replayed: see condemnWithoutJournal.
	lacksJournal := make(map[int]bool)
	for _, c := range b.checkpoints {
		lacksJournal[c.shard] = b.lacksJournal(c)
		for i := range c.content.Logs {
			sources[source{c.content.Logs[i].LogID, c.shard}] = &c.content.Logs[i]
		}
	}
	unreliable := m.unreliableCheckpoints()
	for i, entry := range b.merged {
		home, _ := b.volume.placement.of(entry.LogID)
		last := sources[source{entry.LogID, home}]
		if reflect.DeepEqual(last, &b.merged[i]) && !lacksJournal[home] {
			continue
		}
		for n := range copies {
			_, isSource := sources[source{entry.LogID, n}]
			// Unreliable checkpoints can affect any log. They are replaced after the others, but in no order among themselves.
			if n != home && (last == nil || isSource || unreliable[home] && unreliable[n]) {
				copies[n] = append(copies[n], entry)
			}
		}
	}
	return copies
}

// unreliableCheckpoints returns the shards whose checkpoint is missing, corrupt or older than their journal.
func (m *journalReplay) unreliableCheckpoints() map[int]bool {
	shards := make(map[int]bool)
	for n := range m.boot.volume.shards {
		if !m.boot.hasCheckpoint(n) {
			shards[n] = true
		}
	}
	for _, c := range m.boot.checkpoints {
		if c.damaged {
			shards[c.shard] = true
		}
	}
	for _, r := range m.rings {
		if !r.known || len(r.verdict.Ahead) > 0 {
			shards[r.shard] = true
		}
	}
	return shards
}
