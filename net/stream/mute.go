package stream

import (
	"time"

	"ringlog/internal/base/stages"
)

// Mute implements frontend.SecureConn.
func (c *connection) Mute(until time.Time) { c.mutedUntil.Store(&until) }

// awaitUnmuted waits before a frame is delivered. An event loop cannot wait, so it gives up the connection.
func (c *connection) awaitUnmuted() error {
	until := c.mutedUntil.Load()
	if until == nil || time.Until(*until) <= 0 {
		return nil
	}
	if !c.heavy.Load() {
		return errHeavy
	}
	defer addSince(&c.reader.arrival.Quota, stages.Now())
	c.progress.stalled.Store(true)
	defer c.progress.stalled.Store(false)
	c.waitFor(c.draining.Load, time.After(time.Until(*until)))
	return nil
}
