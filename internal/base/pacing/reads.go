package pacing

import (
	"slices"
	"time"
)

const (
	// readsWindow is how many reads are judged together.
	readsWindow = 12
	// ReadRateFloor, in bytes per second, is left to readers even on a full device.
	ReadRateFloor = 32 << 20
	// ReadRateUnqueued is left to them while commits are slow although reads meet no queue.
	ReadRateUnqueued = 128 << 20
	// The rate grows by these parts of itself per second, far from the rate that last failed and near it.
	growthFar, growthNear = 3.0, 0.1
	// readsRecur is how soon a queue returns if the rate caused it. Low rates get twelve windows.
	readsRecur = 300 * time.Millisecond
	// readsForget is the pause after which the search starts again.
	readsForget = 10 * time.Second
)

// Reads finds the rate of background reads that builds no queue at the device. A device's ordinary latency says nothing
// about its load, so only a rise counts: the rate starts low, grows while the median read takes as long as it did then,
// and falls by a fifth when that takes a third longer. A single queue is often a pause of the device or the host, so the rate
// returns quickly. Near a rate at which queues recur it grows slowly, so that few commits meet the probe. The zero value is
// ready.
type Reads struct {
	rate      float64       // bytes per second
	failedAt  float64       // the rate at which the last queue began
	confirmed bool          // queues recur at that rate
	falling   bool          // the last window met a queue
	settledAt time.Duration // when the last decrease has had time to empty the queue
	baseline  time.Duration

	took        [readsWindow]time.Duration
	count       int
	bytes       int64
	since, last time.Duration
}

// Gap returns the time from the start of a read to that of the next.
func (r *Reads) Gap(bytes int64) time.Duration {
	return time.Duration(float64(bytes) / max(r.rate, ReadRateFloor) * float64(time.Second))
}

// Depth returns the bytes in flight that the rate needs.
func (r *Reads) Depth(now time.Duration) int64 {
	const depthMax = 8 << 20
	if now-r.last > readsForget {
		return 0
	}
	return min(int64(2*r.rate*r.baseline.Seconds()), depthMax)
}

// Done records a paced read that ended at now.
func (r *Reads) Done(now, took time.Duration, bytes int64, slowCommits bool) {
	if r.rate == 0 || now-r.last > readsForget {
		*r = Reads{rate: ReadRateFloor, since: now - took}
	}
	r.took[r.count], r.last = took, now
	r.bytes += bytes
	if r.count++; r.count < readsWindow {
		return
	}
	slices.Sort(r.took[:])
	if now >= r.settledAt {
		r.adjust(now, r.queued(r.took[readsWindow/2]), slowCommits)
	}
	r.count, r.bytes, r.since = 0, 0, now
}

// queued compares a window's median latency with the baseline, and updates that.
func (r *Reads) queued(median time.Duration) bool {
	if r.baseline == 0 {
		r.baseline = median
	}
	queued := median > r.baseline+max(r.baseline/3, excessMin)
	if median < r.baseline || r.rate == ReadRateFloor { // what remains at the floor cannot be paced away
		r.baseline += (median - r.baseline) / 4
	} else {
		r.baseline += min(median-r.baseline, r.baseline/3) / 16
	}
	return queued
}

func (r *Reads) adjust(now time.Duration, queued, slowCommits bool) {
	elapsed := now - r.since
	limited := elapsed < r.Gap(r.bytes)*3/2 // the readers would take more
	growth := growthFar
	if r.confirmed && r.rate > r.failedAt*3/4 && r.rate < r.failedAt*9/8 {
		growth = growthNear
	}
	if queued && !r.falling {
		expected := r.confirmed || now < r.settledAt+max(readsRecur, 12*r.Gap(r.bytes))
		r.failedAt, r.confirmed = r.rate, expected && r.rate > r.failedAt*0.85
	}
	r.falling = queued
	switch grown := r.rate * (1 + min(growth*elapsed.Seconds(), 0.1)); {
	case queued:
		r.decrease(now+10*r.baseline, ReadRateFloor)
	case slowCommits && r.rate > ReadRateUnqueued:
		r.decrease(now+windowMin, ReadRateUnqueued)
	case limited && slowCommits:
		r.rate = min(grown, ReadRateUnqueued)
	case limited:
		r.rate = grown
	}
}

func (r *Reads) decrease(settledAt time.Duration, floor float64) {
	r.rate, r.settledAt = max(r.rate*0.8, floor), settledAt
}
