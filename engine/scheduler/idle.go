package scheduler

import (
	"cmp"
	"time"

	"ringlog/engine/plan"
)

// Operation is a journal frame, a write to a segment, or a piece of a transfer.
type Operation struct {
	Bytes   int64
	Read    bool
	Durable bool // it includes its fsync
	Light   bool // it bypasses the window
	Probe   bool // it found the device idle
	At      time.Duration
}

// Cost is what the operation takes of its window.
func (o Operation) Cost() int64 {
	if o.Light {
		return 0
	}
	return max(o.Bytes, costMin)
}

func (o Operation) largeDurable() bool { return o.Durable && o.Bytes > DurableWriteMax }

func (o Operation) pieces() time.Duration { return time.Duration(max(o.Bytes/plan.PieceBytes, 1)) }

// idleTimes has the time that an idle device takes for each kind of operation, or 0 if that is unknown.
//
// Probes move an estimate slowly, which averages out jitter and pauses. A device can also change by orders of magnitude,
// and then several operations in a row are far from their estimate. That replaces it, and discards the other estimates.
type idleTimes struct {
	small, large          time.Duration
	durable, largeDurable time.Duration
	smallRead, largeRead  time.Duration
}

func (t *idleTimes) of(o Operation) *time.Duration {
	switch {
	case o.Read && o.Bytes >= largeWrite:
		return &t.largeRead
	case o.Read:
		return &t.smallRead
	case o.largeDurable():
		return &t.largeDurable
	case o.Durable:
		return &t.durable
	case o.Bytes >= largeWrite:
		return &t.large
	}
	return &t.small
}

// idle returns the time for an operation, or that of another kind until it has been probed.
func (t *idleTimes) idle(o Operation) time.Duration {
	write, read := cmp.Or(t.small, t.durable, t.large), cmp.Or(t.largeRead, t.smallRead)
	if o.Read {
		return cmp.Or(*t.of(o), read, write)
	}
	return cmp.Or(*t.of(o), write, read)
}

// commit returns the time for a small durable write.
func (t *idleTimes) commit() time.Duration { return t.idle(Operation{Durable: true}) }

// add takes a probe. A pause of the device or the host adds at most half.
func (t *idleTimes) add(o Operation, took time.Duration) {
	idle := cmp.Or(t.idle(o), took)
	switch {
	case o.Read && t.smallRead+t.largeRead == 0: // writes to a cache say nothing about reads
		idle = took
	case *t.of(o) == 0:
		idle = min(took, smoothing*idle)
	}
	*t.of(o) = idle + min((took-idle)/smoothing, idle/2)
}

func (t *idleTimes) replace(o Operation, took time.Duration) {
	if *t.of(o) != 0 {
		*t = idleTimes{}
	}
	*t.of(o) = took
}

// stepDetector looks for a change of the device in the operations of one window.
type stepDetector struct {
	lateProbe    time.Duration // the time of the last probe, if it was far above its estimate
	early        int           // operations in a row that were far below theirs
	slowestEarly time.Duration
}

// observe updates the estimates with a completed operation, and reports whether it has changed them.
func (d *stepDetector) observe(t *idleTimes, o Operation, took time.Duration) (changed bool) {
	if o.pieces() > 1 {
		return false
	}
	if o.largeDurable() { // its time depends too much on its size and on the device's cache to show a change
		if o.Probe {
			t.add(o, took)
		}
		return o.Probe
	}
	idle := t.idle(o)
	if took*stepFactor < idle { // a queue only adds time, so this needs no probe
		d.early++
		d.slowestEarly = max(d.slowestEarly, took)
	} else {
		d.early, d.slowestEarly = 0, 0
	}
	late := idle > 0 && took > idle*stepFactor
	switch {
	case d.early >= earlyStreak:
		t.replace(o, d.slowestEarly)
		*d = stepDetector{}
	case !o.Probe:
		return false
	case late && d.lateProbe > 0:
		t.replace(o, min(took, d.lateProbe))
		*d = stepDetector{}
	case late:
		t.add(o, took)
		d.lateProbe = took
	default:
		t.add(o, took)
		d.lateProbe = 0
	}
	return true
}
