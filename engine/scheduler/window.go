package scheduler

import (
	"time"

	"ringlog/engine/plan"
)

func target(idle time.Duration) time.Duration {
	return time.Duration(float64(idle)*targetGain) + targetSlack
}

// window limits what is at the device. A shard has one for appends and one for transfers.
type window struct {
	bytes    int64
	inFlight int64         // in Operation.Cost
	idle     time.Duration // the idle time of the last operation's kind
	latency  time.Duration // what operations have taken recently
	sentAt   time.Duration
	steps    stepDetector
}

// probes reports whether an operation that finds the disk idle is a probe. A window below one piece may mean that the
// device has become slower, so then every such operation is.
func (w *window) probes(now, probeAt time.Duration) bool {
	return now >= probeAt || w.bytes < plan.PieceBytes
}

// nextProbe returns when the probe after one at this time is due.
func (w *window) nextProbe(now time.Duration) time.Duration {
	spacing := min(max(probeSpacing*w.idle, Period/2), waitMax)
	if w.bytes > smallWindow {
		spacing = max(spacing, probeSpacingMin*w.idle)
	}
	return now + spacing
}

// hungAfter returns how long an operation may take before it stops holding up the others.
func (w *window) hungAfter() time.Duration {
	return max(waitMax, stallTargets*max(w.idle, w.latency))
}

// drains reports whether a contended window lets the device run empty, so that the next operation is a probe.
func (w *window) drains(now, probeAt time.Duration) bool {
	return now >= probeAt && (now-probeAt)%(probeRetry*w.hungAfter()) < w.hungAfter()
}

func (w *window) submitted(o Operation) {
	w.inFlight += o.Cost()
	w.sentAt = o.At
}

// measure takes the time of an operation that has completed in a window.
func (s *Shard) measure(w *window, o Operation, took time.Duration) {
	before := s.times.idle(o)
	if w.steps.observe(&s.times, o, took) {
		s.probed = true
	}
	w.idle = s.times.idle(o)
	w.latency += (took - w.latency) / smoothing
	s.sample.idle = max(s.sample.idle, w.idle)
	if slowed := before > 0 && w.idle > before*stepFactor; slowed { // the window has shrunk for an outdated target
		w.bytes = max(w.bytes, plan.PieceBytes)
	}
}

// resize moves the window towards the size at which operations take their target time. An unused window does not grow.
//
// A round of operations corrects a quarter of the error. Where rounds are long, there is no time for that: a round then
// corrects all of an excess, and doubles a window that meets no queue.
func (w *window) resize(o Operation, took, target time.Duration, used bool) {
	spare := min(float64(target)/float64(took)-1, 1)
	gain := max(float64(took)/float64(correctionTime), 1.0/smoothing)
	var change float64
	switch {
	case w.idle == 0:
	case spare < 0:
		change = spare * min(gain, 1)
	case used:
		change = min(spare*min(gain, 1/(targetGain-1)), 1)
	}
	w.bytes = min(max(w.bytes+int64(change*float64(min(o.Cost(), w.bytes))), costMin), windowMax)
}
