// Package pacing decides how much background work slows down for the sake of commit latency.
package pacing

import (
	"math"
	"time"
)

const (
	// A window lasts at least windowMin. It needs windowCommits commits, or fewer that took half of that time.
	windowMin     = 100 * time.Millisecond
	windowCommits = 8
	// A window is slow if its latency exceeds the baseline by half, and by at least excessMin.
	excessMin = 200 * time.Microsecond
	// A slow window doubles the slowdown, and stepsPerDoubling normal ones halve it.
	stepsPerDoubling = 3
	stepsMax         = 4 * stepsPerDoubling
	// The baseline moves by this fraction of itself per window, so that it follows the median and ignores single stalls.
	baselineShare = 16
)

// Meter compares commit latency with its baseline, the latency without background work. The zero value is ready.
type Meter struct {
	window   window
	baseline time.Duration
	steps    int
}

type window struct {
	start    time.Duration
	appended int64 // the total at its start
	commits  int
	// In seconds. Their quotient weights each commit by its duration, as the requests that arrive meanwhile do.
	sum, squares float64
}

// Commit records a commit that ended at now. It reports whether EndWindow is due.
func (m *Meter) Commit(now, took time.Duration) bool {
	w, seconds := &m.window, took.Seconds()
	w.commits, w.sum, w.squares = w.commits+1, w.sum+seconds, w.squares+float64(seconds*seconds) // not fused, so that all CPUs agree
	return now-w.start >= windowMin && (w.commits >= windowCommits || w.sum >= windowMin.Seconds()/2)
}

// EndWindow returns the new pace. appended is a running total of bytes, and background says whether such work ran in the window.
func (m *Meter) EndWindow(now time.Duration, appended int64, background bool) Pace {
	w := m.window
	m.window = window{start: now, appended: appended}
	latency := time.Microsecond
	if w.sum > 0 {
		latency = max(latency, time.Duration(w.squares/w.sum*float64(time.Second)))
	}
	// What remains at the greatest slowdown cannot be paced away: the load or the device has changed.
	undisturbed := !background || m.steps == stepsMax
	switch {
	case m.baseline == 0 && undisturbed:
		m.baseline = latency
	case latency < m.baseline:
		m.baseline = max(m.baseline-m.baseline/baselineShare, latency)
	case undisturbed:
		m.baseline = min(m.baseline+m.baseline/baselineShare, latency)
	}
	if latency > m.baseline+max(m.baseline/2, excessMin) {
		m.steps = min(m.steps+stepsPerDoubling, stepsMax)
	} else {
		m.steps = max(m.steps-1, 0)
	}
	return Pace{
		Slowdown:   int64(math.Round(math.Exp2(float64(m.steps) / stepsPerDoubling))),
		AppendRate: int64(float64(appended-w.appended) / (now - w.start).Seconds()),
	}
}
