package lag

import "time"

// None stands for an offset that is not there.
const None int64 = -1

// MarkersMax bounds the reads for Observation.Markers.
const MarkersMax = 32

// Observation is one group's place in one partition at one instant.
type Observation struct {
	// At should have a reading of the monotonic clock, as time.Now has: speeds and pauses outlive a wall clock that is put right.
	At time.Time
	// Committed is the offset that the group reads next, None before its first commit. Some commit a negative one, which brokers
	// take and consumers do not: they begin as if there were none, and so it counts as None.
	Committed int64
	// CommittedAt is when the coordinator took that commit; zero is unknown.
	CommittedAt time.Time
	// Start is the first offset that the log holds, End the one that the next record gets.
	Start, End int64
	// Markers is how many transaction markers come before the next record, up to MarkersMax. They are not backlog.
	Markers int64
	// Unstable is how many offsets lie between the last stable offset and End. An open transaction hides them from
	// read_committed consumers.
	Unstable int64
	// NextTimestamp is that of the first record from max(Committed, Start) on; zero is unknown, or that there is none.
	NextTimestamp time.Time
	// NextAppended is when that record was appended, by the clock of the broker; up to the Unix epoch is unknown. A producer that repeats
	// history, or whose clock is wrong, stamps other times, and a broker may count retention from here.
	NextAppended time.Time
	// Retention is how long records are kept (retention.ms); not above zero is for ever, or unknown.
	Retention time.Duration
	// RetentionBytes is what the log may hold (retention.bytes); not above zero is without limit, or unknown.
	RetentionBytes int64
	// LogBytes is what the log holds; not above zero is unknown.
	LogBytes int64
	// BytesBehind is what of it lies from the next record on; zero is unknown, and then estimated from LogBytes.
	BytesBehind int64
	// FromDisk says whether the next record is served from disk, not from memory; nil is unknown.
	FromDisk *bool
	// NoMembers: the group has none, as far as is known. Nobody is stuck then.
	NoMembers bool
	// Finished is how many offsets after Committed a share group has finished out of order. They are not backlog.
	Finished int64
}

// position is the first offset that the group can still read.
func (o *Observation) position() int64 { return max(o.Committed, o.Start) }

// Stable is the last stable offset: the first offset of the oldest open transaction, or else End.
func (o *Observation) Stable() int64 { return o.End - o.Unstable }

// commitAge is the time since the last commit, or nil if that is not known.
func (o *Observation) commitAge() *time.Duration {
	if o.Committed < 0 || o.CommittedAt.UnixMilli() <= 0 {
		return nil
	}
	return new(max(o.At.Sub(o.CommittedAt), 0))
}

// records is how many it can read and has not committed.
func (o *Observation) records() int64 {
	if o.Committed < 0 {
		return None
	}
	return max(o.End-o.position()-max(o.Markers, o.Finished), 0)
}

// progress advances by one for each offset that the group is done with.
func (o *Observation) progress() int64 { return o.Committed + o.Finished }

// age is how old the next record is; ok is false where that is not known. A producer whose clock is ahead makes none.
func (o *Observation) age() (age time.Duration, ok bool) {
	switch {
	case o.records() == 0:
		return 0, true
	case o.records() < 0, !o.stamped():
		return 0, false
	}
	return max(o.At.Sub(o.NextTimestamp), 0), true
}

// stamped reports whether the next record is known to have a timestamp. Producers send -1 for none.
func (o *Observation) stamped() bool { return o.NextTimestamp.UnixMilli() >= 0 }

// kept is for how long the next record has used up retention; ok is false where that is not known.
func (o *Observation) kept() (age time.Duration, ok bool) {
	if o.records() > 0 && o.NextAppended.UnixMilli() > 0 {
		return max(o.At.Sub(o.NextAppended), 0), true
	}
	return o.age()
}

// bytesBehind is the bytes from the position to the end. Where it has to estimate it takes records for equally large.
func (o *Observation) bytesBehind() (bytes float64, ok bool) {
	records := o.records()
	switch {
	case records == 0:
		return 0, true
	case records < 0:
		return 0, false
	case o.BytesBehind > 0:
		return float64(o.BytesBehind), true
	case o.LogBytes <= 0:
		return 0, false
	}
	return float64(o.LogBytes) * float64(records) / float64(o.End-o.Start), true
}

// precedes says whether rates between o and a later observation mean something: not across a reset of the group, or
// of a topic that was created anew.
func (o *Observation) precedes(later *Observation) bool {
	return later.At.After(o.At) && o.continuesIn(later)
}

// continuesIn is precedes that allows the same instant.
func (o *Observation) continuesIn(later *Observation) bool {
	return !later.At.Before(o.At) && o.Committed >= 0 && later.progress() >= o.progress() && later.End >= o.End && later.Start >= o.Start
}
