package plan

import "time"

const (
	// QuietAfter is how long a log's start or end must stay before it counts as quiet.
	QuietAfter = 10 * time.Second
	// A log that takes appends rolls for its trimmed records at most once in busyRollAge and busyTrimmedMin.
	busyRollAge    = time.Minute
	busyTrimmedMin = 4 << 20
	// quietTrimmedMin is what a quiet log may keep.
	quietTrimmedMin = 256 << 10
	// trimmedPerKept bounds the copying while the disk has room.
	trimmedPerKept = 4
)

// Trimmed describes the segment that has a log's start offset, and decides when to free its part below that.
type Trimmed struct {
	Bytes, KeptBytes int64         // below the start, and from there on
	Age              time.Duration // since the segment's first append
	QuietEnd         bool          // no append for QuietAfter
	QuietStart       bool          // no trim for QuietAfter
	Short            bool          // something finds no space
}

// RollDue reports whether the segment, which is active, should end, so that it can be deleted or rewritten.
func (t Trimmed) RollDue() bool {
	return t.worthFreeing() && (t.Short || t.QuietEnd || t.Age >= busyRollAge && t.Bytes >= busyTrimmedMin)
}

// RewriteDue reports whether the kept part of the segment, which is complete, should be copied. While trims go on, they
// will probably free all of it.
func (t Trimmed) RewriteDue() bool { return t.worthFreeing() && (t.Short || t.QuietStart) }

func (t Trimmed) worthFreeing() bool {
	if t.Short {
		return t.Bytes >= max(ReservedMin, t.KeptBytes)
	}
	return t.Bytes >= max(quietTrimmedMin, trimmedPerKept*t.KeptBytes)
}

// SegmentBytes returns the size at which segments should end, so that each writer has room for several.
func (b Budget) SegmentBytes() int64 { return max(b.step(b.FreeBytes+b.ReservedBytes), PrepareStepMin) }
