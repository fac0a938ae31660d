package writepolicy

import (
	"cmp"
	"time"

	"ringlog/engine/plan"
)

// Write is a journal frame or a write to a segment.
type Write struct {
	Bytes   int64
	Durable bool // it includes its fsync
	Light   bool // it bypasses the window
	Probe   bool // it found the device idle
	At      time.Duration
}

// Cost is what the write takes of the window.
func (w Write) Cost() int64 {
	if w.Light {
		return 0
	}
	return max(w.Bytes, costMin)
}

// writeTimes has the time that an idle device takes for each kind of write, or 0 if that is unknown.
type writeTimes struct{ small, large, durable time.Duration }

func (t *writeTimes) of(w Write) *time.Duration {
	switch {
	case w.Durable:
		return &t.durable
	case w.Bytes >= largeWrite:
		return &t.large
	}
	return &t.small
}

// idle returns the time for a write, or that of another kind until it has been probed.
func (t *writeTimes) idle(w Write) time.Duration {
	return cmp.Or(*t.of(w), t.small, t.durable, t.large)
}

// add takes a probe. A pause of the device or the host adds at most half.
func (t *writeTimes) add(w Write, took time.Duration) {
	idle := cmp.Or(t.idle(w), took)
	if *t.of(w) == 0 {
		idle = min(took, smoothing*idle)
	}
	*t.of(w) = idle + min((took-idle)/smoothing, idle/2)
}

func target(idle time.Duration) time.Duration {
	return time.Duration(float64(idle)*targetGain) + targetSlack
}

// window limits what one shard has at the device.
type window struct {
	bytes    int64
	inFlight int64 // in Write.Cost
	times    writeTimes
	idle     time.Duration // the entry of times for the last write
	resumeAt time.Duration // no write starts earlier, unless the disk is idle
	sentAt   time.Duration
}

// InFlight returns the cost of the writes at the device.
func (w *window) InFlight() int64 { return w.inFlight }

// Probes reports whether a write that finds the disk idle is a probe. A window below one piece may mean that the device
// has become slower, so then every such write is.
func (w *window) Probes(now, probeAt time.Duration) bool {
	return now >= probeAt || w.bytes < plan.PieceBytes
}

// NextProbe returns when the probe after one at this time is due.
func (w *window) NextProbe(now time.Duration) time.Duration {
	return now + min(max(probeSpacing*w.idle, Period/2), waitMax)
}

func (w *window) submitted(write Write) {
	w.inFlight, w.sentAt = w.inFlight+write.Cost(), write.At
	if write.Probe && write.Bytes >= largeWrite { // or the kernel would merge the next piece with it
		w.resumeAt = write.At + w.idle/smoothing
	}
}

// completed moves the window towards the size at which writes take their target time.
func (w *window) completed(now time.Duration, write Write, targetMin time.Duration) {
	took, cost := max(now-write.At, 1), write.Cost()
	pieces := time.Duration(max(write.Bytes/plan.PieceBytes, 1))
	if write.Probe && pieces == 1 {
		w.times.add(write, took)
	}
	if idle := w.times.idle(write); idle > 0 {
		w.idle = idle
		spare := min(float64(max(target(idle*pieces), targetMin))/float64(took)-1, 1)
		if used := w.bytes < max(2*w.inFlight, windowStart); used || spare < 0 {
			w.bytes = min(max(w.bytes+int64(spare*float64(min(cost, w.bytes))/smoothing), costMin), windowMax)
		}
	}
	if w.inFlight -= cost; cost > w.bytes { // many shards share a slow device: a gap keeps the average within the window
		w.resumeAt = now + min(took, target(w.idle))*time.Duration(cost-w.bytes)/time.Duration(w.bytes)
	}
}
