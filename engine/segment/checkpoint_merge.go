package segment

import (
	"math"
	"slices"
)

// MergeCheckpoints returns the newest entry of each log, in order of first appearance. Several checkpoints can list a log
// after a move or an interrupted startup. Recent epochs are dropped if the entries conflict.
func MergeCheckpoints(all []*Checkpoint) (merged []CheckpointLog) {
	places := make(map[[16]byte]int)
	var runs []uint64 // of the entries in merged
	for _, c := range all {
		for _, entry := range c.Logs {
			at, known := places[entry.LogID]
			if known && conflictingEpochs(&entry, &merged[at]) {
				entry.Recent, merged[at].Recent = nil, nil
			}
			switch {
			case !known:
				places[entry.LogID] = len(merged)
				merged, runs = append(merged, entry), append(runs, c.Run)
			case supersedes(&entry, &merged[at]):
				merged[at], runs[at] = entry, c.Run
			}
		}
	}
	// An older entry with the same end can win, but an interrupted startup may have removed the evidence for its flags.
	for _, c := range all {
		for _, l := range c.Logs {
			if at := places[l.LogID]; l.Unproven && c.Run > runs[at] {
				merged[at].Unproven = true
			}
		}
	}
	return merged
}

// supersedes says whether a was written after b: of one generation the durable end
// only rises. Of two with the same end the one that allows more is the safe one.
func supersedes(a, b *CheckpointLog) bool {
	switch {
	case a.Gen != b.Gen:
		return a.Gen > b.Gen
	case a.Durable != b.Durable:
		return a.Durable > b.Durable
	}
	return a.Limit > b.Limit
}

// conflictingEpochs reports whether two shards' entries of a moved log differ in their epochs, and either may be the newer one.
func conflictingEpochs(a, b *CheckpointLog) bool {
	return a.Gen == b.Gen && a.Durable == b.Durable &&
		(a.Recent == nil || b.Recent == nil || a.EpochsBelow != b.EpochsBelow || !slices.Equal(a.Recent.Epochs, b.Recent.Epochs))
}

// ForManifest returns the entry and whether it applies to the manifest's generation. Of an older generation only the
// unproven flag does: a startup that cannot read the manifest sets it on whichever entry it has.
func (l *CheckpointLog) ForManifest(m *Manifest) (entry CheckpointLog, applies bool) {
	if !l.Unproven || l.Gen >= m.Gen {
		return *l, l.Gen == m.Gen
	}
	base := m.Segments[0].BaseOffset
	return CheckpointLog{LogID: l.LogID, Gen: m.Gen, Segment: base, Offset: base, Durable: base, Limit: math.MaxInt64, Unproven: true}, true
}
