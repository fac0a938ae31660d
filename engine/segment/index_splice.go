package segment

import (
	"slices"
	"sort"
)

// Rewind returns a copy of the index that ends at its last entry at or before position. The caller adds or skips what
// the segment has from there on, and then calls Splice.
func (x *Index) Rewind(position int64) *Index {
	part := new(Index)
	part.Reset(x.BaseOffset)
	if n := sort.Search(len(x.entries), func(i int) bool { return int64(x.entries[i].position) > position }) - 1; n >= 0 {
		part.entries = slices.Clone(x.entries[:n])
		part.Position, part.NextOffset = x.at(n)
		part.MaxTimestamp, part.skipped = x.entries[n].before, true
	}
	return part
}

// Splice completes a result of old.Rewind with what old knows about the rest of the segment.
func (x *Index) Splice(old *Index) {
	n := sort.Search(len(old.entries), func(i int) bool { return int64(old.entries[i].position) >= x.Position })
	if rest := old.entries[n:]; x.skipped && x.Position < old.Position && (len(rest) == 0 || int64(rest[0].position) > x.Position) {
		x.entries = append(x.entries, entry{before: x.MaxTimestamp, relative: uint32(x.NextOffset - x.BaseOffset), position: uint32(x.Position)})
	}
	for _, e := range old.entries[n:] {
		e.before = max(e.before, x.MaxTimestamp)
		x.entries = append(x.entries, e)
	}
	if old.MaxTimestamp > x.MaxTimestamp || old.MaxTimestamp == x.MaxTimestamp && x.MaxTimestampOffset < 0 {
		x.MaxTimestamp, x.MaxTimestampOffset = old.MaxTimestamp, old.MaxTimestampOffset
	}
	x.Position, x.NextOffset, x.skipped = old.Position, old.NextOffset, false
}
