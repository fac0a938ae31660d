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

// Joins reports whether a chosen segment goes into the group's file. The file must stay within segment.bytes and the
// offsets that one index can address, and must keep no record past its retention. Only what has stayed of the group
// counts, so a log of few keys ends up in few files at once.
func (l Log) Joins(p Policy, d Decision, g Group, next int) bool {
	s := &l.Segments[next]
	fits := g.bytes+s.Bytes <= p.SegmentBytes && s.NextOffset-1-l.Segments[g.First].BaseOffset <= spanMax
	return d.Reason != Expired && fits && !g.delaysRetention(p, s)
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
