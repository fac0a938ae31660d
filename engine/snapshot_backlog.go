package engine

import "time"

// After a crash, recovery reads what each log has appended since its last save. That is at most sideBytes for one log,
// but thousands of slow logs would add up to many gigabytes. So while a shard's sum is large, it saves the log with the
// largest part, at a pace that appends do not notice.

const (
	// backlogBytesMax is the sum above which logs are saved early.
	backlogBytesMax = 8 * sideBytes
	// backlogSpacing separates an early save from the log's previous one. A truncation must find a snapshot below it.
	backlogSpacing = time.Minute
	backlogPause   = 250 * time.Millisecond
)

// sideBacklog saves logs early. The checkpoint's clock starts it.
type sideBacklog struct{ timer timer }

func (b *sideBacklog) expire(s *shard) {
	if s.closing || s.err != nil || s.saturated() || s.spaceRunsOut() {
		return
	}
	var sum int64
	var largest *Log
	for l := range s.logs.all {
		x := &l.side
		worthSaving := x.bytes >= max(sideBytesSmall, snapshotSpacing*x.snapshotBytes) && s.now >= x.earlyFrom
		lastCommitted := x.saved.offset <= l.highWatermark // else a truncation could be below both snapshots that are kept
		if !worthSaving || !lastCommitted || x.saving || x.sealing || !l.steady() {
			continue
		}
		if sum += x.bytes; largest == nil || x.bytes > largest.side.bytes {
			largest = l
		}
	}
	if sum > backlogBytesMax {
		largest.startSave()
		s.timers.set(&b.timer, s.now+backlogPause, b)
	}
}
