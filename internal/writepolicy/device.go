package writepolicy

import (
	"cmp"
	"math"
	"time"
)

// Load is the state of a device. The package comment has the transitions.
type Load uint8

const (
	// Spare: the device can write every byte twice, so batches take the faster path.
	Spare Load = iota
	// Rationed: it keeps up, because some batches bypass the journal.
	Rationed
	// Saturated: writes wait in the broker most of the time.
	Saturated
)

func (l Load) String() string { return [...]string{"spare", "rationed", "saturated"}[l] }

// Limits is what a Device tells its shards.
type Limits struct {
	Load         Load
	SaturatedFor time.Duration // in all
	WaitedFor    time.Duration // total time in which writes waited for the device
	Capacity     float64       // bytes written a second when it was last saturated, or 0

	budget     float64 // bytes a second up to which second copies are written
	directFrom int64   // pending bytes that bypass the journal
	lightMax   Weight  // see weights.lightMax
	hasLight   bool    // a light log has been written recently
	contended  bool    // the window limits some shard
	writers    float64 // shards with a notable part of the writes
}

// sample is what has been measured over some time.
type sample struct {
	written, writes int64
	direct          int64         // of written
	busy            time.Duration // in which a write waited for the device
	appended        int64
}

func (s *sample) add(o sample) {
	*s = sample{s.written + o.written, s.writes + o.writes, s.direct + o.direct, s.busy + o.busy, s.appended + o.appended}
}

// Device combines the measurements of all shards of a disk. The zero value is ready for use.
type Device struct {
	Limits
	window     int64
	times      writeTimes
	weights    weights
	lightUntil time.Duration

	shards                  []sample // of this period
	since                   time.Duration
	streak                  int           // busy periods in a row
	lastRate                float64       // bytes written a second in the period before
	completedAt             time.Duration // the last write
	spareUntil, saturatedAt time.Duration

	debt   float64 // bytes written beyond the budget
	debtAt time.Duration
}

// Report takes the measurements of the shard with this index, and gives it the common estimates.
func (d *Device) Report(now time.Duration, index int, s *Shard) {
	for len(d.shards) <= index {
		d.shards = append(d.shards, sample{})
	}
	d.shards[index].add(s.sample)
	for weight, bytes := range s.weights {
		d.weights[weight] += bytes
	}
	if s.probed {
		d.times = s.times
	}
	d.window = cmp.Or(d.window, windowStart) + (s.bytes-s.reportedWindow)/int64(max(d.writers, 1))
	d.window, d.lightMax = min(max(d.window, costMin), windowMax), d.weights.lightMax()
	if s.wroteLight {
		d.lightUntil = now + lightTime
	}
	d.hasLight = now < d.lightUntil
	d.completedAt = max(d.completedAt, s.completedAt)
	if paused := s.inFlight > 0 && now-d.completedAt > pauseTime; paused {
		clear(d.shards)
		d.since, d.debtAt, d.streak = now, now, 0
	}
	if now-d.since >= Period {
		d.endPeriod(now)
	}
	d.ration(max(now, d.debtAt), s.sample.written)
	s.Limits, s.bytes, s.times = d.Limits, d.window, d.times
	s.unreported = unreported{reportedAt: now, reportedWindow: d.window}
}

func (d *Device) endPeriod(now time.Duration) {
	length := now - d.since
	var sum, most sample
	for _, s := range d.shards {
		sum.add(s)
		most.written, most.busy = max(most.written, s.written), max(most.busy, s.busy)
	}
	clear(d.shards)
	d.WaitedFor += min(most.busy, length)
	busy := most.busy > length/2
	if heavyLogsWait := busy && sum.appended < sum.written/lightShare; !heavyLogsWait { // or the light ones would be the whole load
		for i := range d.weights {
			d.weights[i] >>= length / Period
		}
	}
	rate := float64(sum.written) / length.Seconds()
	d.since, d.contended = now, most.busy > length/probeSpacing
	d.writers = float64(sum.written) / float64(max(most.written, 1))
	if d.streak++; !busy {
		d.streak, d.Load = 0, min(d.Load, Rationed)
		if fitsTwice := rate+float64(sum.direct)/length.Seconds() <= d.budget; fitsTwice && d.debt == 0 {
			d.Load = Spare
		}
	}
	if d.streak >= busyPeriods && sum.written >= periodBytesMin {
		smallDirectWrites := sum.direct > sum.written/4 && sum.written < sum.writes*largeWrite
		d.SaturatedFor += length
		d.saturate(now, rate, smallDirectWrites)
	}
	d.lastRate = rate
}

// saturate updates the capacity. Small direct writes cannot lower it, because they may be short of operations instead.
func (d *Device) saturate(now time.Duration, rate float64, smallDirectWrites bool) {
	low, high := min(rate, d.lastRate), max(rate, d.lastRate) // one period alone may have had a burst or a pause
	if relapse := d.Capacity > 0 && now-d.saturatedAt < 2*d.doubling(); !relapse && d.Load == Spare {
		d.spareUntil = now
	}
	if d.Load != Saturated {
		d.debt = max(d.debt, rate*debtTime.Seconds())
	}
	switch {
	case d.Load == Spare:
		d.Capacity = rate
	case low > d.Capacity:
		d.Capacity = low
	case high < d.Capacity && !smallDirectWrites:
		d.Capacity = high
	}
	d.Load, d.saturatedAt = Saturated, now
}

// doubling returns the time after a saturation in which the budget doubles. It grows with the time that saturations have recurred.
func (d *Device) doubling() time.Duration {
	return min(max(doublingGain*(d.saturatedAt-d.spareUntil), doublingMin), doublingMax)
}

// ration lets the journal have the bandwidth that is left. As the debt grows, ever smaller batches bypass it.
func (d *Device) ration(now time.Duration, written int64) {
	elapsed := now - d.debtAt
	if d.debtAt, d.directFrom = now, directMax; d.Load == Spare {
		return
	}
	calm := float64(now-d.saturatedAt) / float64(d.doubling())
	d.budget = d.Capacity * budgetShare * (1 + calm*calm)
	debtMax := d.Capacity * debtTime.Seconds()
	d.debt = min(max(d.debt+float64(written)-d.budget*elapsed.Seconds(), 0), 2*debtMax)
	d.directFrom = int64(rationedMax * math.Pow(float64(DirectMin)/rationedMax, min(d.debt/debtMax, 1)))
}
