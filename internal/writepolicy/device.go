package writepolicy

import (
	"time"

	"ringlog/engine/plan"
)

const (
	// period is the time over which the device is judged. It spans two slices of a cgroup's limit.
	period = 200 * time.Millisecond
	// periodBytesMin is the least that a device writes in a period if it is saturated rather than hung.
	periodBytesMin = 1 << 20
	// enterPeriods of late batches in a row show saturation, and leavePeriods of a lower load its end.
	enterPeriods = 2
	leavePeriods = 2
	// Without a queue, saturation also ends after a hold, which grows by holdGrowth each time that this was wrong.
	holdMin    = time.Second
	holdMax    = 10 * time.Minute
	holdGrowth = 8
	// relapseTime is how soon saturation must return to show that.
	relapseTime = 5 * time.Second
	priceMax    = 4 * plan.FrameBytesMax
)

// Sample is what a shard has measured since its last report.
type Sample struct {
	Appended, Journaled int64 // bytes of batches
	Written             int64 // bytes of completed writes
	DirectWrites        int64 // turns that bypassed the journal
	Late                time.Duration
	Queued              time.Duration
	Waited              float64 // the backlog over time, in byte-seconds
	JournalFull         bool    // at some time
}

func (s *Sample) add(o Sample) {
	s.Appended += o.Appended
	s.Journaled += o.Journaled
	s.Written += o.Written
	s.DirectWrites += o.DirectWrites
	s.Late += o.Late
	s.Queued += o.Queued
	s.Waited += o.Waited
	s.JournalFull = s.JournalFull || o.JournalFull
}

// Limits is what a Device tells a shard. It is zero while the device has room.
type Limits struct {
	Saturated  bool
	Overloaded bool    // the device cannot write every byte twice
	Paced      bool    // much is written directly
	Rate       float64 // the shard's share of the capacity, in bytes a second
	Price      int64   // bytes that the shard sends for each direct write, at least
}

// Device judges a disk from the samples of all its shards. The zero value has room.
type Device struct {
	shards          []shardLoad
	since           time.Duration // start of the period
	mostlyJournaled bool          // in the last one

	saturated bool
	capacity  float64 // bytes written a second
	written   float64 // and the recent mean
	stored    float64 // the part of it that goes to segments
	price     float64
	fitted    float64 // bytes appended a second, recently and without delay
	enteredAt float64 // bytes a second that the journal could sustain when saturation began
	wait      float64 // seconds that a byte waits during saturation; kept after a hold

	streak   int           // periods in a row that suggest the other state
	queuedAt time.Duration // end of the last period with a queue
	hold     time.Duration
	heldTo   time.Duration // when the last hold ended saturation
}

type shardLoad struct {
	Sample
	share float64 // of the bytes written in the last period
}

// load is a period's samples, as rates.
type load struct {
	periods                                    int // an idle device has long ones
	appended, journaled, written, directWrites float64
	late, queued                               bool    // for most of the period, on some shard
	wait                                       float64 // mean seconds until a byte is stored
	journalFull                                bool
}

// Report adds a shard's sample and returns its limits.
func (d *Device) Report(now time.Duration, shard int, s Sample) Limits {
	for len(d.shards) <= shard {
		d.shards = append(d.shards, shardLoad{})
	}
	if d.shards[shard].add(s); now-d.since >= period {
		l := d.endPeriod(now)
		if d.saturated {
			d.adjustCapacity(l)
			d.adjustPrice(l)
			d.leaveIfCalm(now, l)
		} else {
			d.enterIfLate(now, l)
		}
	}
	if !d.saturated {
		return Limits{}
	}
	share := max(d.shards[shard].share, 1/float64(len(d.shards)))
	return Limits{Saturated: true, Paced: !d.mostlyJournaled, Overloaded: d.stored > 0.55*d.capacity, Rate: d.capacity * share, Price: int64(d.price)}
}

