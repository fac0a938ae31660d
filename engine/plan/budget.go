package plan

import "time"

// A step is at most a quarter of the free space above the minimum, divided by the logs that were written in the last
// minute. The allowance of a file is:
//
//   - within the budget: unlimited, or 256 KiB once its log has been idle for a minute;
//   - over the budget: one step, or 32 KiB if it is sealed or its log is not written;
//   - out of space: 32 KiB. If that would not end the shortage, only idle logs give anything back.
//
// Space that an earlier run left counts too. A truncation never reaches an accepted batch, and recovery accepts either
// size. Files with quarantined ranges or other hard links, and poisoned or closed logs, keep their space. A single disk
// without a free-space minimum is not measured, so only idleness and ENOSPC count there.
//
// A log reserves its first 32 KiB at its first append or, if its shard has more logs than it keeps open and space is
// not low, at creation.

const (
	// ReservedMin is the unused space that a file may always keep, and the smallest step on a disk that is filling up.
	ReservedMin = 32 << 10
	// IdleAfter is how long after its last append a log gives back reserved space.
	IdleAfter = time.Minute
	// stepsPerShare leaves room for what a log holds: up to one and a half steps, and one for its next segment.
	stepsPerShare = 4
)

// Budget limits the space that the logs of one disk have reserved and not yet filled. They may hold as much as is
// still free, which is half of the room for further records.
type Budget struct {
	Known         bool  // FreeBytes has been measured
	FreeBytes     int64 // above the free-space minimum; negative below it
	ReservedBytes int64
	Writers       int64 // logs with an append within IdleAfter
	Short         bool  // something has found no space
}

// StepMax returns the largest step that a log may reserve.
func (b Budget) StepMax() int64 {
	switch {
	case !b.Known:
		return PrepareStepMax
	case b.FreeBytes < PrepareStepMin: // the disk counts as full, so no smaller step may succeed
		return PrepareStepMin
	}
	return min(b.step(b.FreeBytes), PrepareStepMax)
}

// step divides bytes among the writers.
func (b Budget) step(bytes int64) int64 {
	return max(RoundDown(bytes/max(b.Writers, 1)/stepsPerShare), ReservedMin)
}

// Reservation is the space after the last accepted batch of one file.
type Reservation struct {
	Bytes   int64
	Idle    bool // the log has been open for IdleAfter without an append
	Growing bool // the log is one of the writers, and the file is its active segment or a later one
}

// Keep returns how much of r stays reserved. A file within twice its allowance keeps everything, so that a step is
// not given back just after it was taken.
func (b Budget) Keep(r Reservation) int64 {
	if allowed := b.allowance(r); r.Bytes > 2*allowed {
		return allowed
	}
	return r.Bytes
}

func (b Budget) allowance(r Reservation) int64 {
	exceeded := b.Short || b.Known && b.ReservedBytes > b.FreeBytes
	staysFull := b.Known && b.FreeBytes < PrepareStepMin-b.ReservedBytes
	switch {
	case !exceeded && r.Idle:
		return PrepareStepMin
	case !exceeded, staysFull && !r.Idle: // on a disk that stays full, a log can get no other space
		return r.Bytes
	case b.Short || !r.Growing:
		return ReservedMin
	}
	return b.step((b.FreeBytes + b.ReservedBytes) / 2)
}
