package compact

// Group is the run of segments that is being merged into one file.
type Group struct {
	First int // index of its first segment in Log.Segments

	bytes int64 // that have stayed
	// Segments count for these from the first one of which a record has stayed. Those before it have nothing that
	// could outlive its retention.
	hasRecords      bool
	oldestMillis    int64 // the earliest append
	oldestTimestamp int64 // the lowest Segment.MaxTimestamp, -1 for none
}

// Add notes that s was copied. bytes and hasRecords describe all that has stayed of the group.
func (g *Group) Add(s *Segment, bytes int64, hasRecords bool) {
	first := min(s.CreatedMillis, s.AppendedMillis) // a follower that catches up backdates only the last append
	if !g.hasRecords {
		g.oldestMillis, g.oldestTimestamp = first, -1
	}
	g.oldestMillis = min(g.oldestMillis, first)
	if s.MaxTimestamp >= 0 && (g.oldestTimestamp < 0 || s.MaxTimestamp < g.oldestTimestamp) {
		g.oldestTimestamp = s.MaxTimestamp
	}
	g.bytes, g.hasRecords = bytes, hasRecords
}

// joins reports whether a chosen segment fits into the file that began with segment first and has so many bytes. The
// file must stay within segment.bytes and the offsets that one index can address. Only what has stayed of the earlier
// segments counts, so a log of few keys ends up in few files at once.
func (l Log) joins(p Policy, d Decision, first int, bytes int64, next int) bool {
	s := &l.Segments[next]
	return d.Reason != Expired && bytes+s.Bytes <= p.SegmentBytes && s.NextOffset-1-l.Segments[first].BaseOffset <= spanMax
}

// JoinsGroup is Joins for a file that must also keep no record past its retention.
func (l Log) JoinsGroup(p Policy, d Decision, g Group, next int) bool {
	return l.joins(p, d, g.First, g.bytes, next) && !g.delaysRetention(p, &l.Segments[next])
}

func (g *Group) delaysRetention(p Policy, s *Segment) bool {
	if p.SpanMillis == 0 || !g.hasRecords {
		return false
	}
	if p.ByRecord && g.oldestTimestamp >= 0 && s.MaxTimestamp-g.oldestTimestamp > p.SpanMillis {
		return true
	}
	return s.AppendedMillis-g.oldestMillis > p.SpanMillis
}
