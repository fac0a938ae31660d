package plan

import "time"

// Clean is what decides how fast compaction reads and writes beside appends.
//
// Deprecated: the engine schedules all of a disk's work from what it measures.
type Clean struct {
	// SinceAppend is how long ago the last append came.
	SinceAppend time.Duration
	// FillRate is how many bytes a second the logs that are compacted have got of late.
	FillRate int64
	// Overdue is for how long a record has waited for compaction beyond max.compaction.lag.ms.
	Overdue time.Duration
	// Scarce: somebody finds no space, and compaction may make some.
	Scarce bool
	// Slowdown, if above 1, is the factor by which slow commits on the same file system lengthen the rests.
	Slowdown int64
}

const (
	// cleanRest is for how many times as long as a read or a write took compaction leaves the device to others after it: it has a
	// fifth of the device's time, and not a number of bytes. The same device is four times slower an hour later, and then each
	// byte costs those who append as much more. (Measured 2026-12, docs/internals/performance.md.)
	cleanRest = 4
	// cleanStepBeside is how much of it those who append may stand behind at a time.
	cleanStepBeside = PieceBytes / 2
	// cleanRateMin is what compaction reads and writes a second all the same.
	cleanRateMin = 16 << 20
	// cleanRateBeside is about what small steps can do. Where more is needed they are large. (Measured 2026-12, 140 MB/s into compacted
	// logs on two busy cores: it read 135 MB/s in small steps and 200 in large ones.)
	cleanRateBeside = 128 << 20
	// cleanAhead is how many times what comes in it reads and writes at least. A pass reads what is new twice, the rest once, and
	// writes both when there is nothing to drop: from three times on passes end, and with six two fifths of a log are new at most.
	cleanAhead = 6
	// cleanOverdue is how late a record is when the rests are half as long; a minute later they are an eighth.
	cleanOverdue = 10 * time.Second
)

// alone says that nobody is to be spared.
func (c Clean) alone() bool { return c.SinceAppend >= coldBeside && c.Slowdown <= 1 || c.Scarce }

// rateMin is how many bytes a second are to be read and written whatever those who append feel of it.
func (c Clean) rateMin() int64 { return max(cleanRateMin, c.FillRate*cleanAhead) }

// StepBytes is how much may be read or written at a time.
func (c Clean) StepBytes() int64 {
	if c.alone() || c.rateMin() > cleanRateBeside {
		return coldDepthBytes
	}
	return cleanStepBeside
}

// Rest returns for how long compaction leaves the device to others after a step of so many bytes that took so long.
func (c Clean) Rest(bytes int64, took time.Duration) time.Duration {
	if c.alone() {
		return 0
	}
	keepsUp := time.Duration(float64(bytes)/float64(c.rateMin())*float64(time.Second)) - took
	rest := max(min(took*cleanRest*time.Duration(max(c.Slowdown, 1)), keepsUp), 0)
	return time.Duration(float64(rest) / (1 + float64(c.Overdue)/float64(cleanOverdue)))
}
