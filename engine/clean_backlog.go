package engine

import (
	"time"

	"ringlog/engine/compact"
)

// A cleaner is reported as behind after it has lost ground (see compact.Backlog) for so many of its intervals, within
// these bounds.
const (
	cleanBehindIntervals = 20
	cleanBehindMin       = 30 * time.Second
	cleanBehindMax       = 5 * time.Minute
)

// noteBacklog counts what was appended to l since the last check, if it was backlogged then and still is. It reports
// whether it is. A log that fails or is held is another problem, with its own report.
func (c *cleaner) noteBacklog(l *Log, d compact.Decision) bool {
	s, state := c.shard, &l.cleaning
	backlogged := d.Backlogged() && !s.options.CleanOff && state.failed == nil && l.mayNotClean() == nil
	catchingUp := s.since(l.lastAppended().appendedAt) > s.options.CleanInterval+time.Minute // a follower copies old records
	if backlogged && state.backlogged && !catchingUp {
		c.backlog.Appended(max(l.next.total-state.checkedBytes, 0))
	}
	state.backlogged, state.checkedBytes = backlogged, l.next.total
	return backlogged
}

// reportBacklog publishes how many logs compaction does not keep up with.
func (c *cleaner) reportBacklog(backlogged []*Log) {
	s := c.shard
	var read, behind int64
	if c.pass != nil {
		read = c.pass.readBytes
	}
	limit := min(max(cleanBehindIntervals*s.options.CleanInterval, cleanBehindMin), cleanBehindMax)
	if c.backlog.Losing(s.now, len(backlogged) > 0, read) >= limit {
		behind = int64(len(backlogged))
	}
	if before := s.counters.cleanBehind.Swap(behind); before == 0 && behind > 0 {
		largest := backlogged[0]
		for _, l := range backlogged {
			if l.usage.stored.Load() > largest.usage.stored.Load() {
				largest = l
			}
		}
		s.logger.Warn("compaction does not keep up with appends", "log", largest.label, "logs", behind)
	}
}
