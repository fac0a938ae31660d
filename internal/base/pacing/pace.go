// Package pacing has the type with which the engine tells programs how busy its disks are.
package pacing

import (
	"context"
	"time"
)

// Pace is how fast background work may run. The zero value does not slow it.
type Pace struct {
	// Slowdown is the factor by which the work should take longer.
	Slowdown int64
	// AppendRate is the bytes per second that are being appended.
	AppendRate int64
}

// Join returns the pace for work that competes with the commits behind both.
func (p Pace) Join(other Pace) Pace {
	return Pace{max(p.Slowdown, other.Slowdown), p.AppendRate + other.AppendRate}
}

// KeepUp is the bytes per second at which work that must process every appended byte still reduces its backlog.
//
// Deprecated: the disk scheduler paces background work.
func (p Pace) KeepUp() int64 { return 2 * p.AppendRate }

// Pause returns how long to wait after a step that took so long, without falling below rateMin bytes per second.
//
// Deprecated: the disk scheduler paces background work.
func (p Pace) Pause(took time.Duration, bytes, rateMin int64) time.Duration {
	longest := time.Duration(float64(bytes) / float64(rateMin) * float64(time.Second))
	return max(min(took*time.Duration(p.Slowdown), longest)-took, 0)
}

// Sleep waits for a pause, or until ctx ends.
func Sleep(ctx context.Context, pause time.Duration) {
	if pause > 0 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}
