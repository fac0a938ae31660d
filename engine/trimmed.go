package engine

import (
	"cmp"
	"time"

	"ringlog/engine/plan"
	"ringlog/engine/segment"
	"ringlog/internal/base/stages"
)

// Retention deletes whole segments, so one record can hold a segment of trimmed ones. With LogConfig.FreeTrimmed, that
// space returns in three ways:
//
//   - Segments end early on a small or filling disk, so that the next one has room before the last is trimmed.
//   - An active segment that is mostly trimmed is rolled (plan.Trimmed).
//   - If it still has records then, it is rewritten like a patched segment: one empty batch takes the place of the
//     trimmed ones, and the others are copied unchanged.

// rewriteRetry follows a rewrite that has failed for another reason than a shortage.
const rewriteRetry = time.Minute

// logTrimmed is a log's state for LogConfig.FreeTrimmed.
type logTrimmed struct {
	start, end   activity
	segmentBytes int64 // see plan.Budget.SegmentBytes; 0 if unknown
	found        mark  // the last result of trimmedEnd, which outlasts the segment's index
	foundFor     int64 // the start offset then
	retryAt      time.Duration
}

// activity tells from polls of an offset whether it has moved lately.
type activity struct {
	offset  int64
	quietAt time.Duration
}

func (a *activity) quiet(offset int64, now time.Duration) bool {
	if offset != a.offset {
		a.offset, a.quietAt = offset, now+plan.QuietAfter
	}
	return now >= a.quietAt
}

// segmentBytes returns the size at which the active segment ends.
func (l *Log) segmentBytes() int64 {
	if !l.config.FreeTrimmed || l.trimmed.segmentBytes == 0 {
		return l.config.SegmentBytes
	}
	return min(l.config.SegmentBytes, max(l.trimmed.segmentBytes, l.active.prepared))
}

// trimmedEnd returns a place in f below which all batches are trimmed durably. ok is false if that needs its index.
func (l *Log) trimmedEnd(f *segmentFile) (end mark, ok bool) {
	t := &l.trimmed
	switch {
	case l.startDurable >= f.NextOffset:
		return f.end(), true
	case f.index != nil:
		position, offset := f.index.Find(l.startDurable)
		t.found, t.foundFor = mark{segment: f, position: position, offset: offset}, l.startDurable
	}
	return t.found, t.found.segment == f && t.foundFor == l.startDurable
}

// trimmedPlan describes f. Without its index it assumes that a rewrite is worthwhile, and leaves the decision to that.
func (l *Log) trimmedPlan(f *segmentFile) plan.Trimmed {
	if !l.config.FreeTrimmed || l.startDurable <= f.BaseOffset {
		return plan.Trimmed{}
	}
	end, ok := l.trimmedEnd(f)
	if !ok {
		end = f.end()
	}
	s := l.shard
	return plan.Trimmed{
		Bytes: end.position, KeptBytes: f.Bytes - end.position,
		Age:      time.Duration(s.nowMillis-f.CreatedMillis) * time.Millisecond,
		QuietEnd: l.trimmed.end.quiet(l.next.offset, s.now), QuietStart: l.trimmed.start.quiet(l.startDurable, s.now),
		Short: s.now < s.relief.shortUntil || s.space.low,
	}
}

// trimmedExcess returns how much of the unused space of f a trimmed log does not need at its write rate.
func (l *Log) trimmedExcess(f *segmentFile) int64 {
	if !l.config.FreeTrimmed || l.start == 0 {
		return 0
	}
	allowed := int64(plan.ReservedMin)
	if !l.trimmed.end.quiet(l.next.offset, l.shard.now) {
		allowed = l.space.rate.Step(l.shard.now, l.next.total)
	}
	if unused := f.unusedBytes(); unused > 2*allowed {
		return unused - allowed
	}
	return 0
}

// rewriteDue reports whether the first segment should be rewritten without its trimmed batches.
func (l *Log) rewriteDue() bool {
	f, s := l.segments[0], l.shard
	t := l.trimmedPlan(f)
	if !t.RewriteDue() || f == l.active || !l.segments[1].named || l.startDurable >= f.NextOffset {
		return false
	}
	fits := !s.space.known || t.KeptBytes <= s.space.free-s.space.min/2 // see watermark.borrow
	return fits && s.now >= l.trimmed.retryAt && len(l.corruptRangesOf(f)) == 0
}

// rewriteQueue rewrites one segment of a shard at a time, which bounds the descriptors and the extra space.
type rewriteQueue struct {
	logs    logList // the first one stays while it is rewritten
	running bool
}

func (q *rewriteQueue) add(l *Log) {
	s := l.shard
	q.logs.push(l)
	if q.running {
		return
	}
	q.running = true
	s.startWork(stages.Deletion, "rewrite trimmed segments", func(j *job) {
		for q.logs.count > 0 && !j.abandoned {
			l := q.logs.front()
			if s.mayMaintain(l) && !l.held(holdRewrite) && l.rewriteDue() {
				l.rewriteTrimmed(j)
			}
			if q.logs.front() == l { // otherwise it has left the shard
				q.logs.pop()
			}
		}
		q.running = false
	})
}

func (l *Log) rewriteTrimmed(j *job) {
	s := l.shard
	p := patcher{repair: &repair{cleanPass: cleanPass{log: l, job: j, view: l.view()}}, segment: l.segments[0]}
	p.mayNotRepair = func() error {
		if !s.mayMaintain(l) {
			return errCleanStopped
		}
		return nil
	}
	j.urgent = func() bool { return p.stopped() != nil || s.spaceRunsOut() }
	l.hold(holdJob)
	l.hold(holdRewrite) // a truncation waits for this
	err := p.dropTrimmed()
	l.release(holdRewrite)
	l.release(holdJob)
	if err != nil && !isClosed(err) && !isPreempted(err) {
		l.trimmed.retryAt = s.now + noSpaceRetry
		if !isShortage(err) {
			l.trimmed.retryAt = s.now + rewriteRetry
			s.logger.Warn("cannot free the space of trimmed records", "log", l.label, "error", err)
		}
	}
}

// dropTrimmed replaces the segment by one without its trimmed batches.
func (p *patcher) dropTrimmed() error {
	l, f := p.log, p.segment
	if err := p.settleDoubt(); err != nil {
		return err
	}
	if err := p.seal(f); err != nil {
		return err
	}
	x, err := l.indexOf(p.job, f)
	if err = cmp.Or(p.stopped(), err); err != nil || !l.rewriteDue() {
		return err
	}
	position, offset := x.Find(l.startDurable)
	marker := segment.PassName(f.BaseOffset, l.cleaning.pass+1, segment.LogSuffix) + segment.NewSuffix
	if err := p.createMarker(marker); err != nil {
		return err
	}
	keep, err := false, p.copyKept(mark{position: position, offset: offset})
	if err == nil {
		keep, err = p.swap([]*segmentFile{f}, p.file.summary([]*segmentFile{f}, f.HorizonMillis), false)
	}
	return p.endRewrite(marker, keep, err)
}

// copyKept writes the new file, which has the batches from a place on.
func (p *patcher) copyKept(from mark) error {
	f := p.segment
	if err := p.file.create(p.job, p.log, f.BaseOffset); err != nil {
		return err
	}
	if err := p.putGap(f.BaseOffset, from.offset); err != nil {
		return err
	}
	if err := cmp.Or(p.copyIntact(from, f.end()), p.check(f)); err != nil {
		return err
	}
	return p.file.finish(&p.cleanPass)
}
