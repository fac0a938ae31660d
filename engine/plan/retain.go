package plan

import (
	"slices"
	"time"
)

// Retained is one sealed segment as retention sees it, oldest first.
type Retained struct {
	Bytes          int64
	NextOffset     int64
	MaxTimestamp   int64 // Unix milliseconds, by the records; -1 when none
	AppendedMillis int64 // by the broker's clock, at the last append: see LastAppend
	// RestedMillis is for how long nothing was appended, by a clock that nobody puts right: since the last append if
	// Witnessed, else since the broker began to look.
	RestedMillis int64
	Witnessed    bool
	// BaseOffset and CreatedMillis, the time of the first append, are only for Review.
	BaseOffset, CreatedMillis int64
}

// Retain is what decides which segments of a log may go.
type Retain struct {
	NowMillis       int64
	RetentionMillis int64 // -1 keeps for ever
	RetentionBytes  int64 // -1 is no limit
	LogBytes        int64 // of all segments, the active one included
	// Start is the log's start offset: segments that end at or below it go whatever else holds.
	Start int64
	// HighWatermark bounds what may go: nothing that is not committed.
	HighWatermark int64
	// Delete: cleanup.policy has delete; else only what lies below Start goes.
	Delete bool
	// ByRecord counts a segment's age from its largest record timestamp, if it has one.
	ByRecord bool
	// Paused says that NowMillis is not agreed, so that only Start and RetentionBytes delete.
	Paused bool
	// ByUptime lets RestedMillis delete too while Paused, unless ByRecord is set.
	ByUptime bool
}

// Count returns how many of the sealed segments, from the oldest on, may go: a
// prefix, so that the log has no hole.
func (r Retain) Count(sealed []Retained) int {
	bytes := r.LogBytes
	for i, s := range sealed {
		if s.NextOffset > r.HighWatermark || !r.due(s, bytes) {
			return i
		}
		bytes -= s.Bytes
	}
	return len(sealed)
}

func (r Retain) due(s Retained, bytes int64) bool {
	if s.NextOffset <= r.Start {
		return true
	}
	if !r.Delete {
		return false
	}
	if r.RetentionBytes >= 0 && bytes-s.Bytes >= r.RetentionBytes {
		return true
	}
	if r.Paused {
		return r.ByUptime && !r.ByRecord && r.RetentionMillis >= 0 && s.RestedMillis > r.RetentionMillis
	}
	if r.ByRecord && s.MaxTimestamp >= 0 {
		return r.RecordsExpired(s.MaxTimestamp)
	}
	age := s.RestedMillis
	if !s.Witnessed {
		age = max(age, r.NowMillis-s.Age(r.NowMillis))
	}
	return r.RetentionMillis >= 0 && age > r.RetentionMillis
}

// RecordsExpired reports whether retention counts from record timestamps and a segment with
// this largest timestamp is past it.
func (r Retain) RecordsExpired(maxTimestamp int64) bool {
	return !r.Paused && r.Delete && r.ByRecord && r.RetentionMillis >= 0 && maxTimestamp >= 0 && r.NowMillis-maxTimestamp > r.RetentionMillis
}

// Age is the moment from which the segment's age counts: its last append, by the
// broker's clock, so that what was acknowledged stays for retention.ms whatever its producer's
// clock says, and a producer whose clock is ahead pins nothing. (Kafka counts from the largest
// timestamp: a producer that is two days behind loses its records two days early. What
// that is good for, mirrored history that goes when it went at its origin, goes later here: too
// long costs disk, too short costs records.) The largest timestamp stands in where
// it is later than a broker accepts by default and has passed: the append was stamped by a clock that was behind.
func (s Retained) Age(nowMillis int64) int64 {
	if s.MaxTimestamp-timestampLeadMillis > s.AppendedMillis && s.MaxTimestamp <= nowMillis {
		return s.MaxTimestamp
	}
	return s.AppendedMillis
}

// timestampLeadMillis is the default of message.timestamp.after.max.ms.
const timestampLeadMillis = 3_600_000

// CorrectFutureAppends replaces each AppendedMillis that lies in the future, because a clock was ahead, by that of the
// next segment that does not. followingMillis is the last append after all of them, or 0 if it is unknown.
func CorrectFutureAppends(segments []Retained, followingMillis, nowMillis int64) {
	for i, s := range slices.Backward(segments) {
		if s.AppendedMillis <= nowMillis {
			followingMillis = s.Age(nowMillis)
		} else if 0 < followingMillis && followingMillis <= nowMillis {
			segments[i].AppendedMillis = followingMillis
		}
	}
}

// CopiedAge returns the age that a follower gives a batch. A leader whose clock is or was wrong may claim one that the
// batch's largest timestamp rules out.
func CopiedAge(claimed time.Duration, maxTimestamp, nowMillis int64) time.Duration {
	if limit := nowMillis - maxTimestamp + timestampLeadMillis; maxTimestamp >= 0 && limit < claimed.Milliseconds() {
		return time.Duration(max(nowMillis-maxTimestamp, 0)) * time.Millisecond
	}
	return claimed
}

// LastAppend is what a restart takes for the moment of the last append to the segment that was
// the active one, where no checkpoint knows it: its manifest knows what held when it was written, perhaps long before the last
// append. The largest timestamp of the records tells, if it lies between the first append and now
// as an honest producer's does. Otherwise it is the restart: too late keeps the segment longer,
// too early would lose it.
func LastAppend(recordedMillis, createdMillis, maxTimestamp, nowMillis int64) int64 {
	if createdMillis <= maxTimestamp && maxTimestamp <= nowMillis {
		return max(recordedMillis, maxTimestamp)
	}
	return max(recordedMillis, nowMillis)
}

// RollByTime says whether an active segment that has bytes is so old that it
// should end although nothing is appended: so that a quiet log keeps its retention promise.
// Its first append counts, against segment.ms and, for a log that deletes by time,
// against retention.ms too when that is shorter. One that is as far in the future was noted by a clock that was put right since.
func (r Retain) RollByTime(bytes, createdMillis, segmentMillis int64) bool {
	if bytes == 0 {
		return false
	}
	limit := segmentMillis
	if r.Delete && r.RetentionMillis >= 0 {
		limit = min(limit, r.RetentionMillis)
	}
	age := r.NowMillis - createdMillis
	return age > limit || -age > limit
}

// Limit returns the position that no write of a reused segment may pass before
// the next checkpoint: leftovers are looked for only up to it, and a write that
// would pass it waits. appended is what the log appended since the last
// checkpoint: four times that makes the wait rare.
func Limit(submitted, appended, prepared int64) int64 {
	return min(RoundUp(submitted+limitAhead+4*appended), prepared)
}

const limitAhead = 64 << 20
