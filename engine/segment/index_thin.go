package segment

// Thin drops entries until about one is left for every spacing bytes of the segment, and frees their memory. It keeps
// the newest entries, and those that Find returns for the offsets in pinned, which must ascend.
//
// The entries that stay are the first of each multiple of spacing, so thinning again drops only what was added since.
func (x *Index) Thin(spacing int64, newest int, pinned []int64) {
	kept, next := 0, spacing
	for i, e := range x.entries {
		isPinned := false
		for ; len(pinned) > 0 && (i+1 == len(x.entries) || pinned[0] < x.BaseOffset+int64(x.entries[i+1].relative)); pinned = pinned[1:] {
			isPinned = isPinned || pinned[0] >= x.BaseOffset+int64(e.relative)
		}
		if position := int64(e.position); position >= next || isPinned || i >= len(x.entries)-newest {
			x.entries[kept] = e
			kept, next = kept+1, position-position%spacing+spacing
		}
	}
	if kept < len(x.entries) {
		x.entries = append([]entry(nil), x.entries[:kept]...)
	}
}
