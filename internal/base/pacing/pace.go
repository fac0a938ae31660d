// Package pacing has the sleep that a context can end, and the type with which the engine tells programs how busy its
// disks are.
package pacing

import (
	"context"
	"time"
)

// Pace is how fast background work may run. The zero value does not slow it.
type Pace struct {
	// Slowdown is the factor by which the work should take longer.
	Slowdown int64
}

// Join returns the pace for work that competes with the commits behind both.
func (p Pace) Join(other Pace) Pace {
	return Pace{max(p.Slowdown, other.Slowdown)}
}

// Sleep waits for a pause, or until ctx ends. It returns why ctx has ended, or nil if it has not.
func Sleep(ctx context.Context, pause time.Duration) error {
	if pause > 0 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
