package engine

import "time"

// watchdogSlack lets a shard that still runs notice its own stall first.
const watchdogSlack = 2 * eraLength

// watchStalls takes a disk offline whose shard cannot do so: a frozen file system may block the thread in a system call.
// It counts ticks, so a paused process adds none.
func (e *Engine) watchStalls() {
	ticker, stalled := time.NewTicker(eraLength), make([]time.Duration, len(e.volumes))
	defer ticker.Stop()
	for {
		select {
		case <-e.done:
			return
		case <-ticker.C:
		}
		now := e.options.Monotonic()
		for i, v := range e.volumes {
			if v.pending(now) < SlowAfter {
				stalled[i] = 0
				continue
			}
			stalled[i] = max(stalled[i]+eraLength, SlowAfter)
			if stalled[i] >= e.options.DiskTimeout+watchdogSlack && e.otherResponds(v, now) {
				e.failVolume(v, errNoResponse(stalled[i]))
			}
		}
	}
}
