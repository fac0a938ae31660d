package engine

import (
	"time"

	"ringlog/engine/compact"
	"ringlog/engine/plan"
)

// While appends arrive, compaction pauses after each 128 KiB for four times as long as that I/O took. Pauses shrink to
// sustain 16 MiB/s and six times the ingest rate of compacted logs, and when records are overdue. They stop after 100
// ms without appends, or on a full disk. A segment that does not fit on a full disk waits for the next pass, as do
// later tombstones.

// fillWindow is the shortest time over which it is measured how fast compacted logs fill.
const fillWindow = time.Second

// cleanPace is what a shard knows that says how fast its compaction goes: of those who append, from looks at its logs (plan.Clean),
// and of the operator's bound (Options.CleanBytesPerSecond).
type cleanPace struct {
	looks      uint64
	filled     int64 // bytes that compacted logs got since measuredAt
	measuredAt time.Duration
	fillRate   int64 // bytes/s of late
	overdue    time.Duration
	readyAt    time.Duration // when the operator's bound allows the next read or write
}

// cleanSeen is what one look at the compacted logs of a shard adds up.
type cleanSeen struct {
	look          uint64 // its number
	filled        int64  // bytes that they got since the last look
	overdueMillis int64  // of the record that has waited longest, where compaction does not fail
}

func (n *cleanSeen) note(l *Log, d compact.Decision) {
	if l.cleaning.look > 0 && l.cleaning.look == n.look-1 { // else it was not compacted then, and what it has came at nobody knows what rate
		n.filled += max(l.next.total-l.cleaning.total, 0) // a log that was cut got nothing
	}
	l.cleaning.look, l.cleaning.total = n.look, l.next.total
	if l.cleaning.failed == nil {
		n.overdueMillis = max(n.overdueMillis, d.OverdueMillis)
	}
}

// take takes a look's sums. A higher rate counts at once, a lower one by and by.
func (c *cleanPace) take(now time.Duration, n cleanSeen) {
	c.looks = n.look
	c.overdue = time.Duration(min(n.overdueMillis, time.Hour.Milliseconds())) * time.Millisecond // one that is later is no more urgent
	c.filled += n.filled
	if dt := now - c.measuredAt; dt >= fillWindow {
		rate := int64(float64(c.filled) / dt.Seconds())
		c.fillRate = max(rate, (c.fillRate+rate)/2)
		c.filled, c.measuredAt = 0, now
	}
}

// cleanPlan describes the shard to those who decide how fast compaction goes.
func (s *shard) cleanPlan() plan.Clean {
	c := &s.cleaner
	return plan.Clean{
		SinceAppend: s.since(s.appendedAt), FillRate: c.pace.fillRate, Overdue: c.pace.overdue,
		Scarce: s.space.low || s.reserve.full || c.starved, Slowdown: s.backgroundPace().Slowdown,
	}
}

// rest leaves the device to those who append, after so many bytes that were read or written since began.
func (p *cleanPass) rest(bytes int64, began time.Duration) error {
	s := p.job.shard
	if d := s.cleanPlan().Rest(bytes, s.now-began); d > 0 {
		return p.sleep(d)
	}
	return nil
}

// keepRate waits until so many more bytes may be read or written (log.cleaner.io.max.bytes.per.second).
func (p *cleanPass) keepRate(bytes int64) error {
	s := p.job.shard
	c := &s.cleaner.pace
	rate := s.options.CleanBytesPerSecond / int64(len(s.engine.shards))
	if s.options.CleanBytesPerSecond > 0 {
		c.readyAt = max(c.readyAt, s.now) + time.Duration(float64(bytes)/float64(max(rate, 1))*float64(time.Second))
	}
	for c.readyAt > s.now {
		if err := p.sleep(min(c.readyAt-s.now, time.Second)); err != nil { // the rate may be raised meanwhile
			return err
		}
	}
	return p.stopped()
}

// sleep waits for d, or until the pass must end, which it says.
func (p *cleanPass) sleep(d time.Duration) error {
	s, w := p.job.shard, sleeper{job: p.job}
	s.timers.set(&w.timer, s.now+d, &w)
	defer s.timers.clear(&w.timer)
	if err := p.job.until(func() bool { return w.fired || p.stopped() != nil }); err != nil {
		return err
	}
	return p.stopped()
}
