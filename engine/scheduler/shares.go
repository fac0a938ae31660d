package scheduler

import (
	"math"
	"time"
)

// share is what a Device allows one class of transfers.
type share struct {
	floor     float64 // bytes a second that it gets whatever the latency
	quota     float64 // bytes a second that it may not exceed beyond its floor, or 0; see ceiling and brake
	yields    bool    // it gets no more, because other work is waiting
	contended bool    // it has waited recently
	shards    float64 // that have a notable part of its transfers
}

// BackgroundYields reports whether background work is held to its share of a busy device.
func (l *Limits) BackgroundYields() bool { return l.shares[Background].yields }

// writesQueue reports whether appends have waited for most of the last period.
func (l *Limits) writesQueue() bool { return l.shares[Foreground].yields }

// rates has the recent bytes a second of a disk's work, in Operation.Cost.
type rates struct {
	at                                              time.Duration
	appended, written, foreground, background, owed float64
}

func (r *rates) add(now, span time.Duration, s sample) {
	kept := math.Exp(-float64(max(now-r.at, 0)) / float64(span))
	r.at = max(now, r.at)
	r.appended = r.appended*kept + float64(s.appended)/span.Seconds()
	r.written = r.written*kept + float64(s.heavy)/span.Seconds()
	r.foreground = r.foreground*kept + float64(s.classes[Foreground].cost)/span.Seconds()
	r.background = r.background*kept + float64(s.classes[Background].cost)/span.Seconds()
	r.owed = r.owed*kept + float64(s.owed)/span.Seconds()
}

// setRates gives foreground transfers as much as heavy writes get, without their second copies: matching those too would
// saturate a disk that has room. Background work gets a fixed part of both, and what the appends will cost it later.
func (d *Device) setRates(now time.Duration) {
	r := &d.rates
	d.shares[Foreground].floor = min(r.written, max(r.appended, r.written/2))
	d.shares[Background].floor = (r.written+r.foreground)/BackgroundShare + min(r.owed, CompactionCost*r.written)
	d.shares[Foreground].quota, d.shares[Background].quota = 0, 0
	if left := d.leftForTransfers(now); d.Appending && !math.IsInf(left, 1) {
		d.shares[Foreground].quota = max(left-min(r.background, d.shares[Background].floor), left/BackgroundShare)
		d.shares[Background].quota = max(left-r.foreground, left/BackgroundShare)
	}
}

// leftForTransfers returns the bytes a second that the ceiling and the brake allow, which may be infinite.
func (d *Device) leftForTransfers(now time.Duration) float64 {
	left := math.Inf(1)
	if now < d.ceiling.until {
		left = max(d.ceiling.rate*budgetShare-d.rates.written, d.ceiling.rate/BackgroundShare)
	}
	if d.brake.rate > 0 {
		left = min(left, d.brake.rate)
	}
	return left
}

// transferWindowMax bounds the transfer window beside appends by the recent rate. A volume's burst credit hides the queue
// of a larger window until it runs out, and then every commit waits behind that queue.
func (d *Device) transferWindowMax() int64 {
	idle := max(d.times.largeRead, d.times.large, d.idle)
	if fast := d.times.largeRead > 0 && idle <= ceilingIdleMax; !fast || !d.Appending { // on a slow device, the rate would take long to grow
		return windowMax
	}
	needed := (d.rates.foreground + d.rates.background) * transferTarget(idle, true).Seconds()
	return min(max(int64(needed*windowHeadroom), transferWindowMin), windowMax)
}

// divide decides which classes yield in the next period.
func (d *Device) divide(length time.Duration, sum, most sample) {
	othersWait := most.queued > length/2
	for class := range Classes {
		share, waited := &d.shares[class], most.classes[class].waited
		share.yields, share.contended = othersWait, waited > length/probeSpacing
		share.shards = float64(sum.classes[class].cost) / float64(max(most.classes[class].cost, 1))
		othersWait = othersWait || waited > length/2
	}
}

// ceiling is the rate of a disk while transfers fill it. Beside appends, they stay a little below it.
//
// A window alone cannot do that, because it reacts only to a queue. On a volume that means an empty token bucket, for which
// every commit waits. A cgroup's limit builds no queue at all, and stops everything once a slice is used up.
type ceiling struct {
	rate  float64 // in Operation.Cost a second
	until time.Duration
	last  float64 // the rate of the previous period, if transfers filled it
}

// endPeriod takes a period in which transfers did not yield to writes.
func (c *ceiling) endPeriod(now, length time.Duration, sum, most sample) {
	waited := max(most.classes[Foreground].waited, most.classes[Background].waited) > length/2
	if !waited {
		c.last = 0
		return
	}
	rate := float64(sum.heavy+sum.classes[Foreground].cost+sum.classes[Background].cost) / length.Seconds()
	low, high := min(rate, c.last), max(rate, c.last)
	compares := c.last > 0
	c.last = rate
	switch {
	case !compares:
	case now < c.until && high < c.rate*budgetShare*steadyShare: // the device has become slower
		*c = ceiling{}
	case now < c.until:
	case c.rate > 0: // it has expired, and these periods were held to it
		*c = ceiling{}
	case low >= high*steadyShare: // not a burst credit or a pause
		*c = ceiling{rate: high, until: now + ceilingTime}
	}
}
