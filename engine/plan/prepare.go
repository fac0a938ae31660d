package plan

import (
	"math"
	"time"
)

// Steps in which space is reserved ahead of a log's writes. Small at first,
// because ten thousand idle logs must not reserve gigabytes; large for a busy
// log, because each step costs a journal commit of the file system.
const (
	PrepareStepMin = 256 << 10
	PrepareStepMax = 64 << 20
)

// WriteRate sizes a log's steps by what it has appended recently.
type WriteRate struct {
	recent int64 // bytes of about the last rateWindow
	total  int64
	at     time.Duration
}

// A step lasts for stepWindows times rateWindow. In a burst, that quadruples the reserved space with each step.
const (
	rateWindow  = 10 * time.Second
	stepWindows = 3
)

// Step returns the next step of a log that has appended total bytes up to now.
func (r *WriteRate) Step(now time.Duration, total int64) int64 {
	weight := float64(rateWindow) / float64(rateWindow+max(now-r.at, 0))
	r.recent, r.total, r.at = int64(float64(r.recent+max(total-r.total, 0))*weight), total, now
	return min(max(RoundUp(stepWindows*r.recent), PrepareStepMin), PrepareStepMax)
}

// Bounds of FreeBytesMin: at least a gigabyte and a fiftieth of the disk, but of a small one
// no more than a tenth.
const (
	freeBytesLeast   = 1 << 30
	freeShare        = 50
	freeShareOfSmall = 10
)

// FreeBytesMin is how much of a file system of totalBytes is kept free when nobody says otherwise.
func FreeBytesMin(totalBytes int64) int64 {
	return min(max(freeBytesLeast, totalBytes/freeShare), totalBytes/freeShareOfSmall)
}

// Prepare is what decides how much of a log's files to reserve next.
type Prepare struct {
	Position      int64 // bytes in the active segment
	PreparedBytes int64 // reserved of it
	SegmentBytes  int64 // segment.bytes
	NeedBytes     int64 // of the append that waits for room, 0 when none waits
	NeedsComing   bool  // that append begins a new segment
	ComingBytes   int64 // reserved of the next segment, 0 when there is none
	StepBytes     int64
}

// Space says what to reserve: the active segment up to ActiveTo, or the coming
// one up to ComingTo; both 0 when there is nothing to do now.
type Space struct {
	ActiveTo int64
	ComingTo int64
}

// Next decides. A step begins when half of the last one is used, so that the
// log seldom waits for it; the coming segment is begun when half of the active one is
// used, and not before: meanwhile retention frees an old segment, whose file is better. A new one is
// slower to write to (its blocks have to be marked as written, flush by flush, and a disk that is told of
// freed space has to find it again), and what it takes the place of is thrown away.
func (p Prepare) Next() Space {
	target := RoundUp(p.SegmentBytes)
	if p.NeedsComing {
		if p.ComingBytes >= RoundUp(p.NeedBytes) {
			return Space{}
		}
		return Space{ComingTo: RoundUp(max(min(p.StepBytes, target), p.NeedBytes))}
	}
	if need := p.Position + p.NeedBytes; p.NeedBytes > 0 && need > p.PreparedBytes {
		return Space{ActiveTo: RoundUp(max(need, min(p.PreparedBytes+p.StepBytes, target)))}
	}
	if p.PreparedBytes < target {
		if p.PreparedBytes-p.Position < p.StepBytes/2 {
			return Space{ActiveTo: RoundUp(min(p.PreparedBytes+p.StepBytes, target))}
		}
		return Space{}
	}
	if p.ComingBytes == 0 && p.Position >= comingFrom(target) {
		return Space{ComingTo: RoundUp(min(p.StepBytes, target))}
	}
	return Space{}
}

// comingFrom is how far the active segment is used when the coming one is begun.
func comingFrom(segmentBytes int64) int64 { return max(segmentBytes/2, 1) }

// NothingBelow returns the position below which Next will go on to say that there
// is nothing to do, when it says so now and nothing but Position changes.
func (p Prepare) NothingBelow() int64 {
	if p.NeedsComing || p.NeedBytes > 0 {
		return 0
	}
	if p.PreparedBytes < RoundUp(p.SegmentBytes) {
		return p.PreparedBytes - p.StepBytes/2
	}
	if p.ComingBytes == 0 {
		return comingFrom(RoundUp(p.SegmentBytes))
	}
	return math.MaxInt64
}

// BlockBytes is the unit of direct I/O.
const BlockBytes = 4096

// RoundUp returns n rounded up to whole blocks.
func RoundUp(n int64) int64 { return (n + BlockBytes - 1) &^ (BlockBytes - 1) }

// RoundDown returns n rounded down to whole blocks.
func RoundDown(n int64) int64 { return n &^ (BlockBytes - 1) }