func (d *Device) endPeriod(now time.Duration) load {
	length := now - d.since
	l := load{periods: int(length / period)}
	var sum Sample
	for _, s := range d.shards {
		sum.add(s.Sample)
		l.late, l.queued = l.late || s.Late > length/2, l.queued || s.Queued > length/2
	}
	for i, s := range d.shards {
		d.shards[i] = shardLoad{share: float64(s.Written) / float64(max(sum.Written, 1))}
	}
	rate := func(count int64) float64 { return float64(count) / length.Seconds() }
	l.appended, l.journaled, l.written, l.directWrites = rate(sum.Appended), rate(sum.Journaled), rate(sum.Written), rate(sum.DirectWrites)
	l.late = l.late && sum.Written >= periodBytesMin*int64(l.periods)
	l.wait, l.journalFull = sum.Waited/float64(max(sum.Appended, periodBytesMin)), sum.JournalFull
	d.since, d.mostlyJournaled = now, l.journaled > l.appended*3/4
	return l
}

func (d *Device) enterIfLate(now time.Duration, l load) {
	d.wait = min(d.wait, l.wait*directTrips)
	if journalIsSooner := l.wait < d.wait*9/8 && !l.journalFull; !l.late || journalIsSooner {
		d.streak, d.fitted = 0, max(min(l.appended, l.written-l.journaled), d.fitted*0.9/float64(l.periods))
		return
	}
	if d.streak++; d.streak < enterPeriods {
		d.written = l.written
		return
	}
	if relapse := d.heldTo > 0 && now-d.heldTo < relapseTime; relapse {
		d.hold = min(d.hold*holdGrowth, holdMax)
	} else {
		d.hold, d.price = holdMin, DirectMin
	}
	d.saturated, d.streak, d.queuedAt, d.wait = true, 0, now, l.wait
	d.written = (d.written + l.written) / 2
	d.capacity, d.stored, d.enteredAt = d.written, d.written/2, min(l.appended, d.written/2)
}

// adjustCapacity follows the highest sustained rate. Only large writes can show that it has fallen.
func (d *Device) adjustCapacity(l load) {
	d.stored += (l.written - l.journaled - d.stored) / 8
	d.written += (l.written - d.written) / 4
	d.capacity = max(d.capacity, d.written)
	largeWrites := d.mostlyJournaled || l.queued && l.written >= l.directWrites*plan.PieceBytes
	if l.late && largeWrites {
		d.capacity += (d.written - d.capacity) / 4
	}
}

// adjustPrice moves bytes to the segments while the device writes as many as it can, and back to the journal when
// direct writes achieve little more than the half of the capacity that the journal would.
func (d *Device) adjustPrice(l load) {
	written := max(l.written, d.written)
	busy := (written + l.directWrites*(DirectOverhead-plan.BlockBytes)) / d.capacity // with the file system's metadata
	sent := l.appended / max(l.directWrites, 1)
	raised := max(d.price, min(sent*min(d.capacity/written, 1.5), 1.5*d.price))
	switch {
	case !l.late:
	case busy >= 0.9:
		d.price *= 1 - min(l.journaled/written, 0.5)/4
	case l.directWrites == 0:
	case written-l.journaled < 0.55*d.capacity:
		d.price = raised
	case busy < 0.7 && l.queued: // the journal can use the idle bandwidth, but not for large writes
		d.price = max(d.price, min(raised, plan.PieceBytes*3/4))
	}
	d.price = min(max(d.price, DirectMin), priceMax)
}

func (d *Device) leaveIfCalm(now time.Duration, l load) {
	d.wait += (l.wait - d.wait) / 2
	loadRose := l.appended > d.fitted*5/4
	if sameLoad := !loadRose && l.appended > d.fitted*2/3; l.queued && l.late && !sameLoad {
		d.queuedAt = now
	}
	if loadFell := !l.late && l.appended < d.enteredAt*3/4; loadFell {
		d.streak += l.periods
	} else {
		d.streak = 0
	}
	hold := d.hold
	if loadRose { // otherwise the device may just have been slow for a moment
		hold *= holdGrowth
		if gained := d.stored > d.enteredAt*5/4; gained {
			hold *= holdGrowth
		}
	}
	switch {
	case d.streak >= leavePeriods:
		d.saturated, d.streak, d.heldTo, d.wait = false, 0, 0, 0
	case now-d.queuedAt >= min(hold, holdMax):
		d.saturated, d.streak, d.heldTo = false, 0, now
	}
}
