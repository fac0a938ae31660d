package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"ringlog/buffer"
	"ringlog/engine/compact"
	"ringlog/engine/disk"
	"ringlog/engine/plan"
	"ringlog/engine/readcache"
	"ringlog/engine/scheduler"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
	"ringlog/record"
)

// The cleaner compacts logs. Package compact decides what is due.
//
// Invariants:
//
//   - A shard runs one pass at a time. The pass counts a holdRewrite, so a truncation or a move waits for its end.
//   - Between steps, and before each change of the log, a pass stops if its view is overtaken or Log.mayNotClean objects.
//     It begins again later.
//   - The offsets of a segment stay contiguous: fillers take the place of removed batches.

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

// charge counts bytes that were read or written against log.cleaner.io.max.bytes.per.second, which the shards divide.
func (c *cleaner) charge(bytes int64) {
	s := c.shard
	if s.options.CleanBytesPerSecond > 0 {
		rate := max(s.options.CleanBytesPerSecond/s.share.engine, 1)
		c.readyAt = max(c.readyAt, s.now) + time.Duration(float64(bytes)/float64(rate)*float64(time.Second))
	}
}

// throttled reports whether that limit delays the next read.
func (c *cleaner) throttled() bool { return c.readyAt > c.shard.now }

// awaitThrottle waits until the limit allows the next read.
func (p *cleanPass) awaitThrottle() error {
	s := p.job.shard
	for s.cleaner.throttled() {
		if err := p.sleep(min(s.cleaner.readyAt-s.now, time.Second)); err != nil { // the rate may be raised meanwhile
			return err
		}
	}
	return p.stopped()
}

// sleep waits for d, or until the pass must end, and then returns why.
func (p *cleanPass) sleep(d time.Duration) error {
	s, w := p.job.shard, sleeper{job: p.job}
	s.timers.set(&w.timer, s.now+d, &w)
	defer s.timers.clear(&w.timer)
	if err := p.job.until(func() bool { return w.fired || p.stopped() != nil }); err != nil {
		return err
	}
	return p.stopped()
}

// cleanPass compacts one log once (package compact decides what that means):
//
//	map keys of the dirty part ─▶ each group of segments: copy what stays ─▶ flush ─▶ swap ─▶ "cleaned"
//
// The log goes on meanwhile; what the pass reads is sealed. It holds the log's metaLock only
// while a group is swapped, and memory of the cold pool only while it reads a segment.
// A crash leaves each group as it was or as it became, in order: what is older is
// rid of its superseded records before what has superseded them can go.
//
// Retention does not wait for a pass. If it deletes segments, the pass keeps its key map and its swaps, and gives up
// only the group that had one of them.
type cleanPass struct {
	log      *Log
	job      *job
	view     view      // of the log when the pass began
	config   LogConfig // when the pass began
	decision compact.Decision
	epochs   []segment.Epoch
	file     cleanedFile // its memory is used again
	// mayNotRepair is set if the pass belongs to a repair, and then replaces Log.mayNotClean.
	mayNotRepair func() error

	// What was read, and what became of it.
	segments                int
	bytesBefore, bytesAfter int64
	dropped                 int64 // records
	readBytes               int64 // from the disk, for the map and the copies
	dirtyBytes              int64 // of bytesBefore
}

// stopped says why the pass must end, or nil. It is asked between steps, and before each change of the log.
func (p *cleanPass) stopped() error {
	if p.view.overtaken() {
		return errCleanStopped
	}
	if p.mayNotRepair != nil {
		return p.mayNotRepair()
	}
	now := &p.log.config
	keepsLonger := now.CompactionLagMinMillis > p.config.CompactionLagMinMillis || now.TombstoneMillis > p.config.TombstoneMillis
	if keepsLonger {
		return errCleanStopped
	}
	return p.log.mayNotClean()
}

