package plan

const (
	// reviewSlackMillis covers the difference between two correct clocks.
	reviewSlackMillis = 60_000
	// doubtfulSegmentsMax is how many segments of a follower one segment of its leader overlaps. A follower that catches
	// up stamps them all with that segment's last append.
	doubtfulSegmentsMax = 2
)

// LeaderDeletion is a leader's start offset, and what a follower knows about it.
type LeaderDeletion struct {
	// Start and End are those of the leader's log.
	Start, End int64
	// Bytes is the size of the leader's log, or -1 if it is unknown.
	Bytes int64
	// LastTimestamp is the largest timestamp of the follower's last batch below Start, or -1.
	LastTimestamp int64
	// SizeDoubtful says that no size can refute retention by size, as when the log may have been compacted since.
	SizeDoubtful bool
	// SizeExact says that Bytes was measured at the deletion, so that nothing below RetentionBytes explains it.
	SizeExact bool
}

// Review judges a leader's deletion by a follower's own time and settings. segments include the active one. The
// follower may delete the offsets below justified. contradicted says that these settings cannot explain the rest, even
// with other segment boundaries and stamps. Otherwise the rest is about to expire here too.
//
// A pause is ignored, because the leader's clock and this one are two.
func (r Retain) Review(segments []Retained, d LeaderDeletion) (justified int64, contradicted bool) {
	r.Paused = false
	bySize, last := r.Delete && r.RetentionBytes >= 0, segments[len(segments)-1]
	remaining := d.remainingBytes(segments)
	// A follower that has to reset its log cannot wait for a better figure than the estimate.
	if bySize && (d.Bytes >= r.RetentionBytes || d.Bytes < 0 && last.NextOffset < d.Start && r.nearlyFilledBy(remaining)) {
		return d.Start, false
	}
	var rest []Retained
	justified, bytes := r.Start, r.LogBytes
	for _, s := range segments {
		// After a crash the last segment may count its age from the restart. A log that must be reset cannot wait for that.
		byTimestamp := s.NextOffset > d.Start || s.NextOffset == last.NextOffset && last.NextOffset < d.Start && !s.Witnessed
		switch {
		case s.BaseOffset >= d.Start || s.BaseOffset == s.NextOffset:
		case rest == nil && (r.due(s, bytes) || byTimestamp && r.prefixExpired(s, d.LastTimestamp)):
			justified, bytes = max(justified, s.NextOffset), bytes-s.Bytes
		default:
			rest = append(rest, s)
		}
	}
	if rest == nil || justified >= d.Start {
		return d.Start, false
	}
	return justified, !(bySize && !d.SizeExact && (d.SizeDoubtful || r.nearlyFilledBy(remaining))) && !r.mayHaveExpired(rest, d.LastTimestamp)
}

// remainingBytes returns the size of the leader's log. If that is unknown, it counts the segments that are not wholly
// deleted, and the offsets that the follower lacks at the average size of those that it has.
func (d LeaderDeletion) remainingBytes(segments []Retained) int64 {
	if d.Bytes >= 0 {
		return d.Bytes
	}
	var total, kept int64
	for _, s := range segments {
		if total += s.Bytes; s.NextOffset > d.Start {
			kept += s.Bytes
		}
	}
	next := segments[len(segments)-1].NextOffset
	lacking := max(d.End-max(next, d.Start), 0)
	return kept + int64(float64(total)/float64(max(next-segments[0].BaseOffset, 1))*float64(lacking))
}

// nearlyFilledBy allows for an estimate, and for a leader that has truncated its log since it measured it.
func (r Retain) nearlyFilledBy(bytes int64) bool { return bytes >= r.RetentionBytes-r.RetentionBytes/8 }

func (r Retain) expired(millis int64) bool {
	return r.Delete && r.RetentionMillis >= 0 && r.NowMillis-millis > r.RetentionMillis
}

// prefixExpired reports whether a segment is past retention up to a batch with that timestamp.
func (r Retain) prefixExpired(s Retained, timestamp int64) bool {
	return timestamp >= 0 && r.expired(timestamp) && (r.ByRecord || r.expired(s.CreatedMillis))
}

// mayHaveExpired reports whether another replica can have found the segments expired up to a batch with that timestamp.
func (r Retain) mayHaveExpired(segments []Retained, timestamp int64) bool {
	last := segments[len(segments)-1]
	r.NowMillis, last.RestedMillis, r.RetentionBytes = r.NowMillis+reviewSlackMillis, last.RestedMillis+reviewSlackMillis, -1
	if r.due(last, 0) {
		return true
	}
	lead := min(timestampLeadMillis, r.RetentionMillis/2) // of the producer's clock
	if r.expired(last.CreatedMillis) {
		lead = timestampLeadMillis
	}
	return len(segments) <= doubtfulSegmentsMax && r.Delete && r.RetentionMillis >= 0 && (timestamp < 0 || r.expired(timestamp-lead))
}
