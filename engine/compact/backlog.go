package compact

import "time"

// debtBytesMin is the growth of the backlog that is not worth a report.
const debtBytesMin = 16 << 20

// Backlogged reports whether a log is past max.compaction.lag.ms, or is due and more dirty than clean.
func (d Decision) Backlogged() bool { return d.Reason == Overdue || d.Reason == Dirty && d.Ratio > 0.5 }

// Backlog tells whether a cleaner keeps up with its logs. While any log is backlogged, it compares the bytes that are
// appended to such logs with the dirty bytes that passes compact. The size and age of the backlog do not count, so
// neither does a long first pass, a restart, or a wait for another log's pass.
//
// A running pass gets provisional credit for what it has read. At its end only what it has compacted counts: nothing if
// it was interrupted, and no segment that retention deleted first.
type Backlog struct {
	debt int64 // appended less compacted
	// While the deficit is above debtBytesMin, these are its largest value, when it began, and when it was largest.
	peak          int64
	since, peakAt time.Duration
}

// Appended counts bytes that a backlogged log received.
func (b *Backlog) Appended(bytes int64) { b.debt += bytes }

// Compacted counts the dirty bytes of a completed pass. A surplus is not saved, since it would hide a later overload.
func (b *Backlog) Compacted(bytes int64) { b.debt = max(b.debt-bytes, 0) }

// Losing returns for how long the present deficit has grown. The time in which it is worked off does not count, so a
// bulk load or one interrupted pass gives a short result. backlogged says that some log is, and readBytes is what the
// running pass has read.
func (b *Backlog) Losing(now time.Duration, backlogged bool, readBytes int64) time.Duration {
	if !backlogged {
		b.debt = 0
	}
	deficit := b.debt - readBytes/2 // a pass reads dirty bytes twice
	switch {
	case deficit <= debtBytesMin:
		b.peak, b.since, b.peakAt = 0, now, now
	case b.peak == 0:
		b.peak, b.since, b.peakAt = deficit, now, now
	case deficit > b.peak:
		b.peak, b.peakAt = deficit, now
	}
	return b.peakAt - b.since
}
