// Package expiry decides by which time a broker stamps and deletes, and whether it may delete by age at all. It is pure.
//
// Each broker reads the clocks of all members about once a second. The agreed time is the median of a majority whose
// clocks are close. Between rounds it advances with the monotonic clock, so a wall clock that jumps changes nothing. A
// node without peers compares its clock with the last time that it recorded, and waits after a large gap
// unless the clock is synchronized.
//
// All times are milliseconds. An origin is a clock's Unix time at the moment when this process's monotonic clock was 0.
//
// This package is implementation, and can change in any release.
package expiry

import "math"

const (
	second, minute, hour = 1000, 60_000, 3_600_000

	// toleranceMillis is how far apart the clocks of a majority may be, and how far off a clock is before it is reported.
	toleranceMillis = 30 * second
	// ownClockMillis is how close to the agreed time a node's clock must be to be used as it is.
	ownClockMillis = 2 * second
	// holdoverMillis is how long expiry goes on without a majority, so that the restart of a peer does not pause it.
	holdoverMillis = 10 * minute
	// recentRoundMillis is the longest interval between two rounds of a node that was not frozen.
	recentRoundMillis = 5 * second
	// behindMillis is how long expiry goes on while this node's metadata lags, or may lag unnoticed.
	behindMillis = 30 * second
	// After a gap of more than gapMillis a node without peers waits as long as the gap, and at most waitMaxMillis.
	gapMillis, waitMaxMillis = hour, 24 * hour

	forever = math.MaxInt64
)

// basis is where a Keeper's origin comes from.
type basis uint8

const (
	// recorded: the last time that this node trusted. The real time is probably later.
	recorded basis = iota
	// sole: as recorded, on a node without peers.
	sole
	// borrowed: a time that was agreed on another node.
	borrowed
	// agreed: a majority or an operator stated it to this process.
	agreed
)

// Time is a Keeper's decision, for readers on other goroutines.
type Time struct {
	basis  basis
	origin int64
	// substitute is the origin of a peer's clock that stands in for this node's while the basis is recorded, or 0.
	substitute int64
	// own says that this node's clock was close to origin.
	own bool
	// behind is the result of Behind.
	behind bool
	// doubtful is the result of DoubtsSettings.
	doubtful bool
	// until is the monotonic time at which expiry pauses.
	until int64
}

// At returns the time for stamps at a reading of this node's clocks, and whether anything may be deleted by it.
// Without agreement it takes the later of the clock and the recorded time, because a late stamp only keeps data longer.
func (t *Time) At(wallMillis, monotonicMillis int64) (nowMillis int64, mayExpire bool) {
	carried := t.origin + monotonicMillis
	switch {
	case t.basis == sole && near(wallMillis, carried, gapMillis):
		return wallMillis, true
	case t.basis == sole:
		return max(wallMillis, carried), false
	case t.basis == recorded:
		return max(wallMillis, carried, t.substitute+monotonicMillis), false
	case t.own && near(wallMillis, carried, ownClockMillis):
		return wallMillis, monotonicMillis < t.until
	}
	return carried, monotonicMillis < t.until
}

// Sole reports whether the node has no peers. A pause then doubts only its wall clock, and not its settings.
func (t *Time) Sole() bool { return t.basis == sole }

// Behind reports whether the node's metadata lags, is in conflict, or may lag while its disks have room. A pause then
// doubts all retention settings, also those by size and for compaction.
func (t *Time) Behind() bool { return t.behind }

// DoubtsSettings reports whether the node may lack a change of a topic's settings, and no operator has resumed expiry.
// It is true from the first such round on, and also on a full disk.
func (t *Time) DoubtsSettings() bool { return t.doubtful }

func near(a, b, distance int64) bool { return max(a-b, b-a) <= distance }