func (p *cleanPass) run(j *job) error {
	p.job = j
	j.urgent = func() bool { return p.stopped() != nil } // a truncation may wait for the pass to end
	l := p.log
	if err := p.stopped(); err != nil {
		return err
	}
	if err := p.settleDoubt(); err != nil {
		return err
	}
	d, of := l.decideClean()
	if d.Reason == compact.None {
		return errCleanStopped
	}
	p.config, p.decision, p.epochs = l.config, d, slices.Clone(l.epochs)
	segments := slices.Clone(l.segments[:len(of.Segments)])
	rules := compact.Rules{NowMillis: j.shard.expiryMillis(), TombstoneMillis: l.config.TombstoneMillis, End: d.From}
	rules.Skipped = j.shard.expiryPaused // no delete horizon is set from a time that is not agreed
	rules.Replicated, rules.CleanedEverywhere = l.replication.role.Kind != RoleSole, l.replication.role.Cleaned
	rules.Transactions = l.transactionRules()
	if d.Reason != compact.Expired {
		m, err := p.mapKeys(segments)
		if err != nil {
			return err
		}
		rules.Keys, rules.End = m.Keys, m.End()
	}
	// Batches only leave the replica's memory, and those that enter it lie above what is
	// compacted: what is asked once is enough for the pass.
	if !j.shard.faults.forgetProducers.on() {
		var err error
		if rules.Remembered, err = l.rememberedBatches(j); err != nil {
			return err
		}
	}
	if err := p.cleanAll(of, segments, of.Chosen(d, rules.End), rules); err != nil {
		return err
	}
	l.replica.ForgetAborted(rules.Transactions.ExpiredEnd)
	return p.record(rules.End)
}

// cleanAll cleans the chosen segments, in order. Where the disk has no space for what is left of some together, fewer
// are tried, then those that were replaced already are waited for, then the shard's reserve is used, and in the end one
// segment is left as it is, for a later pass: those behind it may make the space that it needs. The error is of the first
// that was left.
//
// A group that retention overtakes starts again with one segment, and each further group may be twice as long. The
// pass thus gets ahead of the deletions, which a long group at the log's start would meet again and again.
func (p *cleanPass) cleanAll(of compact.Log, segments []*segmentFile, chosen []int, rules compact.Rules) (left error) {
	lead := len(chosen)
	for most := len(chosen); len(chosen) > 0; {
		n, err := p.clean(of, segments, chosen[:min(most, lead, len(chosen))], rules)
		var room *roomError
		switch {
		case err == nil:
			chosen, most, lead = chosen[n:], len(chosen), min(2*lead, len(chosen))
		case p.overtaken(err, segments[chosen[0]]):
			chosen, lead = slices.DeleteFunc(chosen, func(i int) bool { return segments[i].gone }), 1
		case !errors.As(err, &room):
			return err
		case room.fit > 0:
			most = room.fit
		default:
			waited, err := p.awaitSpace()
			if err != nil {
				return err
			}
			if !waited && (isWatermark(room) || !p.job.shard.reserve.give(p.job)) {
				left = cmp.Or(left, room.cause)
				rules.Skipped = !p.job.shard.faults.forgetSkipped.on()
				chosen, most = chosen[1:], len(chosen)
			}
		}
	}
	return left
}

// overtaken reports whether err only says that f was deleted from the log's start. Nothing older is left then, so the
// pass can ignore its records.
func (p *cleanPass) overtaken(err error, f *segmentFile) bool {
	return errors.Is(err, errOvertaken) && f.gone && f.NextOffset <= p.log.start
}

// roomError says that the disk has no space for what is left of some segments.
type roomError struct {
	fit   int // so many of them may find it
	cause error
}

// Error says it.
func (e *roomError) Error() string { return e.cause.Error() }

// Unwrap returns the cause.
func (e *roomError) Unwrap() error { return e.cause }

// awaitSpace waits until files that left their logs have given back their space, and says whether there were any.
func (p *cleanPass) awaitSpace() (waited bool, err error) {
	s := p.job.shard
	s.cleaner.starved = true
	defer func() { s.cleaner.starved = false }()
	for ; err == nil && s.checkpointer.freeing > 0; waited = true {
		err = p.sleep(cleanMemoryWait)
	}
	return waited, err
}

