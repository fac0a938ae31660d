package scheduler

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
	WaitedFor    time.Duration // total time in which writes or foreground transfers waited for the device
	AppendRate   float64       // bytes a second in the last period
	Appending    bool          // a batch has been appended recently
	Capacity     float64       // bytes written a second when it was last saturated, or 0

	budget     float64 // bytes a second up to which second copies are written
	directFrom int64   // pending bytes that bypass the journal
	lightMax   Weight  // see weights.lightMax
	hasLight   bool    // a light log has been written recently
	contended  bool    // the window limits some shard
	writers    float64 // shards with a notable part of the writes
	shares     [Classes]share
	wroteAt    time.Duration // when the last write completed
	latency    time.Duration // of the fastest recent commit, or 0
}

// sample is what has been measured over some time.
type sample struct {
	written, writes int64
	direct          int64         // of written
	busy            time.Duration // in which a write waited for the device
	queued          time.Duration // of that, with a backlog in the broker
	appended        int64
	heavy           int64 // the cost of the writes that passed the window
	owed            int64 // bytes of background work that the appends cause
	classes         [Classes]classSample
	commits         commitTimes
	idle            time.Duration // the longest idle time of the completed operations
}

type classSample struct {
	cost   int64 // of the completed pieces
	waited time.Duration
}

func (s *sample) add(o sample) {
	s.written += o.written
	s.writes += o.writes
	s.direct += o.direct
	s.busy += o.busy
	s.queued += o.queued
	s.heavy += o.heavy
	s.commits.add(o.commits)
	s.appended += o.appended
	for class, c := range o.classes {
		s.classes[class].cost += c.cost
		s.classes[class].waited += c.waited
	}
}

// raise keeps the larger of the values by which shards are compared.
func (s *sample) raise(o sample) {
	s.written, s.busy, s.queued = max(s.written, o.written), max(s.busy, o.busy), max(s.queued, o.queued)
	for class, c := range o.classes {
		s.classes[class] = classSample{max(s.classes[class].cost, c.cost), max(s.classes[class].waited, c.waited)}
	}
}

// Device combines the measurements of all shards of a disk. The zero value is ready for use.
type Device struct {
	Limits
	Latency Latency

	window                     int64
	transferWindow             int64
	times                      idleTimes
	idle                       time.Duration // the idle time of the latest operations
	rates                      rates
	ceiling                    ceiling
	brake                      brake
	weights                    weights
	lightUntil, appendingUntil time.Duration

	shards                  []sample // of this period
	since                   time.Duration
	streak                  int     // busy periods in a row
	lastRate                float64 // bytes written a second in the period before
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
	if s.fastestCommit != 0 {
		d.Latency.add(now, s.fastestCommit)
	}
	if s.probed {
		d.times = s.times
	}
	d.latency = cmp.Or(d.Latency.At(now), d.times.durable)
	d.window = cmp.Or(d.window, windowStart) + (s.writes.bytes-s.reportedWindow)/int64(max(d.writers, 1))
	d.window, d.lightMax = min(max(d.window, costMin), windowMax), d.weights.lightMax()
	d.transferWindow = cmp.Or(d.transferWindow, windowStart) + s.transfers.bytes - s.reportedTransfers
	if s.sample.appended > 0 || s.writes.inFlight > 0 {
		d.appendingUntil = now + lightTime
	}
	if s.wroteLight {
		d.lightUntil = now + lightTime
	}
	d.hasLight, d.Appending = now < d.lightUntil, now < d.appendingUntil
	d.wroteAt = max(d.wroteAt, s.completedAt)
	d.idle = cmp.Or(s.sample.idle, d.idle)
	stall := stallTargets * target(d.idle) // a working device completes something in this time
	if paused := s.writes.inFlight > 0 && now-d.wroteAt > max(pauseTime, stall); paused {
		d.takeSamples(now)
		d.debtAt, d.streak = now, 0
	}
	period := max(Period, stall)
	if now-d.since >= period {
		d.endPeriod(now)
	}
	d.rates.add(now, period, s.sample)
	d.setRates(now)
	d.transferWindow = min(max(d.transferWindow, costMin), d.transferWindowMax())
	d.ration(max(now, d.debtAt), s.sample.written)
	s.Limits, s.times = d.Limits, d.times
	s.writes.bytes, s.transfers.bytes = d.window, d.transferWindow
	s.unreported = unreported{reportedAt: now, reportedWindow: d.window, reportedTransfers: d.transferWindow}
}

// takeSamples starts a new period. It returns the sum of the shards' samples, and their largest values.
func (d *Device) takeSamples(now time.Duration) (sum, most sample) {
	for _, s := range d.shards {
		sum.add(s)
		most.raise(s)
	}
	clear(d.shards)
	d.WaitedFor += min(max(most.busy, most.classes[Foreground].waited), max(now-d.since, 0))
	d.since = now
	return sum, most
}

func (d *Device) endPeriod(now time.Duration) {
	length := now - d.since
	sum, most := d.takeSamples(now)
	if !d.writesQueue() {
		d.brake.endPeriod(sum.commits, d.rates.foreground+d.rates.background, d.times.largeRead)
	}
	switch {
	case d.idle > ceilingIdleMax:
		d.ceiling = ceiling{}
	case !d.writesQueue() && d.brake.rate == 0:
		d.ceiling.endPeriod(now, length, sum, most)
	}
	d.divide(length, sum, most)
	d.AppendRate = float64(sum.appended) / length.Seconds()
	busy := most.busy > length/2
	if heavyLogsWait := busy && sum.appended < sum.written/lightShare; !heavyLogsWait { // or the light ones would be the whole load
		for i := range d.weights {
			d.weights[i] >>= length / Period
		}
	}
	rate := float64(sum.written) / length.Seconds()
	d.contended = most.busy > length/probeSpacing
	if recovered := d.Capacity > 0 && min(rate, d.lastRate) > recoveryGain*d.Capacity; recovered {
		d.Load, d.Capacity, d.debt = Spare, 0, 0
	}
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
		if d.AppendRate >= copyRateMax*max(d.writers, 1) {
			d.directFrom = fastDirectFrom
		}
		return
	}
	calm := float64(now-d.saturatedAt) / float64(d.doubling())
	d.budget = d.Capacity * budgetShare * (1 + calm*calm)
	debtMax := d.Capacity * debtTime.Seconds()
	d.debt = min(max(d.debt+float64(written)-d.budget*elapsed.Seconds(), 0), 2*debtMax)
	d.directFrom = int64(rationedMax * math.Pow(float64(DirectMin)/rationedMax, min(d.debt/debtMax, 1)))
}
