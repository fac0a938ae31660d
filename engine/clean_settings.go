package engine

import (
	"context"
	"time"
)

// CleanSettings are the Options of compaction that can change while the engine runs, with the same meaning of zero.
type CleanSettings struct {
	Interval       time.Duration // Options.CleanInterval
	KeyBytes       int64         // Options.CleanKeyBytes
	BytesPerSecond int64         // Options.CleanBytesPerSecond
}

// SetCleanSettings changes the settings on every shard. A running pass follows the new rate and keeps its key map.
func (e *Engine) SetCleanSettings(ctx context.Context, settings CleanSettings) error {
	next := Options{CleanInterval: settings.Interval, CleanKeyBytes: settings.KeyBytes}.withDefaults()
	return e.callAll(ctx, func(_ *job, s *shard) error {
		o, c := &s.options, &s.cleaner
		o.CleanKeyBytes = next.CleanKeyBytes
		if o.CleanBytesPerSecond != settings.BytesPerSecond {
			o.CleanBytesPerSecond, c.readyAt = settings.BytesPerSecond, 0
		}
		if o.CleanInterval != next.CleanInterval {
			o.CleanInterval = next.CleanInterval
			if c.timer.index != 0 {
				s.timers.clear(&c.timer)
				c.arm()
			}
		}
		return nil
	})
}
