// Package pacer wakes a goroutine at a scheduled time with microsecond
// precision. Go's timers fire up to a millisecond late in an idle process, and an
// open-loop load generator would report that as broker latency.
//
// This package is implementation, and can change in any release.
package pacer

import (
	"context"
	"time"

	"ringlog/internal/base/pacing"
)

const (
	// spinMax covers the time an idle virtual CPU takes to wake up.
	spinMax = 300 * time.Microsecond
	// preciseMax is the longest wait that does not observe cancellation.
	preciseMax = 20 * time.Millisecond
)

// Pacer belongs to one goroutine. The zero value never busy-waits.
type Pacer struct {
	spin  time.Duration
	timer timer
}

// New returns a pacer for a process that sends once per gap in total. It wakes
// early and busy-waits, using at most a tenth of one core for that.
func New(gap time.Duration) Pacer { return Pacer{spin: min(spinMax, gap/10)} }

// Wait returns at due, or with an error if ctx ends first.
func (p *Pacer) Wait(ctx context.Context, due time.Time) error {
	if wait := time.Until(due); wait > preciseMax {
		if err := pacing.Sleep(ctx, wait-preciseMax/2); err != nil {
			return err
		}
	}
	if wait := time.Until(due) - p.spin; wait > 0 {
		if err := p.timer.sleep(wait); err != nil {
			return err
		}
	}
	for time.Until(due) > 0 {
	}
	return context.Cause(ctx)
}

// Close releases the pacer's timer.
func (p *Pacer) Close() { p.timer.close() }
