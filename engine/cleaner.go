package engine

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"ringlog/engine/compact"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
)

const (
	// cleanRetryMin and cleanRetryMax bound how long a log that could not be compacted waits for the
	// next try: twice as long each time.
	cleanRetryMin = time.Minute
	cleanRetryMax = time.Hour
	// cleanMemoryWait is how long a pass waits for memory that consumers have, before it looks again.
	cleanMemoryWait = 50 * time.Millisecond
	// endlessRetentionMillis is a century. A retention this long deletes nothing, so it does not limit merging.
	endlessRetentionMillis = 100 * 365 * 24 * 3600 * 1000
)

// errCleanStopped ends a pass that is in somebody's way: the log is cut, moves or closes. It begins again some time.
var errCleanStopped = errors.New("engine: compaction preempted by another operation")

// isPreempted reports whether a pass or a repair has ended because of another operation on the log, which is no failure.
func isPreempted(err error) bool {
	return errors.Is(err, errCleanStopped) || errors.Is(err, errOvertaken)
}

// logCleaning is the state of a log's compaction. What it is of the log itself is in its segments'
// summaries: how often each was written anew, and when its tombstones may go.
type logCleaning struct {
	cleaned  int64 // no key has two records below it
	pass     uint32
	failed   error // why the last pass failed: it is tried again, and until then counted as uncleanable
	failures int   // in a row
	retryAt  time.Duration
	doubtful []*segmentFile // made by a swap whose manifest failed: a crash may bring them back
	held     atomic.Bool    // see Log.HoldCompaction

	// As of the cleaner's last check.
	backlogged   bool
	checkedBytes int64 // of all appends
}

// HoldCompaction stops or allows the log's compaction. Any goroutine may call it. It does not wait for a running pass to stop.
func (l *Log) HoldCompaction(hold bool) { l.cleaning.held.Store(hold) }

// take reads what the manifest has of it.
func (c *logCleaning) take(m *segment.Manifest) {
	c.cleaned = m.Cleaned
	for i := range m.Segments {
		c.pass = max(c.pass, m.Segments[i].Pass)
	}
}

// cleaner compacts the logs of a shard, one at a time, the dirtiest first. It has no thread:
// its clock is the shard's, its work a job, whose computing is done by a goroutine (offload). So it cannot die
// alone; a log whose compaction fails is named, counted, and tried again.
type cleaner struct {
	shard   *shard
	timer   timer
	running bool
	pass    *cleanPass    // that is running
	starved bool          // it waits for space
	readyAt time.Duration // see charge
	backlog compact.Backlog
}

// arm starts the clock, when there is a log to compact.
func (c *cleaner) arm() {
	if c.timer.index == 0 && !c.shard.closing {
		c.shard.timers.set(&c.timer, c.shard.now+c.shard.options.CleanInterval, c)
	}
}

// expire looks for the next log.
func (c *cleaner) expire(s *shard) {
	if s.closing || s.err != nil {
		return
	}
	for l := range s.logs.all {
		if l.config.Compact {
			c.arm()
			break
		}
	}
	c.next()
}

// next compacts the log that needs it most, if one does: first what is overdue, then the
// dirtiest, then those with expired tombstones.
func (c *cleaner) next() {
	s := c.shard
	var chosen *Log
	var decided compact.Decision
	var gauges cleanGauges
	var backlogged []*Log
	for l := range s.logs.all {
		if !l.config.Compact {
			l.cleaning.backlogged = false
			continue
		}
		if l.usable() == nil && l.sealable() != nil {
			l.flushMoved() // what was complete before a restart is sealed by the next flush, and there may be none
		}
		l.rollOverdue()
		l.enterActive()
		d, _ := l.decideClean()
		gauges.note(l, d)
		if c.noteBacklog(l, d) {
			backlogged = append(backlogged, l)
		}
		if d.Reason == compact.None || l.held(holdRewrite) || l.mayNotClean() != nil || l.cleaning.failed != nil && s.now < l.cleaning.retryAt {
			continue
		}
		if chosen == nil || urgency(d) > urgency(decided) {
			chosen, decided = l, d
		}
	}
	gauges.publish(&s.counters)
	c.reportBacklog(backlogged)
	if c.running || chosen == nil || s.options.CleanOff || s.closing || s.err != nil {
		return
	}
	c.start(chosen, decided)
}

// urgency orders decisions.
func urgency(d compact.Decision) float64 {
	switch d.Reason {
	case compact.Overdue:
		return 2 + float64(d.OverdueMillis)
	case compact.Dirty:
		return 1 + d.Ratio/2
	}
	return 0
}

// start compacts a log, and then the next one.
func (c *cleaner) start(l *Log, d compact.Decision) {
	s := c.shard
	p := &cleanPass{log: l, view: l.view(), config: l.config, decision: d}
	c.running, c.pass = true, p
	l.hold(holdRewrite)
	l.hold(holdJob)
	s.startWork(stages.Compaction, "compact "+l.label, func(j *job) {
		began := s.now
		err := p.run(j)
		l.release(holdJob)
		l.release(holdRewrite)
		c.running, c.pass = false, nil
		s.counters.cleanNanos.Add(int64(s.now - began))
		l.cleanEnded(p, err)
		l.restate()
		if !j.abandoned && err == nil {
			c.next()
		}
	})
}