// mapKeys reads the dirty part.
func (p *cleanPass) mapKeys(segments []*segmentFile) (*compact.Mapper, error) {
	d, s := p.decision, p.job.shard
	m := compact.NewMapper(compact.NewKeys(d.From, d.To-d.From, s.options.CleanKeyBytes/s.share.engine), d.From)
	m.Transactions = p.log.transactionRules()
	for _, f := range segments {
		if f.NextOffset <= d.From || f.BaseOffset >= d.To || m.Full() {
			continue
		}
		if err := p.read(f, &cleanReader{add: m.Add}, nil); err != nil && !p.overtaken(err, f) {
			return nil, err
		}
	}
	return m, nil
}

// clean writes the first of the chosen segments anew, with as many of those behind it as fit into one file, and
// puts that in their place, unless it would be the same. It returns how many they were.
func (p *cleanPass) clean(of compact.Log, segments []*segmentFile, chosen []int, rules compact.Rules) (n int, err error) {
	l, j := p.log, p.job
	out := &p.file
	keep := false
	defer func() {
		if !keep {
			out.discard(j)
		}
	}()
	if err := out.create(j, l, segments[chosen[0]].BaseOffset); err != nil {
		return 0, lacksRoom(err, 0)
	}
	c := compact.NewCopier(rules, out.base, record.DecompressedBytesMax)
	var sources []*segmentFile
	group := compact.Group{First: chosen[0]}
	for n == 0 || n < len(chosen) && of.JoinsGroup(l.cleanPolicy(), p.decision, group, chosen[n]) {
		f := segments[chosen[n]]
		if err := p.copy(f, segments[group.First], c); err != nil {
			return 0, lacksRoom(err, n)
		}
		group.Add(&of.Segments[chosen[n]], out.index.Position, c.HasRecords())
		sources = append(sources, f)
		n++
	}
	c.Finish()
	if err := out.take(c, int64(l.config.IndexIntervalBytes)); err != nil {
		return 0, err
	}
	// A follower may have copied tombstones whose horizon its summary does not know yet.
	if c.Changed() || n > 1 || c.Horizon() != sources[0].HorizonMillis {
		if err := out.finish(p); err != nil {
			return 0, lacksRoom(err, n-1)
		}
		if keep, err = p.swap(sources, out.summary(sources, c.Horizon()), true); err != nil {
			return 0, err
		}
	}
	p.count(c, sources, rules.End)
	return n, p.stopped()
}

// lacksRoom makes a roomError of a lack of space.
func lacksRoom(err error, fit int) error {
	if isFull(err) {
		return &roomError{fit, err}
	}
	return err
}

// copy copies what stays of f to the new file, whose group begins with first.
func (p *cleanPass) copy(f, first *segmentFile, c *compact.Copier) error {
	out, interval := &p.file, int64(p.log.config.IndexIntervalBytes)
	r := &cleanReader{add: c.Add, ended: func() error { return out.take(c, interval) }}
	if err := p.job.within(p.log.viewOf(first), func() error { return p.read(f, r, p.write) }); err != nil {
		return err
	}
	if c.Next() != f.NextOffset {
		return &segment.CorruptError{File: f.path(), Offset: f.Bytes, Reason: fmt.Sprintf("the segment ends at offset %d instead of %d", c.Next(), f.NextOffset)}
	}
	return nil
}

// count adds up what became of a group, whose keys were mapped below end.
func (p *cleanPass) count(c *compact.Copier, sources []*segmentFile, end int64) {
	p.segments += len(sources)
	for _, f := range sources {
		p.bytesBefore += f.Bytes
		if dirty := min(f.NextOffset, end) - max(f.BaseOffset, p.decision.From); dirty > 0 {
			p.dirtyBytes += int64(float64(f.Bytes) * float64(dirty) / float64(f.NextOffset-f.BaseOffset))
		}
	}
	p.bytesAfter += p.file.index.Position
	p.dropped += c.Dropped()
	p.job.shard.counters.cleanDropped.Add(c.Dropped())
}

// write writes what is ready of the new segment. A step is a window of the scheduler, so that latency does not limit it.
func (p *cleanPass) write() error {
	s := p.job.shard
	step := min(s.queue.policy.TransferWindow(), int64(s.cleanChunks())*coldBytesMax/2)
	if p.file.have < int(max(step, scheduler.OverlapBytes)) {
		return nil
	}
	return p.file.write(p, plan.PieceBytes)
}

// cleanReader goes through the batches of a segment, a buffer of them at a time, on a goroutine.
type cleanReader struct {
	add   func(record.Batch) error // takes a batch, whose place and checksum are right
	ended func() error             // takes the end of a buffer; may be nil

	epochs   []segment.Epoch
	next     int64  // the offset of the batch that comes
	position int64  // of that batch in the segment
	end      int64  // the size of the segment
	begun    []byte // the start of that batch, if earlier chunks had it
}

// cleanCorruption says why the bytes at a place are not the batch that should be there.
type cleanCorruption struct{ reason error }

// Error says it.
func (d *cleanCorruption) Error() string { return d.reason.Error() }

// run goes through the next chunk of the segment.
func (r *cleanReader) run(chunk []byte) error {
	for len(chunk) > 0 {
		data := chunk
		if len(r.begun) > 0 {
			n := min(batchSize(r.begun)-int64(len(r.begun)), int64(len(chunk)))
			r.begun, chunk = append(r.begun, chunk[:n]...), chunk[n:]
			data = r.begun
		}
		batch, rest, err := record.Next(data)
		if size := batchSize(data); errors.Is(err, record.ErrShort) && size > int64(len(data)) && size <= min(walkBytesMax, r.end-r.position) {
			if len(r.begun) == 0 {
				r.begun, chunk = append(r.begun, chunk...), nil
			}
			continue
		}
		if err == nil {
			err = r.check(batch)
		}
		if err != nil {
			return &cleanCorruption{err}
		}
		if err := r.add(batch); err != nil {
			return err
		}
		if len(r.begun) == 0 {
			chunk = rest
		}
		r.next, r.position, r.begun = batch.LastOffset()+1, r.position+int64(len(batch)), r.begun[:0]
	}
	if r.ended != nil {
		return r.ended()
	}
	return nil
}

// check says why a batch is not the one that should be there, or nil: what readers are asked too.
func (r *cleanReader) check(batch record.Batch) error {
	if err := batch.Check(); err != nil {
		return err
	}
	if batch.BaseOffset() != r.next {
		return errMisplaced
	}
	if known := epochAt(r.epochs, r.next+1); known >= 0 && known != batch.LeaderEpoch() {
		return errOtherEpoch
	}
	return nil
}

// batchSize returns the size that the batch at the start of data states, or that of a header if it is not there yet.
func batchSize(data []byte) int64 {
	if len(data) >= record.PrefixBytes {
		return max(int64(record.Batch(data).SizeBytes()), record.HeaderBytes)
	}
	return record.HeaderBytes
}

// read shows all of f to r. After each chunk, after is called if it is not nil. A corrupt batch is quarantined, as if a
// consumer had met it.
func (p *cleanPass) read(f *segmentFile, r *cleanReader, after func() error) error {
	return p.job.within(p.log.viewOf(f), func() error { return p.readInView(f, r, after) })
}

func (p *cleanPass) readInView(f *segmentFile, r *cleanReader, after func() error) error {
	r.epochs, r.next, r.end = p.epochs, f.BaseOffset, f.Bytes
	err := p.readChunks(f, r, after)
	var bad *cleanCorruption
	if !errors.As(err, &bad) {
		return err
	}
	f.dropCopy()
	if err := p.log.findCorruption(p.job, f, r.next); err != nil {
		return err
	}
	return &segment.CorruptError{File: f.path(), Offset: r.position, Reason: bad.reason.Error()} // it reads well now: next time
}