// cleanEnded takes the end of a pass.
func (l *Log) cleanEnded(p *cleanPass, err error) {
	s, c := l.shard, &l.cleaning
	if isClosed(err) || isPreempted(err) {
		return
	}
	if err == nil || isFull(err) && p.bytesAfter < p.bytesBefore {
		if c.failed != nil {
			s.logger.Info("compaction recovered after a failure", "log", l.label)
		}
		c.failed, c.failures = nil, 0
		s.cleaner.backlog.Compacted(p.dirtyBytes)
		if err != nil {
			s.logger.Debug("compaction partly completed on a full disk; the next pass uses the freed space", "log", l.label,
				"segments", p.segments, "bytes_read", p.bytesBefore, "bytes", p.bytesAfter, "dropped", p.dropped, "error", err)
			return
		}
		s.counters.cleans.Add(1)
		s.logger.Debug("compaction completed", "log", l.label, "reason", p.decision.Reason, "to", c.cleaned-1,
			"segments", p.segments, "bytes_read", p.bytesBefore, "bytes", p.bytesAfter, "dropped", p.dropped)
		return
	}
	wait := min(cleanRetryMin<<min(c.failures, 10), cleanRetryMax)
	c.failed, c.retryAt = fmt.Errorf("engine: compact %s: %w", l.label, err), s.now+wait
	c.failures++
	s.counters.cleanFailures.Add(1)
	s.logger.Error("a log cannot be compacted: it keeps superseded records and grows", "log", l.label, "error", err, "pause", wait)
}

// mayNotClean says what stands in the way of compaction, or nil.
func (l *Log) mayNotClean() error {
	if !l.steady() || l.shard.closing || !l.config.Compact || !l.shard.owns(l) ||
		l.shard.holdsCompaction() || l.repair.lock.held || l.cleaning.held.Load() {
		return errCleanStopped
	}
	if len(l.Discarded()) > 0 { // their checksums are valid, so a pass would apply them and end their quarantine
		return errCleanStopped
	}
	return nil
}

// rollOverdue ends an idle active segment for max.compaction.lag.ms, which may be shorter than the retention interval.
func (l *Log) rollOverdue() {
	s := l.shard
	overdue := l.next.position > 0 && s.nowMillis-l.active.CreatedMillis > l.config.uncompactedSpanMillis()
	if overdue && l.retentionDue() && s.checkpointer.due.admit(l) {
		l.startRetention()
	}
}

// enterActive moves the positions of a log whose active segment is empty from the end of the
// segment before into it: the same place under another name. A log that is quiet since it was
// rolled would otherwise never let its last records be compacted.
func (l *Log) enterActive() {
	w := &l.writes
	if l.usable() != nil || l.flushed.segment == l.active || l.next.position > 0 || l.flushed.offset != l.next.offset ||
		!l.active.named || l.held(holdWrite) || w.ends.count > 0 {
		return
	}
	l.completed, l.flushed = l.next, l.next
	w.submitted, w.boundary = l.next, l.next
	if w.chunk = l.tail.last(); w.chunk != nil && w.chunk.segment != l.active {
		w.chunk = nil // the next append makes the first one of this segment
	}
}

// decideClean says what is to be compacted, and of which segments: those that are sealed, committed, and lie
// before the one that flushes have reached, so that no frontier points into a file that is swapped.
func (l *Log) decideClean() (compact.Decision, compact.Log) {
	of := compact.Log{NowMillis: l.shard.expiryMillis(), Cleaned: l.cleaning.cleaned}
	below := min(l.flushed.segment.BaseOffset, l.durable, l.stable())
	for _, f := range l.segments {
		if !f.Sealed || !f.named || f.NextOffset > below {
			break
		}
		horizon := f.HorizonMillis
		if role := &l.replication.role; role.Kind != RoleSole && f.NextOffset > role.Cleaned {
			horizon = compact.NoHorizon
		}
		of.Segments = append(of.Segments, compact.Segment{
			BaseOffset: f.BaseOffset, NextOffset: f.NextOffset, Bytes: f.Bytes,
			CreatedMillis: f.CreatedMillis, AppendedMillis: f.AppendedMillis, MaxTimestamp: f.MaxTimestamp, HorizonMillis: horizon,
		})
	}
	return of.Decide(l.cleanPolicy()), of
}

func (l *Log) cleanPolicy() compact.Policy {
	c := &l.config
	policy := compact.Policy{
		DirtyRatioMin: c.DirtyRatioMin, LagMinMillis: c.CompactionLagMinMillis,
		LagMaxMillis: c.CompactionLagMaxMillis, SegmentBytes: c.SegmentBytes, ByRecord: c.RetentionByRecord,
	}
	if c.Delete && c.RetentionMillis >= 0 && c.RetentionMillis < endlessRetentionMillis {
		// The bound on a record's age allows a segment to stay active for one more retention interval. Using half of
		// that keeps a very short segment.ms from leaving a file for each roll.
		slack := l.shard.options.RetentionInterval.Milliseconds() / 2
		policy.SpanMillis = min(c.SegmentMillis, c.RetentionMillis) + slack
	}
	return policy
}

// cleanGauges is how the compacted logs of a shard stand.
type cleanGauges struct {
	logs, uncleanable int64
	ratio             float64
	overdue           int64
}

func (g *cleanGauges) note(l *Log, d compact.Decision) {
	g.logs++
	if l.cleaning.failed != nil {
		g.uncleanable++
	}
	g.ratio, g.overdue = max(g.ratio, d.Ratio), max(g.overdue, d.OverdueMillis)
}

func (g *cleanGauges) publish(c *counters) {
	c.compactedLogs.Store(g.logs)
	c.uncleanable.Store(g.uncleanable)
	c.dirtyRatio.Store(math.Float64bits(g.ratio))
	c.cleanOverdue.Store(g.overdue)
}