func (p *cleanPass) readChunks(f *segmentFile, r *cleanReader, after func() error) error {
	ahead := cleanAhead{pass: p, segment: f}
	defer ahead.close()
	for ahead.position < f.Bytes || ahead.chunks.count > 0 {
		chunk, err := ahead.next()
		if err != nil {
			return err
		}
		err = p.job.offload(func() error { return r.run(chunk) })
		ahead.drop()
		if err == nil {
			err = p.stopped()
		}
		if err == nil && after != nil {
			err = after()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

const (
	// cleanChunksMax bounds the chunks that a pass reads ahead. They fill a device of 250 MB/s with a latency of 50 ms.
	cleanChunksMax = 16
	// cleanMemoryShare is the part of the cold pool that they may take on all shards together, beyond two chunks each.
	cleanMemoryShare = 8
)

// cleanChunks returns how many chunks a pass may have.
func (s *shard) cleanChunks() int {
	share := s.options.Cold.LimitBytes() / cleanMemoryShare / s.share.engine
	return int(min(max(share/coldBytesMax, 2), cleanChunksMax))
}

// cleanAhead reads a segment in order, with several chunks under way while the pass works on the oldest.
type cleanAhead struct {
	pass     *cleanPass
	segment  *segmentFile
	chunks   deque[*cleanChunk]
	position int64 // of the next chunk to start
}

type cleanChunk struct {
	transfer
	memory   *buffer.Buffer
	position int64
	read     deviceRead // zero for a chunk from memory, whose transfer is empty
}

// next returns the bytes of the oldest chunk. They are valid until drop.
func (a *cleanAhead) next() ([]byte, error) {
	if err := a.fill(); err != nil {
		return nil, err
	}
	c := *a.chunks.front()
	if _, err := c.finishRead(); err != nil {
		return nil, unreadable(a.segment, c.position, err)
	}
	c.read.offer(a.pass.job.shard, c.memory, 0, coldBytesMax, false)
	return c.memory.Bytes()[:min(coldBytesMax, a.segment.Bytes-c.position)], nil
}

// drop releases the oldest chunk.
func (a *cleanAhead) drop() { a.chunks.pop().memory.Release() }

// fill starts chunks while there is memory. It waits for memory only if it holds none, so it cannot deadlock with readers.
func (a *cleanAhead) fill() error {
	p, s := a.pass, a.pass.job.shard
	for a.chunks.count < s.cleanChunks() && a.position < a.segment.Bytes {
		size := min(coldBytesMax, plan.RoundUp(a.segment.Bytes)-a.position)
		var memory *buffer.Buffer
		var err error
		switch {
		case a.chunks.count == 0:
			memory, err = p.awaitMemory(size)
		case a.segment.inMemory(a.position, size):
			// It needs no read-ahead.
		case !s.cleaner.throttled() && len(s.reads.cold.hungry) == 0:
			memory = s.reads.tryCold(size)
		}
		if memory == nil {
			return err
		}
		if err := a.start(memory, size); err != nil {
			memory.Release()
			return err
		}
	}
	return nil
}

func (a *cleanAhead) start(memory *buffer.Buffer, size int64) error {
	j := a.pass.job
	if err := j.prefault(memory); err != nil {
		return err
	}
	c := &cleanChunk{transfer: transfer{job: j}, memory: memory, position: a.position}
	found, err := j.readMemory(a.segment, memory.Bytes()[:size], a.position)
	if err == nil && found == readcache.Missed {
		err = a.startTransfer(c, size)
	}
	if err != nil {
		return err
	}
	a.chunks.push(c)
	a.position += size
	a.pass.readBytes += size
	j.shard.cleaner.charge(size)
	j.shard.counters.cleanReadBytes.Add(size)
	return nil
}

func (a *cleanAhead) startTransfer(c *cleanChunk, size int64) error {
	j := a.pass.job
	if err := a.pass.log.openToRead(j, a.segment); err != nil {
		return err
	}
	var after *transfer
	if n := a.chunks.count; n > 0 {
		after = &(*a.chunks.at(n - 1)).transfer
	}
	c.read = a.segment.beginDeviceRead(c.position, size)
	c.start(j, disk.Read, a.segment.file, c.memory.Bytes()[:size], c.position, after)
	return nil
}

// close releases all chunks once the device has stopped writing to their memory.
func (a *cleanAhead) close() {
	for i := range a.chunks.count {
		(*a.chunks.at(i)).cancel()
	}
	for a.chunks.count > 0 {
		_ = (*a.chunks.front()).wait() // it ends early only if the disk is closed
		a.drop()
	}
}

// awaitMemory waits for the throttle, and then for so many bytes of the cold pool. Readers come first, but not unsent
// responses, and read-ahead only for a while: they might hold all of it indefinitely.
func (p *cleanPass) awaitMemory(size int64) (*buffer.Buffer, error) {
	if err := p.awaitThrottle(); err != nil {
		return nil, err
	}
	s := p.job.shard
	q := &s.reads.cold
	for waited := false; ; waited = true {
		for len(q.hungry) == 0 {
			if b := s.reads.tryCold(size); b != nil {
				return b, nil
			}
			if !s.engine.spare.giveUp() && !(waited && q.streams.giveUp()) {
				break
			}
		}
		if err := p.sleep(cleanMemoryWait); err != nil {
			return nil, err
		}
	}
}

// cleanedFile is the segment that a group of segments becomes. Until the manifest names it, it is a
// file beside the log that nobody knows; a start removes it.
type cleanedFile struct {
	log      *Log
	pass     uint32
	base     int64
	file     disk.File
	isOpen   bool
	made     bool // there is such a file
	index    *segment.Index
	memory   []byte // aligned
	have     int    // bytes of it that are not written
	position int64  // of memory[0] in the file
}

// name is the file's name in the log's directory.
func (w *cleanedFile) name() string { return segment.PassName(w.base, w.pass, segment.LogSuffix) }

func (w *cleanedFile) path() string { return w.log.directory + "/" + w.name() }

// create makes the file, under a name that was never used.
func (w *cleanedFile) create(j *job, l *Log, base int64) error {
	l.cleaning.pass++
	*w = cleanedFile{log: l, base: base, pass: l.cleaning.pass, index: newIndex(base), memory: w.memory}
	file, _, err := j.open(w.path(), disk.Create|disk.Truncate)
	if err != nil {
		return fmt.Errorf("engine: create %s: %w", w.path(), err)
	}
	w.file, w.isOpen, w.made = file, true, true
	return nil
}

// take moves what the copier has ready into memory, and indexes it. Called on the goroutine that
// copies, while nothing is written.
func (w *cleanedFile) take(c *compact.Copier, interval int64) error {
	defer c.Drained()
	return w.add(c.Ready(), interval)
}

// add appends whole batches to memory, and indexes them.
func (w *cleanedFile) add(ready []byte, interval int64) error {
	if need := w.have + len(ready); need > len(w.memory) {
		grown := disk.AlignedBytes(int(plan.PowerOfTwo(int64(max(need, coldBytesMax)))))
		copy(grown, w.memory[:w.have])
		w.memory = grown
	}
	w.have += copy(w.memory[w.have:], ready)
	for rest := ready; len(rest) > 0; {
		batch, behind, err := record.Next(rest)
		if err != nil {
			return fmt.Errorf("engine: compaction of %s produced an invalid batch: %w", w.log.label, err)
		}
		if w.index.Position+int64(len(batch)) > segment.SegmentBytesMax {
			return fmt.Errorf("engine: compacted segment of %s at offset %d: more than %d bytes", w.log.label, w.base, int64(segment.SegmentBytesMax))
		}
		w.index.Add(batch.BaseOffset(), batch.LastOffset()+1, batch.MaxTimestamp(), len(batch), interval)
		rest = behind
	}
	return nil
}

// write writes what memory has in whole units.
func (w *cleanedFile) write(p *cleanPass, unit int) error {
	j := p.job
	whole := w.have / unit * unit
	if whole == 0 {
		return nil
	}
	if err := w.extend(j, w.memory[:whole]); err != nil {
		return fmt.Errorf("engine: write %s: %w", w.path(), err)
	}
	copy(w.memory, w.memory[whole:w.have])
	w.have -= whole
	w.position += int64(whole)
	if p.mayNotRepair != nil {
		j.shard.counters.patchWritten.Add(int64(whole))
	} else {
		j.shard.counters.cleanWriteBytes.Add(int64(whole))
		j.shard.cleaner.charge(int64(whole))
	}
	return nil
}

// extend takes the space of data only now, because it is unknown how much of a segment survives.
func (w *cleanedFile) extend(j *job, data []byte) error {
	s, bytes := j.shard, int64(len(data))
	if err := s.space.borrow(j, bytes); err != nil {
		return err
	}
	defer s.space.give(bytes)
	if bytes > plan.PieceBytes { // file systems run writes that extend a file one at a time
		if err := j.do(&disk.Operation{Kind: disk.Preallocate, File: w.file, Offset: w.position, Length: bytes}); err != nil {
			return err
		}
	}
	return j.writeCopy(w.file, data, w.position)
}

// finish writes the rest, flushes the file and closes it, and writes its index.
func (w *cleanedFile) finish(p *cleanPass) error {
	j := p.job
	if padded := int(plan.RoundUp(int64(w.have))); padded > w.have {
		if padded > len(w.memory) {
			panic("engine: memory of a compaction is no whole blocks")
		}
		clear(w.memory[w.have:padded])
		w.have = padded
	}
	if err := w.write(p, plan.BlockBytes); err != nil {
		return err
	}
	if !j.shard.faults.swapUnflushed.on() {
		if err := j.flush(w.file); err != nil {
			return fmt.Errorf("engine: flush %s: %w", w.path(), err)
		}
	}
	w.isOpen = false
	if err := j.close(w.file); err != nil {
		return fmt.Errorf("engine: close %s: %w", w.path(), err)
	}
	of := segmentFile{Summary: segment.Summary{BaseOffset: w.base, Pass: w.pass}}
	index, timeIndex := w.index.Encode()
	if err := w.log.writeIndexIfRoom(j, &of, index, timeIndex); err != nil {
		return err
	}
	return w.log.syncDirectory(j)
}

// discard removes the file: nothing refers to it, nor will.
func (w *cleanedFile) discard(j *job) {
	var err error
	if w.isOpen {
		err = j.close(w.file)
		w.isOpen = false
	}
	if err == nil && w.made {
		of := segmentFile{Summary: segment.Summary{BaseOffset: w.base, Pass: w.pass}}
		err = errors.Join(w.log.unlink(j, w.name()), w.log.removeIndexFiles(j, &of))
	}
	if err != nil && !isClosed(err) {
		j.shard.logger.Warn("cannot remove the file of an aborted compaction; it is removed at the next startup", "path", w.path(), "error", err)
	}
}

// summary describes the segment in place of its sources.
func (w *cleanedFile) summary(sources []*segmentFile, horizon int64) segment.Summary {
	x := w.index
	s := segment.Summary{
		BaseOffset: w.base, Sealed: true, Bytes: x.Position, NextOffset: x.NextOffset,
		MaxTimestamp: x.MaxTimestamp, MaxTimestampOffset: x.MaxTimestampOffset,
		CreatedMillis: sources[0].CreatedMillis, Pass: w.pass, HorizonMillis: horizon,
	}
	for _, f := range sources {
		s.CreatedMillis, s.AppendedMillis = min(s.CreatedMillis, f.CreatedMillis, f.AppendedMillis), max(s.AppendedMillis, f.AppendedMillis)
	}
	return s
}

// swap puts the finished file of the pass in the place of its sources:
//
//	new file and index durable ─▶ manifest: new for old ─▶ old files: wait for readers, then space for coming segments, or gone
//
// One replacement of the manifest is the whole swap: a crash before finds the old files, one behind it the new, and
// removes the others. keep says that the new file must stay: the manifest names it, or may.
func (p *cleanPass) swap(sources []*segmentFile, summary segment.Summary, compacted bool) (keep bool, err error) {
	l, j := p.log, p.job
	if last := sources[len(sources)-1]; summary.NextOffset != last.NextOffset {
		return false, fmt.Errorf("engine: compaction output of %s ends at offset %d, its segments at %d", l.label, summary.NextOffset, last.NextOffset)
	}
	if err := l.metaLock.lock(j); err != nil {
		return false, err
	}
	defer l.metaLock.unlock(j.shard)
	if err := p.stopped(); err != nil {
		return false, err
	}
	at := slices.Index(l.segments, sources[0])
	if at < 0 || at+len(sources) > len(l.segments) || !slices.Equal(l.segments[at:at+len(sources)], sources) {
		return false, errOvertaken
	}
	f := l.newFile(p.file.name())
	f.Summary, f.index = summary, p.file.index
	f.prepared = plan.RoundUp(summary.Bytes)
	f.appendedAt, f.witnessed = sources[len(sources)-1].appendedAt, sources[len(sources)-1].witnessed
	// What it holds is durable under the old names too, so it counts as named while the
	// manifest is replaced: no frontier may fall back behind it.
	f.renamed, f.named = true, true
	l.replaceSegments(sources, []*segmentFile{f})
	if compacted { // repair must know that, even if this pass never ends; offset 0 supersedes no record
		l.cleaning.cleaned = max(l.cleaning.cleaned, 1)
	}
	if j.shard.faults.swapBeforeManifest.on() {
		for _, old := range sources {
			if err := l.unlink(j, old.name); err != nil {
				return true, err
			}
		}
	}
	if err = l.writeManifest(j); err != nil {
		f.gone, f.named = true, false
		l.replaceSegments([]*segmentFile{f}, sources)
		l.leaveBehind([]*segmentFile{f})
		l.cleaning.doubtful = append(l.cleaning.doubtful, f)
		if !isShortage(err) && !isClosed(err) {
			l.fail(err)
		}
		return true, err
	}
	for _, old := range sources {
		old.gone = true
	}
	l.leaveBehind(sources)
	l.healed(f)
	j.shard.indexes.add(f)
	j.shard.counters.segmentsCleaned.Add(int64(len(sources)))
	if !j.shard.faults.swapBeforeManifest.on() {
		l.recycleAll(slices.Clone(sources))
	}
	return true, nil
}

// replaceSegments puts segments in the place of others, neighbours of the same offsets. Rolls may have
// added to the list meanwhile, so the place is looked for.
func (l *Log) replaceSegments(old, others []*segmentFile) {
	at := slices.Index(l.segments, old[0])
	l.segments = slices.Concat(l.segments[:at], others, l.segments[at+len(old):])
	l.noteStored()
}

// leaveBehind makes readers that come find the segments of the log: what is in memory of gone ones is given
// up, and who was reading them goes on by offset. Those in the middle of a read have pinned them.
func (l *Log) leaveBehind(gone []*segmentFile) {
	s := l.shard
	l.dropExtents()
	for _, f := range gone {
		f.dropCopy()
	}
	for { // a tail has no holes, so the chunks of earlier segments go too
		held := l.tail.held()
		if len(held) == 0 || !held[0].clean || held[0].segment.BaseOffset > gone[len(gone)-1].BaseOffset {
			return
		}
		s.tail.missesUntil(held[0].cleanedAt)
		s.tail.drop(held[0])
	}
}

// healed forgets what was damaged, after the pass had read it, in the files that f replaces: all that f holds
// was checked.
func (l *Log) healed(f *segmentFile) {
	l.corruptRanges = slices.DeleteFunc(l.corruptRanges, func(d corruptRange) bool { return d.from.offset >= f.BaseOffset && d.from.offset < f.NextOffset })
	l.noteCorruptRanges()
}

// settleDoubt removes files that the manifest names no more, or never did, once it says so.
func (p *cleanPass) settleDoubt() error {
	l, j := p.log, p.job
	if len(l.cleaning.doubtful) == 0 {
		return nil
	}
	if err := l.metaLock.lock(j); err != nil {
		return err
	}
	defer l.metaLock.unlock(j.shard)
	if err := p.stopped(); err != nil {
		return err
	}
	if err := l.writeManifest(j); err != nil {
		return err
	}
	l.recycleAll(l.cleaning.doubtful)
	l.cleaning.doubtful = nil
	return nil
}

// record notes in the manifest that the log is clean below end.
func (p *cleanPass) record(end int64) error {
	l, j := p.log, p.job
	if err := l.metaLock.lock(j); err != nil {
		return err
	}
	defer l.metaLock.unlock(j.shard)
	if err := p.stopped(); err != nil {
		return err
	}
	before := l.cleaning.cleaned
	if end <= before {
		return nil
	}
	l.cleaning.cleaned = end
	err := l.writeManifest(j)
	if err != nil {
		l.cleaning.cleaned = before
		if !isShortage(err) && !isClosed(err) {
			l.fail(err)
		}
	}
	return err
}
